package amounts

import (
	"encoding/json"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/kind"
)

// bill is a request for an invoice, with its result. That is nil if there was nothing to bill.
type bill struct {
	from, to time.Time
	interim  bool
	issued   *invoice.Invoice
	replaces bool // a void invoice
	advised  bool // a warning says to bill it again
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

// send issues an invoice, and notes the others that its warnings name.
func (r *run) send(x *bill) bool {
	var draft json.RawMessage
	if len(r.recorded) > 0 {
		draft, r.recorded = r.recorded[0], r.recorded[1:]
	}
	inv, warnings := r.p.issue(x.from, x.to, x.interim, draft)
	x.issued, x.advised = inv, false
	for _, w := range warnings {
		if w.GetCode() != "unsettled_change" {
			continue
		}
		i := slices.IndexFunc(r.bills, func(y *bill) bool {
			return y.issued != nil && y.from.Compare(x.from) >= 0 && strings.Contains(w.GetMessage(), "void "+y.issued.Details.Number+" and")
		})
		if i < 0 || !x.replaces {
			panic(w.GetMessage())
		}
		r.bills[i].advised = true
	}
	if inv == nil {
		return false
	}
	for _, f := range inv.Terms.Fees {
		if strings.Contains(f.Name, "backdated") {
			r.seen["fee of a backdated subscription"]++
		}
		if strings.Contains(f.Name, "already settled") {
			r.seen["change taken back"]++
		} else if strings.Contains(f.Name, "subscription change") {
			r.seen[map[bool]string{true: "refund after a change", false: "charge after a change"}[number(f.Price).Sign() < 0]]++
		}
		if strings.HasSuffix(f.Name, invoice.RestatedSuffix) {
			r.seen["reversal that alters later overage"]++
		}
		if f.Adjusts != nil && len(f.Adjusts.Used) > 0 {
			r.seen["adjustment of an allowance"]++
		}
		if f.Adjusts != nil && len(f.Adjusts.Allowances) > 0 {
			r.seen["adjustment of an invoice by calendar month"]++
		}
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
	r.replace(list[len(list)-1-a%min(len(list), 4)])
	return true
}

// replace voids an invoice and those that continue it or its balances, and bills their time again. It
// then does the same with those that the warnings name.
func (r *run) replace(x *bill) {
	list := slices.DeleteFunc(slices.Clone(r.bills), func(y *bill) bool {
		return y.issued == nil || !y.from.Equal(x.from) && !r.hasFund() || y.to.Before(x.to)
	})
	for _, y := range slices.Backward(list) {
		r.p.accepted(r.p.Submit(r.p.Event(r.p.ada, kind.InvoiceVoid, kind.MoveBody{Number: y.issued.Details.Number, Reason: "wrong address"}))[0])
		y.issued, y.replaces = nil, true
	}
	for _, y := range list {
		r.send(y)
	}
	if i := slices.IndexFunc(r.bills, func(y *bill) bool { return y.advised }); i >= 0 {
		r.seen["invoice replaced after a warning"]++
		r.replace(r.bills[i])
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
			if f.Adjusts != nil { // what it cannot take off its invoice is for a credit note
				sum.Add(sum, new(big.Rat).Sub(number(f.Price), number(f.Amount)))
			}
		}
	}
	return sum
}
