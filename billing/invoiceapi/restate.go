package invoiceapi

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// statement is what an invoice has computed for a stretch, without automatic top-ups.
type statement struct {
	net      price.Decimal
	fees     price.Decimal // before discounts
	funds    []invoice.Fund
	shifts   []invoice.Shift
	closing  []invoice.Balance
	unpriced []invoice.Unknown

	restated bool // by a later invoice, which has these prices
	rates    statedRates

	termsVersion uint32 // of the customer's stored terms, if it is restated; 0 if it had none
}

// ownStatement returns what an invoice says about its own time.
func ownStatement(doc *invoice.Invoice) statement {
	s := statement{net: number(doc.Net), fees: feesOf(doc.Terms), funds: withoutTopUps(doc.Terms.Funds), shifts: doc.Terms.Shifts, closing: slices.Clone(doc.Balances), unpriced: doc.Unpriced}
	for _, l := range doc.Lines {
		if l.Kind == invoice.LineRestated {
			s.net = s.net.Sub(number(l.Amount))
		}
	}
	for i, f := range doc.Terms.Funds {
		if b := &s.closing[i]; !f.TopUpBelow.IsZero() { // such a wallet does not renew
			s.net, b.Closing = s.net.Sub(b.Added), b.Closing.Sub(b.Added)
		}
	}
	return s
}

func feesOf(t *invoice.Terms) (sum price.Decimal) {
	for _, f := range t.Fees {
		if f.Adjusts == nil {
			sum = sum.Add(number(f.Amount))
		}
	}
	return sum
}

// number reads an amount of an invoice that matches its record, or that was just computed.
func number(text string) price.Decimal {
	n, _ := price.ParseAmount(text) // an invoice with an invalid one does not verify
	return n
}

// carry has by how much each fund differs from what the invoices say, after the stretches so far.
type carry map[string]invoice.Shift

// open adds the differences to the shifts of some funds. It also returns the money for what a fund
// has no room for.
func (c *carry) open(funds []invoice.Fund, stated []invoice.Shift) (shifts []invoice.Shift, money price.Decimal) {
	for i, f := range funds {
		s, rest := invoice.ShiftOf(stated, f.ID).Plus((*c)[f.ID]).Fit(&funds[i])
		if money = money.Add(rest); !s.IsZero() {
			shifts = append(shifts, s)
		}
	}
	return shifts, money
}

// close notes how new balances differ from stated ones of the same funds, and reports whether any does.
func (c *carry) close(is, was []invoice.Balance) (differs bool) {
	if *c == nil {
		*c = make(carry)
	}
	for i, b := range is {
		s := invoice.Shift{Fund: b.Fund, Balance: b.Closing.Sub(was[i].Closing), Spent: b.Spent.Sub(was[i].Spent), Over: b.Over.Sub(was[i].Over)}
		(*c)[b.Fund], differs = s, differs || !s.IsZero()
	}
	return differs
}

// restate computes the earlier stretches again, from the first that a new fact concerns.
func (r *restater) restate(ctx context.Context, out *invoicing.Earlier) error {
	if err := r.takeBack(out); err != nil {
		return err
	}
	list, err := r.billable(ctx)
	if err == nil {
		err = r.touch(ctx, list)
	}
	first := slices.IndexFunc(list, func(x *stretch) bool { return x.touched })
	if err != nil || first < 0 {
		return err
	}
	if first, err = r.firstNeeded(list, first); err != nil {
		return err
	}
	open, err := invoicing.OpenFunds(ctx, r.client, r.tenant.ID, r.customer, r.own.to)
	if err != nil {
		return err
	}
	changed := list[first]
	if list, err = r.readStatements(ctx, list[first:], open); r.leaves(err) {
		r.leave(changed, err, out)
		return nil
	} else if err != nil {
		return err
	}
	var carried carry
	var money price.Decimal
	for _, x := range list {
		shifts, rest := carried.open(x.last.funds, x.last.shifts)
		if err := r.restateOne(ctx, x, list, shifts, &carried, out); r.leaves(err) {
			r.leave(x, err, out)
		} else if err != nil {
			return r.cannotRestate(x, err)
		} else {
			money = money.Add(rest)
		}
	}
	if r.req.GetLeaveReversed() {
		return nil
	}
	shifts, rest := carried.open(open, nil)
	if out.Shifts = shifts; len(out.Restated) > 0 {
		out.Restated[len(out.Restated)-1].Unfunded = money.Add(rest)
	}
	for _, x := range r.increases {
		out.Shifts = out.Restated[x.position].PayFromWallets(open, out.Shifts, x.fees, x.meters, time.Unix(0, r.own.from))
	}
	return nil
}

