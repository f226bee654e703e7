package invoicing

import (
	"slices"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// An adjustment cannot take its invoice below zero, and asks for a credit note for the remainder. Any
// other credit note may have refunded reversed usage, so a person has to say whether it has.

// remainder returns what an invoice's line leaves for a credit note, before tax.
func remainder(f invoice.Fee) price.Decimal {
	if f.Adjusts == nil {
		return price.Decimal{}
	}
	amount, _ := price.ParseAmount(f.Amount) // an invoice with an invalid one does not verify
	return price.Shortfall(amount, priceOf(f))
}

// creditNotes compares a customer's credit notes with the remainders of their invoices, before tax.
type creditNotes struct {
	requested bool          // there are some, and the remainders account for all of them
	surplus   price.Decimal // what they have refunded for invoices that are now void
}

// readCreditNotes needs the documents of all invoices. Without them, no credit note counts as requested.
func readCreditNotes(req *DraftRequest, all []*cretov1.Invoice) (notes creditNotes, _ error) {
	if !slices.ContainsFunc(all, func(i *cretov1.Invoice) bool { return i.GetCredited() > 0 }) {
		return notes, nil
	}
	var credited, live, void, rounding price.Decimal
	for _, record := range all {
		if slices.ContainsFunc(all, func(later *cretov1.Invoice) bool { return replaces(later, record) }) {
			continue
		}
		src, err := findIssued(req, record)
		if err != nil || src == nil {
			return notes, err
		}
		sum := &live
		if record.GetState() == "void" {
			sum = &void
		}
		for _, f := range Fees(src.Invoice) {
			*sum = sum.Add(remainder(f))
		}
		if record.GetCredited() > 0 && record.GetState() != "void" {
			net, _ := price.ParseAmount(src.Invoice.Net) // as above
			share := price.Major(record.GetCredited(), record.GetCurrency()).Quo(price.Major(record.GetTotal(), record.GetCurrency()))
			credited = credited.Add(src.Book.Round(net.Mul(share)))
			rounding = rounding.Add(price.Major(uint64(len(record.GetCreditNotes())), record.GetCurrency()))
		}
	}
	if notes.requested = !price.Sum(live, void, rounding).Less(credited); notes.requested {
		notes.surplus = price.Min(void, price.Shortfall(credited, live))
	}
	return notes, nil
}

// replaces reports whether an invoice was issued for the time of an earlier one, which must then be void.
func replaces(later, earlier *cretov1.Invoice) bool {
	return later.GetIssuedIndex() > earlier.GetIssuedIndex() && later.GetFromNs() < earlier.GetToNs() && earlier.GetFromNs() < later.GetToNs()
}

// warnRemainders asks for the credit notes that an invoice needs.
func (s *Service) warnRemainders(inv *invoice.Invoice, notes creditNotes) {
	for _, f := range Fees(inv) {
		left := remainder(f)
		refunded := price.Min(left, notes.surplus)
		if notes.surplus = notes.surplus.Sub(refunded); refunded.Sign() > 0 {
			s.warn(Notice, "credit notes for a void invoice have already refunded %s %s of %q, before tax", refunded, inv.Currency, f.Name)
		}
		if refunded.Less(left) {
			s.warn(ExcessAdjustment, "%s exceeds this invoice by %s %s before tax", f.Name, left.Sub(refunded), inv.Currency)
		}
	}
	if notes.surplus.Sign() > 0 {
		s.warn(Notice, "not in the total: credit notes for a void invoice have refunded %s %s before tax, which this invoice does not ask for; "+
			"unless another one does, bill that with `creto invoice make --add`", notes.surplus, inv.Currency)
	}
}
