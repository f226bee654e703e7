package billing

import (
	"bytes"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// Fund is one version of a wallet or a contract. Its versions are its history.
type Fund struct {
	Body     kind.FundBody `cbor:"1,keyasint"`
	Currency string        `cbor:"2,keyasint"`
	Balance  uint64        `cbor:"3,keyasint"` // credit, or commitment that is not met yet
	Unbilled uint64        `cbor:"4,keyasint"` // price of credit that the next invoice bills
	Settled  Settled       `cbor:"5,keyasint"`
	Canceled bool          `cbor:"6,keyasint"`
	Cause    Cause         `cbor:"7,keyasint"`
}

// Settled is where the last invoice has left a fund.
type Settled struct {
	Invoice string `cbor:"1,keyasint"`
	Until   int64  `cbor:"2,keyasint"` // ns
	Spent   uint64 `cbor:"3,keyasint"` // in the running term: of the fund,
	Over    uint64 `cbor:"4,keyasint"` // and beyond it
	Renewed int64  `cbor:"5,keyasint"` // ns: when that term began; 0 = it is the first
	Drawn   uint64 `cbor:"6,keyasint"` // in all terms, and not returned: never less than Spent
}

// Cause is the event that made a version.
type Cause struct {
	Kind string `cbor:"1,keyasint"`
	Note string `cbor:"2,keyasint"` // a reason, or the number of an invoice
	Time int64  `cbor:"3,keyasint"` // ns
}

// Open says whether invoices have to settle the fund: until one has reached its end.
func (f *Fund) Open() bool { return !f.Canceled && (f.Body.End == 0 || f.Settled.Until < f.Body.End) }

// over says whether the fund's time has passed, settled or not.
func (f *Fund) over(now int64) bool { return f.Canceled || f.Body.End != 0 && f.Body.End <= now }

type openRow struct {
	Funds []nhi.ID `cbor:"1,keyasint,omitempty"` // ascending
}

// OpenFunds returns the funds of a customer that were open at an index.
func OpenFunds(v ledger.View, customer nhi.ID, index uint64) []nhi.ID {
	if row, _, ok := openFunds.At(v, customer[:], index); ok {
		return row.Funds
	}
	return nil
}

// LookupFund returns a fund as of an index.
func LookupFund(v ledger.View, id nhi.ID, index uint64) (*Fund, bool) {
	f, _, ok := funds.At(v, id[:], index)
	return f, ok
}

// fundAt returns a fund that another row names.
func fundAt(v ledger.View, id nhi.ID, index uint64) (*Fund, uint64) {
	f, since, ok := funds.At(v, id[:], index)
	if !ok {
		panic(&rows.CorruptError{Table: TableFund, Key: id[:]})
	}
	return f, since
}

// putFunds writes new versions of funds of one customer, and keeps the list of its open ones. It refuses what would be out of bounds.
func putFunds(v ledger.View, cause Cause, changed ...*Fund) ledger.Decision {
	var d ledger.Decision
	if len(changed) == 0 {
		return d
	}
	who, index := changed[0].Body.Customer, v.NextIndex()
	was := OpenFunds(v, who, versions.Latest)
	open := slices.Clone(was)
	for _, f := range changed {
		if max(f.Balance, f.Unbilled, f.Settled.Drawn) > kind.MaxBalance {
			return meter.Refuse(verify.OutcomeConflict, "the balance would be out of range")
		}
		if open = slices.DeleteFunc(open, func(id nhi.ID) bool { return id == f.Body.ID }); f.Open() {
			open = append(open, f.Body.ID)
		}
		f.Cause = cause
		d.Writes = append(d.Writes, funds.Put(f.Body.ID[:], index, f))
	}
	if len(open) > kind.MaxFunds {
		return meter.Refuse(verify.OutcomeConflict, "the customer would have more than 16 open wallets and contracts: cancel one, or bill the time until one has ended")
	}
	if slices.SortFunc(open, func(a, b nhi.ID) int { return bytes.Compare(a[:], b[:]) }); !slices.Equal(open, was) {
		d.Writes = append(d.Writes, openFunds.Put(who[:], index, &openRow{open}))
	}
	return d
}

func (h Billing) openFund(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeFundBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	if _, _, ok := funds.At(v, b.ID[:], versions.Latest); ok {
		return meter.Refuse(verify.OutcomeExists, "a wallet or contract has this id")
	}
	payer, _, ok := customer.LookupCustomer(v, b.Customer, versions.Latest)
	if !ok {
		return meter.Refuse(verify.OutcomeNotFound, "the customer does not exist")
	}
	if _, ok := h.meter.Location(v, b.Zone); !ok {
		return noZone()
	}
	// What that invoice has billed would count for no commitment, and be billed again as a true-up.
	if number, ok := BilledFor(v, b.Customer, b.Start, Forever); ok && b.Scheduled() {
		return meter.Refuse(verify.OutcomeConflict, "invoice "+number+" has billed time after the start: start where it ends, or void it first")
	}
	return putFunds(v, Cause{Kind: ev.Kind, Time: at.Time}, &Fund{Body: *b, Currency: payer.Currency, Balance: b.Amount, Unbilled: b.Price})
}

func noZone() ledger.Decision {
	return meter.Refuse(verify.OutcomeNotFound, "the system log has no rules for the time zone: an admin sets them with admin.tz")
}

func noFund() ledger.Decision {
	return meter.Refuse(verify.OutcomeNotFound, "no wallet or contract has this id: `creto wallet list` and `creto contract list` show them")
}

func topUp(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeTopUpBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	f, _, ok := funds.At(v, b.Fund[:], versions.Latest)
	switch {
	case !ok:
		return noFund()
	case f.over(at.Time):
		return meter.Refuse(verify.OutcomeClosed, "it has ended: create another wallet")
	case f.Body.Scheduled(): // the credit would expire with a term that has ended, and is not billed yet
		return meter.Refuse(verify.OutcomeConflict, "a contract, or a wallet that renews, takes no top-ups: create a wallet beside it")
	}
	f.Balance, f.Unbilled = f.Balance+b.Amount, f.Unbilled+b.Price
	return putFunds(v, Cause{ev.Kind, b.Reason, at.Time}, f)
}

func closeFund(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeFundCloseBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	f, _, ok := funds.At(v, b.Fund[:], versions.Latest)
	switch {
	case !ok:
		return noFund()
	case !f.Open() || f.over(at.Time) && !b.Cancel:
		return meter.Refuse(verify.OutcomeClosed, "it has ended already")
	case b.Cancel:
		f.Canceled, f.Balance, f.Unbilled = true, 0, 0
	case at.Time <= f.Body.Start:
		return meter.Refuse(verify.OutcomeConflict, "it has not started: cancel it")
	default:
		f.Body.End = at.Time
	}
	return putFunds(v, Cause{ev.Kind, b.Reason, at.Time}, f)
}
