package customer

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// TableTerms has the body of each customer.terms, under customer ‖ 0 ‖ index. Package billing writes it.
const TableTerms ledger.Table = 0xb3

// Terms has the versions of each customer's terms. No change of the customer affects them.
const Terms = versions.Table[kind.TermsBody](TableTerms)

// LookupTerms returns the terms that a customer had at an index, or nil.
func LookupTerms(v ledger.View, id nhi.ID, index uint64) *kind.TermsBody {
	terms, _, _ := Terms.At(v, id[:], index)
	return terms
}

func termsProto(b *kind.TermsBody) *cretov1.CustomerTerms {
	if b == nil {
		return nil
	}
	out := &cretov1.CustomerTerms{Version: b.Version, NoTax: b.NoTax}
	for _, d := range b.Discounts {
		out.Discounts = append(out.Discounts, &cretov1.CustomerDiscount{Name: d.Name, Percent: d.Percent, Amount: d.Amount, FromNs: d.From, UntilNs: d.Until})
	}
	for _, t := range b.Taxes {
		out.Taxes = append(out.Taxes, &cretov1.CustomerTax{Name: t.Name, Percent: t.Percent})
	}
	if b.DaysToPay != nil {
		out.DaysToPay = new(uint32(*b.DaysToPay))
	}
	return out
}

// TermsOf converts a customer's terms from the API. For nil, it returns empty terms of version 0.
func TermsOf(id nhi.ID, p *cretov1.CustomerTerms) *kind.TermsBody {
	b := &kind.TermsBody{Customer: id, Version: p.GetVersion(), NoTax: p.GetNoTax()}
	for _, d := range p.GetDiscounts() {
		b.Discounts = append(b.Discounts, kind.Discount{Name: d.GetName(), Percent: d.GetPercent(), Amount: d.GetAmount(), From: d.GetFromNs(), Until: d.GetUntilNs()})
	}
	for _, t := range p.GetTaxes() {
		b.Taxes = append(b.Taxes, kind.TaxRate{Name: t.GetName(), Percent: t.GetPercent()})
	}
	if p != nil && p.DaysToPay != nil {
		b.DaysToPay = new(uint16(p.GetDaysToPay()))
	}
	return b
}
