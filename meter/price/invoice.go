package price

import (
	"errors"
	"slices"
	"strings"
)

// Usage is what one meter measured, with the dimensions that choose its charge: model, region, hour of the day.
type Usage struct {
	Meter  string
	Of     map[string]string
	Events []Event
}

// An Invoice is what a period's usage costs by a book.
type Invoice struct {
	// Exact is the sum of all items' exact amounts, Amount that sum rounded once: a thousand items of a tenth of a cent are a dollar.
	Exact, Amount Decimal
	Items         []Item
	// Unpriced is usage that nothing in the book covers. It is in no amount, and must not be forgotten.
	Unpriced []*UnpricedError
}

// An Item is the part of an invoice that one charge makes.
type Item struct {
	Charge string
	Bill
}

// Rate prices the usage of a period, each by the charge that covers it, and what is due without any. Items are in the order of the
// book's charges.
func (b *Book) Rate(use []Usage, when Moment) (Invoice, error) {
	var out Invoice
	type group struct {
		charge *Charge
		name   string
	}
	parts, place := map[*Charge][]Part{}, map[group]int{}
	for _, u := range use {
		c, err := b.Find(u.Meter, u.Of)
		if unpriced := (*UnpricedError)(nil); errors.As(err, &unpriced) {
			out.Unpriced = append(out.Unpriced, unpriced)
			continue
		}
		g := group{c, c.Group(u.Of)}
		i, ok := place[g]
		if !ok {
			i = len(parts[c])
			place[g] = i
			parts[c] = append(parts[c], Part{Name: g.name})
		}
		parts[c][i].Events = append(parts[c][i].Events, u.Events...)
	}
	for i := range b.Charges {
		c := &b.Charges[i]
		if parts[c] == nil && !c.Idle() {
			continue
		}
		bill, err := b.Price(c, parts[c], when)
		if err != nil {
			return Invoice{}, err
		}
		if parts[c] == nil && bill.Exact.IsZero() {
			continue
		}
		out.Items = append(out.Items, Item{Charge: c.ID, Bill: bill})
		out.Exact = out.Exact.Add(bill.Exact)
	}
	out.Amount = b.Round(out.Exact)
	return out, nil
}

// Idle reports whether the charge can cost something in a period that has no usage for it: a flat price, a minimum, or a commitment that
// is billed in any case. A ceiling is for what was used.
func (c *Charge) Idle() bool {
	return !c.Ceiling && (c.Tiers[0].Flat != nil || c.Minimum != nil || c.Commitment != nil && c.Commitment.TrueUp)
}

// Find returns the charge that covers usage of a meter: of those that match, the one that names most dimensions, the first in the
// book if several do. The model table comes next, and then its families. A ceiling covers the rest, except for models that the
// table lists. The error is an *UnpricedError.
func (b *Book) Find(meter string, of map[string]string) (*Charge, error) {
	if b.Partial != nil {
		return b.Partial.find(meter, of)
	}
	var found *Charge
	var derived []Charge
	for i := 0; i < len(b.Charges); i++ {
		c := &b.Charges[i]
		if c.FromTable && b.ModelTable != nil {
			derived = b.Charges[i:]
			i += b.ModelTable.index.charges - 1
			continue
		}
		if c.Meter != meter || !matches(c.Where, of) {
			continue
		}
		if found == nil || found.Ceiling && !c.Ceiling || found.Ceiling == c.Ceiling && len(c.Where) > len(found.Where) {
			found = c
		}
	}
	if t := b.ModelTable; t != nil && t.index != nil && (found == nil || found.Ceiling) {
		switch n, reason := t.find(meter, of); {
		case n >= 0:
			return &derived[n], nil
		case reason != "" && t.index.meters[meter]:
			return nil, &UnpricedError{Meter: meter, Of: of, Reason: reason}
		}
		if n, ok := b.findFallback(meter, of); ok {
			return &derived[n], nil
		}
	}
	if found == nil {
		return nil, &UnpricedError{Meter: meter, Of: of}
	}
	return found, nil
}

func matches(where map[string][]string, of map[string]string) bool {
	for name, values := range where {
		if value, ok := of[name]; !ok || !slices.Contains(values, value) {
			return false
		}
	}
	return true
}

// Group names the part of the charge that usage belongs to.
func (c *Charge) Group(of map[string]string) string {
	var names []string
	for _, name := range c.GroupBy {
		names = append(names, name+"="+of[name])
	}
	return strings.Join(names, ",")
}