// increase describes a restatement that adds to what was billed.
type increase struct {
	position int
	fees     price.Decimal // by how much they have changed
	meters   []string
}

// leaves reports whether the request goes on without a stretch that has an error.
func (r *restater) leaves(err error) bool {
	_, ok := errors.AsType[*invoicing.Error](err)
	return ok && (r.req.GetLeaveReversed() || r.req.GetPreview())
}

// leave records that a stretch was not computed, so that the new invoice is issued and later ones do
// not stop at the same facts.
func (r *restater) leave(x *stretch, why error, out *invoicing.Earlier) {
	r.warn(invoicing.Notice, "%s is left as it was billed: %w", r.describe(x), why)
	out.Restated = append(out.Restated, r.newRestatement(x))
}

func (r *restater) cannotRestate(x *stretch, err error) error {
	if _, ok := errors.AsType[*invoicing.Error](err); !ok {
		return err
	}
	code := invoicing.MissingAdjustment
	if hasCode(err, invoicing.AlreadyCredited) {
		code = invoicing.AlreadyCredited
	}
	return problem(code, "cannot compute the line %q: %w", r.name(x), err)
}

// readStatements reads what the invoices say about some stretches, and returns those that can be
// billed. open are the customer's funds now.
func (r *restater) readStatements(ctx context.Context, list []*stretch, open []invoice.Fund) ([]*stretch, error) {
	for _, record := range r.issued { // any later invoice can have settled a difference
		if record.GetToNs() <= list[0].from {
			break
		}
		if doc, err := r.doc(record); err != nil {
			return nil, err
		} else if doc == nil || len(doc.Balances) != len(doc.Terms.Funds) {
			return nil, r.cannotRestate(list[0], r.missingDocument(record))
		}
	}
	list = slices.DeleteFunc(slices.Clone(list), func(x *stretch) bool { return x.record == nil && x.billedFrom == 0 && x.to <= r.oldUntil() })
	for _, x := range list {
		if x.record != nil {
			x.doc = r.docs[x.record.GetNumber()]
			x.own = ownStatement(x.doc)
			x.failed = r.checkComplete(ctx, x, list)
		}
	}
	if err := r.setBaselines(ctx, list); err != nil {
		return nil, err
	}
	next := statement{funds: open}
	for _, x := range slices.Backward(list) {
		if x.last = x.own; x.record == nil && x.billedFrom == 0 {
			x.last = untouchedFunds(next)
		}
		r.eachRestatement(x, func(on *invoice.Invoice, y *invoice.Restatement) {
			if y.Terms != nil && y.Invoice == x.record.GetNumber() && y.From.UnixNano() == x.from && y.To.UnixNano() == x.to && len(y.Balances) == len(y.Terms.Funds) {
				x.last = statement{y.Owed, feesOf(y.Terms), y.Terms.Funds, y.Terms.Shifts, y.Balances, append(slices.Clip(x.last.unpriced), y.Unpriced...), true, ratesOn(on, y.Inputs(on.Tenant)), y.Terms.StoredVersion()}
			}
		})
		if x.billedFrom == 0 {
			next = x.last
		}
	}
	return list, nil
}

