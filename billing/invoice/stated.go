package invoice

import "slices"

// Stated names what an invoice is computed from besides its log and its book. Whoever has only these two takes the issuer's word for it. meters and issued
// say that the definitions, and the invoice with its wallets and contracts, were held against the ledger's.
func (inv *Invoice) Stated(meters, issued bool) (list []string) {
	note := func(is bool, what string) {
		if is {
			list = append(list, what)
		}
	}
	note(!meters, "how meters are defined")
	if t := inv.Terms; t != nil {
		note(true, "whose usage it is, its plans and trials, which adjustments are due")
		note(slices.ContainsFunc(t.Fees, func(f Fee) bool { return f.Adjusts == nil }), "fees")
		note(t.Billed != nil, "what was billed before")
		note(len(t.Discounts) > 0, "discounts")
		note(!issued, "which wallets and contracts there are, their opening balances")
	}
	note(len(inv.Taxes) > 0, "tax rates")
	note(!issued, "its number, dates, seller, buyer and note")
	return list
}
