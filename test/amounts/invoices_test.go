package amounts

import (
	"encoding/json"
	"math/big"
	"slices"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/kind"
)

// bill is a request for an invoice, with its result. That is nil if there was nothing to bill.
type bill struct {
	from, to time.Time
	interim  bool
	issued   *invoice.Invoice
}

// invoice issues the invoices of the months that have ended.
func (r *run) invoice(_, _ int) (done bool) {
	for ; r.invoiced.Before(monthOf(r.o.now)); r.invoiced = r.invoiced.AddDate(0, 1, 0) {
		done = r.issue(r.invoiced.AddDate(0, 1, 0), false) || done
	}
	return done
}

// interim bills the month until this morning.
func (r *run) interim(_, _ int) bool {
	r.invoice(0, 0)
	until := r.o.now.Truncate(day)
	if !until.After(r.invoiced) || until.Equal(r.interimEnd) {
		return false
	}
	r.interimEnd = until
	return r.issue(until, true)
}

func (r *run) issue(to time.Time, interim bool) bool {
	x := &bill{from: r.invoiced, to: to, interim: interim}
	r.bills = append(r.bills, x)
	return r.send(x)
}

// send issues an invoice, and notes what it has.
func (r *run) send(x *bill) bool {
	var draft json.RawMessage
	if len(r.recorded) > 0 {
		draft, r.recorded = r.recorded[0], r.recorded[1:]
	}
	inv := r.p.issue(x.from, x.to, x.interim, draft)
	if x.issued = inv; inv == nil {
		return false
	}
	for _, y := range inv.Terms.Restated {
		switch {
		case y.Terms == nil:
			r.seen["change taken back"]++
		case y.Invoice == "":
			r.seen["month without an invoice"]++
		case y.Amount().Sign() < 0:
			r.seen["refund"]++
		case y.Amount().Sign() > 0:
			r.seen["late charge"]++
		}
	}
	if len(inv.Terms.Shifts) > 0 {
		r.seen["shift of a fund"]++
	}
	for _, a := range inv.Terms.Allowances {
		if !a.Used.IsZero() {
			r.seen["allowance on two invoices"]++
		}
	}
	return true
}

// voidAndBill mostly replaces one of the last invoices, which the latest changes concern.
func (r *run) voidAndBill(a, b int) bool {
	if b%2 == 0 {
		r.invoice(0, 0)
	}
	list := slices.DeleteFunc(slices.Clone(r.bills), func(x *bill) bool { return x.issued == nil })
	if len(list) == 0 {
		return false
	}
	for i, x := range list { // the ledger keeps an invoice whose credit an earlier month's has used
		grants := func(y *bill) bool { return number(y.issued.Total).Sign() < 0 }
		if x.issued.Details.Credit != "" && slices.ContainsFunc(list[i+1:], grants) {
			return false
		}
	}
	r.replace(list[len(list)-1-a%min(len(list), 4)])
	return true
}

// replace voids an invoice and those that continue it, its balances or its credit, and bills their time again.
func (r *run) replace(x *bill) {
	list := slices.DeleteFunc(slices.Clone(r.bills), func(y *bill) bool {
		return y.issued == nil || !y.from.Equal(x.from) && !r.hasFund() || y.to.Before(x.to)
	})
	if !r.hasFund() && slices.ContainsFunc(list, func(y *bill) bool { return number(y.issued.Total).Sign() < 0 }) {
		list = slices.DeleteFunc(slices.Clone(r.bills), func(y *bill) bool { return y.issued == nil || y.to.Before(x.to) })
	}
	for _, y := range slices.Backward(list) {
		r.p.accepted(r.p.Submit(r.p.Event(r.p.ada, kind.InvoiceVoid, kind.MoveBody{Number: y.issued.Details.Number, Reason: "wrong address"}))[0])
		y.issued = nil
	}
	for _, y := range list {
		r.send(y)
	}
}

// billed returns the sum of the invoices. It first bills the months that had nothing to bill, because a
// backdated subscription can have fees in them.
func (r *run) billed() *big.Rat {
	for _, x := range r.bills {
		if x.issued == nil && !x.interim {
			r.send(x)
		}
	}
	sum := new(big.Rat)
	for _, x := range r.bills {
		if x.issued == nil {
			continue
		}
		sum.Add(sum, number(x.issued.Total))
		for _, f := range x.issued.Terms.Fees {
			if f.Adjusts != nil { // what one of release 0.8 cannot take off its invoice is for a credit note
				sum.Add(sum, new(big.Rat).Sub(number(f.Price), number(f.Amount)))
			}
		}
	}
	return sum
}