// untouchedFunds returns the statement of a month without an invoice: it leaves the funds as the next
// stretch finds them, which also bills their price and ends their terms.
func untouchedFunds(next statement) statement {
	s := statement{funds: withoutTopUps(next.funds), shifts: next.shifts}
	for i := range s.funds {
		f, shift := &s.funds[i], invoice.ShiftOf(s.shifts, s.funds[i].ID)
		f.Unbilled, f.Renewals = price.Decimal{}, nil
		s.closing = append(s.closing, invoice.Balance{Fund: f.ID, Closing: f.Balance.Add(shift.Balance), Spent: f.Spent.Add(shift.Spent), Over: f.Over.Add(shift.Over)})
	}
	return s
}

// eachRestatement calls fn with what the invoices that were read have restated of a stretch, in the
// order of their issue. A difference that was left no longer counts once the time has a new invoice.
func (r *restater) eachRestatement(x *stretch, fn func(on *invoice.Invoice, y *invoice.Restatement)) {
	byIssue := func(a, b *cretov1.Invoice) int { return cmp.Compare(a.GetIssuedIndex(), b.GetIssuedIndex()) }
	for _, record := range slices.SortedFunc(slices.Values(r.issued), byIssue) {
		doc := r.docs[record.GetNumber()]
		if doc == nil {
			continue
		}
		replaced := x == &r.own || record.GetIssuedIndex() < x.record.GetIssuedIndex()
		for i, y := range doc.Terms.Restated {
			if from := y.From.UnixNano(); x.overlaps(from, from+1) && !(y.Left && replaced) {
				fn(doc, &doc.Terms.Restated[i])
			}
		}
	}
}

// billedLater returns what invoices have billed for a stretch besides the items and fees of its own.
func (r *restater) billedLater(x *stretch) (sum price.Decimal, err error) {
	sum, err = r.correctionsOfVoid(x)
	r.eachRestatement(x, func(_ *invoice.Invoice, y *invoice.Restatement) { sum = sum.Add(y.Difference()) })
	return sum, err
}

// restateOne computes a stretch, and adds a restatement unless the invoices have its amount and balances.
func (r *restater) restateOne(ctx context.Context, x *stretch, list []*stretch, shifts []invoice.Shift, carried *carry, out *invoicing.Earlier) error {
	if x.failed != nil {
		return x.failed
	}
	b, err := r.present(x, list)
	if err != nil {
		return err
	}
	if x.billedFrom != 0 {
		if billable, err := r.setUnbilledPart(ctx, x, *b); err != nil || !billable {
			return err
		}
	}
	inv, err := r.compute(ctx, x, b, x.last.funds, shifts)
	if err != nil {
		return err
	}
	y := r.newRestatement(x)
	if y.Billed, err = r.billedLater(x); err != nil {
		return err
	}
	y.Billed = y.Billed.Add(x.own.net)
	if y.Taxed, err = r.taxed(x); err != nil {
		return err
	}
	moved := false
	if inv != nil {
		if x.doc == nil || invoicing.CheckNoGuess(x.doc, nil) == nil {
			if err := invoicing.CheckNoGuess(inv, nil); err != nil {
				return err
			}
		}
		y.Owed, y.Book, y.Meters, y.Terms, y.Balances = number(inv.Net), inv.Book, inv.Meters, inv.Terms, inv.Balances
		if y.Unpriced, err = r.newlyUnpriced(ctx, inv, x.last.unpriced); err != nil {
			return err
		}
		moved = carried.close(x.lasting(inv), x.lasting(&invoice.Invoice{Balances: x.last.closing})) || !sameShifts(shifts, x.last.shifts)
	}
	if y.Credited, err = r.creditedUsage(ctx, x, y); err != nil {
		return err
	}
	if moved || !y.Difference().IsZero() || len(y.Unpriced) > 0 {
		out.Restated = append(out.Restated, y)
	}
	if inv != nil && y.Difference().Sign() > 0 {
		r.increases = append(r.increases, increase{len(out.Restated) - 1, feesOf(inv.Terms).Sub(x.last.fees), inv.BilledMeters()})
	}
	return nil
}

