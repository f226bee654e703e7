package invoice

import (
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/meter/price"
)

// CreditNote is the document of a credit note. Its JSON names are a contract. A name that Invoice has
// too has the same type, so that a verifier of release 0.8 reports a newer format and not damage.
type CreditNote struct {
	Version  int       `json:"version"`
	Number   string    `json:"credit_note"`
	Issued   string    `json:"issued"`
	Tenant   string    `json:"tenant"`
	Customer string    `json:"customer"`
	Seller   string    `json:"seller,omitempty"`
	Buyer    string    `json:"buyer,omitempty"`
	Corrects Corrected `json:"corrects"`
	Reason   string    `json:"reason"`
	Currency string    `json:"currency"`
	Net      string    `json:"net"`
	Taxes    []Tax     `json:"taxes,omitempty"` // as on the invoice, without a base
	Total    string    `json:"total"`
}

// Corrected is the invoice that a credit note corrects.
type Corrected struct {
	Number string `json:"number"`
	Issued string `json:"issued"`
	From   string `json:"from"`
	To     string `json:"to"`
	Total  string `json:"total"`
	// Credited is the sum of the invoice's earlier credit notes.
	Credited string `json:"credited_before"`
}

// Credit is what the ledger records of a credit note. Amounts include tax, and are in the currency's
// smallest unit.
type Credit struct {
	Number, Issued, Reason string
	Amount                 uint64
	Before                 uint64 // the sum of the invoice's earlier credit notes
}

// CreditNote returns the document of a credit note for an issued invoice. The note has its share of
// the invoice's net amount and of each tax. Notes that credit the whole invoice add up to exactly those.
func (inv *Invoice) CreditNote(c Credit) (*CreditNote, error) {
	p := &paper{places: price.CurrencyPlaces(inv.Currency)}
	if _, fraction, _ := strings.Cut(inv.Net, "."); len(fraction) > p.places {
		p.places = len(fraction)
	}
	total, before, amount := p.number(inv.Total), price.Major(c.Before, inv.Currency), price.Major(c.Amount, inv.Currency)
	taxes := make([]price.Decimal, len(inv.Taxes))
	for i, t := range inv.Taxes {
		taxes[i] = p.number(t.Amount)
	}
	if p.err != nil {
		return nil, p.err
	}
	if inv.Terms == nil || amount.Sign() <= 0 || total.Less(before.Add(amount)) {
		return nil, fmt.Errorf("credit note %s exceeds the total of invoice %s", c.Number, inv.Details.Number)
	}
	d := inv.Details
	note := &CreditNote{
		Version: Version, Number: c.Number, Issued: c.Issued, Tenant: inv.Tenant, Customer: inv.Terms.Customer, Seller: d.Seller, Buyer: d.Buyer,
		Corrects: Corrected{d.Number, d.Issued, inv.From, inv.To, inv.Total, before.Fixed(p.places)},
		Reason:   c.Reason, Currency: inv.Currency, Total: amount.Fixed(p.places),
	}
	was, is, net := taxShares(before, total, taxes, p.places), taxShares(before.Add(amount), total, taxes, p.places), amount
	for i, t := range inv.Taxes {
		share := is[i].Sub(was[i])
		net = net.Sub(share)
		note.Taxes = append(note.Taxes, Tax{Name: t.Name, Percent: t.Percent, Amount: share.Fixed(p.places), Invoice: t.Invoice})
	}
	note.Net = net.Fixed(p.places)
	return note, nil
}

// taxShares returns how much of each tax a part of a total contains. Each share is taken from what the
// earlier ones leave, so no share, and no net amount, falls when the part grows.
func taxShares(part, total price.Decimal, taxes []price.Decimal, places int) []price.Decimal {
	if part.Equal(total) {
		return taxes
	}
	shares := slices.Repeat([]price.Decimal{{}}, len(taxes))
	for i, tax := range taxes {
		if !total.IsZero() {
			shares[i] = part.Mul(tax).QuoRound(total, places, price.HalfUp)
		}
		part, total = part.Sub(shares[i]), total.Sub(tax)
	}
	return shares
}

// String names the invoice in a sentence.
func (c Corrected) String() string {
	return fmt.Sprintf("invoice %s of %s, for %s", c.Number, c.Issued, Dates(c.From, c.To))
}
