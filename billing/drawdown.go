package billing

import (
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// drawDown moves the balances of a customer's funds as its invoice says. The invoice has to be made of all that are open, as they stand now: of two
// drafts that count on the same credit, the second is refused.
func (h Billing) drawDown(v ledger.View, b *kind.InvoiceBody, number string, at ledger.Stamp) ledger.Decision {
	const stale = "the customer's wallets or contracts have changed since the invoice was made: make it again"
	if !slices.EqualFunc(OpenFunds(v, b.Customer, versions.Latest), b.Funds, func(id nhi.ID, d kind.Drawdown) bool { return id == d.Fund }) {
		return meter.Refuse(verify.OutcomeConflict, stale)
	}
	var changed []*Fund
	for _, d := range b.Funds {
		f, since := fundAt(v, d.Fund, versions.Latest)
		if since != d.Since {
			return meter.Refuse(verify.OutcomeConflict, stale)
		}
		inOrder := f.Body.Scheduled() || d.Expired > 0 && f.Settled.Until != 0 // usage in the gap would find its credit expired
		if next := max(f.Body.Start, f.Settled.Until); inOrder && b.From > next {
			return meter.Refuse(verify.OutcomeConflict, "the terms of "+d.Fund.String()+" are settled without gaps: first bill the time from "+
				time.Unix(0, next).UTC().Format(time.RFC3339Nano))
		}
		loc, ok := h.meter.Location(v, f.Body.Zone)
		if !ok {
			return noZone()
		}
		if problem := f.move(d, b, f.Body.Renewals(loc, f.Settled.Until, b.To), v.Active()); problem != "" {
			return meter.Refuse(verify.OutcomeConflict, "wallet or contract "+d.Fund.String()+": the invoice "+problem)
		}
		f.Settled.Invoice, changed = number, append(changed, f)
	}
	return putFunds(v, Cause{kind.InvoiceIssue, number, at.Time}, changed...)
}

// move applies a drawdown, or says why the fund's terms rule it out. What usage costs is not known here; that credit comes only from where the
// terms say, and is spent once, is.
func (f *Fund) move(d kind.Drawdown, b *kind.InvoiceBody, renewals []int64, active uint32) (problem string) {
	in, out := f.Balance+d.Added+d.Returned, d.Drawn+d.Expired
	if out > in {
		return "takes more than there is"
	}
	left, ends := in-out, f.over(b.To)
	toppedUp := left == f.Body.TopUpTo && d.Added <= left && left-d.Added < f.Body.TopUpBelow
	sameTerm := !ends && len(renewals) == 0
	spent, drawn := f.Settled.Spent+d.Drawn, f.Settled.Drawn+d.Drawn
	returnable := spent
	if f.Body.Rollover != 0 { // what earlier terms have drawn might have rolled over
		returnable = drawn
	}
	// A restated term can have rolled over less. That credit is drawn, and the running term has not spent it.
	spendsAll := sameTerm && (f.Body.Rollover == 0 || active < level.Restatements)
	switch {
	case d.Added != uint64(len(renewals))*f.Body.Amount && !toppedUp:
		return "adds other credit than renewals or a top-up bring"
	case d.Returned > returnable:
		return "returns more than was drawn"
	case d.Drawn > 0 && (b.To <= f.Body.Start || f.over(b.From)):
		return "draws on it outside its time"
	case sameTerm && d.Expired > 0, ends && left > 0:
		return "lets credit expire that lasts, or last that expires"
	case d.Spent > min(spent, returnable-d.Returned), spendsAll && d.Spent+d.Returned < spent, !sameTerm && d.Spent > d.Drawn:
		return "miscounts what the term has spent"
	}
	f.Balance, f.Unbilled = left, 0
	f.Settled = Settled{Until: max(f.Settled.Until, b.To), Spent: d.Spent, Over: d.Over, Renewed: slices.Max(append(renewals, f.Settled.Renewed)), Drawn: drawn - d.Returned}
	return ""
}

// giveBack undoes the drawdowns of an invoice that becomes void, and keeps what was topped up since. A later invoice has begun with the balances
// that this one left, so it has to be void first.
func giveBack(v ledger.View, row *Invoice, number string, at ledger.Stamp) ledger.Decision {
	var changed []*Fund
	for _, d := range row.Body.Funds {
		f, _ := fundAt(v, d.Fund, versions.Latest)
		if f.Canceled {
			continue
		}
		if f.Settled.Invoice != number {
			return meter.Refuse(verify.OutcomeConflict, "invoice "+f.Settled.Invoice+" goes on from this one's balances: void it first, or correct this one with a credit note")
		}
		before, _ := fundAt(v, d.Fund, d.Since)
		after, _ := fundAt(v, d.Fund, row.Issued)
		f.Balance, f.Unbilled, f.Settled = f.Balance-after.Balance+before.Balance, f.Unbilled+before.Unbilled, before.Settled
		changed = append(changed, f)
	}
	return putFunds(v, Cause{kind.InvoiceVoid, number, at.Time}, changed...)
}
