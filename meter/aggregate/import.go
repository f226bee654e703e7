package aggregate

import (
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
)

// TakesImports reports whether the meter counts imported usage.
func (r *Rule) TakesImports() bool { return r.Takes(kind.Usage) || r.Takes(kind.ExternalUsage) }

// Imported returns the complete sample of the imported event at a leaf, and whether it counts.
func (r *Rule) Imported(index uint64, b *kind.ImportBody) (Sample, bool) {
	n, has := b.Quantities[r.Quantity]
	s := Sample{Index: index, Time: b.Time, Occurred: b.Time, N: n}
	counts := r.TakesImports() && (has || r.Quantity == "") && r.Read(&s, b.Dims)
	return s, counts
}

// HasImported reports whether the meter's level already has a live event, through its import.
// Invoices have billed that level since the import, so the meter keeps the import.
func (r *Rule) HasImported(l *verify.Leaf) bool { return r.Recurring && l.Imported }