// lasting returns the balances that a stretch leaves. Credit expires only on an invoice.
func (x *stretch) lasting(inv *invoice.Invoice) []invoice.Balance {
	list := slices.Clone(inv.Balances)
	for i := range list {
		if b := &list[i]; x.record == nil && !b.Expired.IsZero() {
			b.Closing = b.Closing.Add(b.Expired)
		}
	}
	return list
}

func sameShifts(a, b []invoice.Shift) bool {
	return slices.EqualFunc(a, b, func(x, y invoice.Shift) bool {
		return x.Fund == y.Fund && x.Balance.Equal(y.Balance) && x.Spent.Equal(y.Spent) && x.Over.Equal(y.Over)
	})
}

// newlyUnpriced returns the usage without a price of which no invoice has listed as much.
func (r *restater) newlyUnpriced(ctx context.Context, inv *invoice.Invoice, listed []invoice.Unknown) ([]invoice.Unknown, error) {
	err := invoicing.Connected(r.client).OmitCosts(ctx, inv)
	return slices.DeleteFunc(inv.Unpriced, func(u invoice.Unknown) bool {
		return !u.Owed() || slices.ContainsFunc(listed, func(l invoice.Unknown) bool {
			units := number(u.Units)
			return l.Meter == u.Meter && maps.Equal(l.Of, u.Of) && units.Sub(number(l.Units)).Sign() != units.Sign()
		})
	}), err
}

// takeBack cancels what other invoices have settled for the new invoice's own time, which then had a
// void one. It fails if one has billed that time in place of an invoice.
func (r *restater) takeBack(out *invoicing.Earlier) error {
	replaces := slices.ContainsFunc(r.void, func(v *cretov1.Invoice) bool { return r.own.overlaps(v.GetFromNs(), v.GetToNs()) })
	for _, record := range r.issued {
		if record.GetFromNs() < r.own.to {
			break
		}
		doc, err := r.doc(record)
		if err != nil {
			return err
		}
		if doc == nil {
			if (replaces || record.GetIssuedIndex() >= r.upgrade.index) && !r.req.GetLeaveReversed() {
				return problem(invoicing.MissingAdjustment, "a later invoice may have billed a part of this period: %w", r.missingDocument(record))
			}
			continue
		}
		for _, y := range doc.Terms.Restated {
			if whole := y.Invoice == "" && y.Terms != nil && y.Billed.IsZero(); whole && !y.Left && r.own.overlaps(y.From.UnixNano(), y.To.UnixNano()) {
				return problem(invoicing.AlreadyBilled, "invoice %s has billed this period, in its line %q", record.GetNumber(), y.Name)
			}
		}
	}
	billed, err := r.billedLater(&r.own)
	if r.leaves(err) {
		return nil
	}
	if err == nil && !billed.IsZero() {
		y := r.newRestatement(&r.own)
		y.Name, y.Billed, y.Left = "already settled on other invoices", billed, false
		out.Restated = append(out.Restated, y)
	}
	return err
}

func (r *restater) newRestatement(x *stretch) invoice.Restatement {
	return invoice.Restatement{
		Name: r.name(x), Invoice: x.record.GetNumber(), From: time.Unix(0, x.from).UTC(), To: time.Unix(0, x.to).UTC(), Left: r.req.GetLeaveReversed(),
	}
}

// name returns the name of a stretch's line.
func (r *restater) name(x *stretch) string {
	switch {
	case x.billedFrom != 0 && !x.last.restated:
		return causeLate + " of " + r.describe(x)
	case x.record == nil && !x.last.restated:
		return "not invoiced before: " + r.describe(x)
	case len(x.causes) == 0:
		return "effect of other invoices on " + r.describe(x)
	}
	return strings.Join(x.causes, " and ") + " of " + r.describe(x)
}

// describe names a stretch by its invoice or its time.
func (r *restater) describe(x *stretch) string {
	if x.record != nil {
		return x.record.GetNumber()
	}
	if from, to := invoice.Month(time.Unix(0, x.from).In(r.loc)); from.UnixNano() == x.from && to.UnixNano() == x.to {
		return from.Format("January 2006")
	}
	return invoice.Dates(formatTime(x.from), formatTime(x.to))
}
