package price

import (
	"maps"
	"slices"
)

// Ceilings returns those of the charge IDs that name ceiling charges, in the book's order and each
// once. Usage that such a charge priced had no price of its own, which the user should be told.
func (b *Book) Ceilings(ids ...string) []string {
	var out []string
	for i := range b.Charges {
		if c := &b.Charges[i]; c.Ceiling && slices.Contains(ids, c.ID) {
			out = append(out, c.ID)
		}
	}
	return out
}

// GeneratedCeilingID is the ID of the ceiling that an import adds for a meter. Nobody has chosen its
// price, so budgets count it and invoices do not bill it.
func GeneratedCeilingID(meter string) string { return "any other " + meter }

// AddTableCeilings gives each meter of the model table a ceiling at its highest price. The ceiling
// is grouped by model, so an invoice names the models that it was applied to.
func (b *Book) AddTableCeilings() {
	highest := map[string]Decimal{}
	for i := range b.Charges {
		if c := &b.Charges[i]; c.FromTable && !c.Ceiling {
			highest[c.Meter] = Max(highest[c.Meter], *c.Tiers[0].Price)
		}
	}
	var ceilings []Charge
	for _, meter := range slices.Sorted(maps.Keys(highest)) {
		// A ceiling of zero would make unknown models free. Without one they are unpriced.
		if p := highest[meter]; !p.IsZero() {
			ceilings = append(ceilings, Charge{
				ID: GeneratedCeilingID(meter), Meter: meter, GroupBy: []string{dimModel}, Ceiling: true, Tiers: []Tier{{Price: &p}},
			})
		}
	}
	// The table's charges stay last, where they are after the book is encoded and parsed again.
	if first := slices.IndexFunc(b.Charges, func(c Charge) bool { return c.FromTable }); first >= 0 {
		b.Charges = slices.Insert(b.Charges, first, ceilings...)
	}
}
