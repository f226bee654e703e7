package invoice

import (
	"slices"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/kind"
)

// Needs returns a filter for the leaves that can affect an invoice with the draft's book and meters.
// It is Concerns, without the leaves that report only the seller's costs.
func (d *Draft) Needs(inv *Invoice) func(*verify.Leaf) bool {
	if !inv.Terms.HasCharges() { // the evidence of release 0.8 and earlier stays as it was
		return d.Concerns
	}
	sold := func(q verify.Quantity) bool {
		_, money := kind.MoneyCurrency(q.Meter)
		return !money || d.meters[q.Meter] != nil || slices.ContainsFunc(inv.Unpriced, func(u Unknown) bool { return u.Meter == q.Meter })
	}
	return func(leaf *verify.Leaf) bool {
		rest := *aggregate.Billable(leaf)
		sampled := slices.ContainsFunc(d.ruled, func(m *meterOf) bool {
			_, ok := m.sample(&rest)
			return ok
		})
		return d.Concerns(leaf) && (sampled || leaf.Kind == kind.ImportUsage || slices.ContainsFunc(rest.Quantities, sold))
	}
}

// NeedsImport reports whether a usage.import leaf changes the level of one of the draft's meters.
func (d *Draft) NeedsImport(leaf *verify.Leaf, payload []byte) bool {
	uses, _, err := d.levelChanges(leaf, payload)
	return err != nil || len(uses) > 0
}
