package invoice

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/dimension"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// Cost is what one share of a charge comes to.
type Cost struct {
	Charge, Meter string // no charge: the book has no price for it
	From          Origin // zero: due without usage, from nobody in particular
	Agent         nhi.ID
	Link          nhi.LinkID
	Units         price.Decimal
	Events        uint64
	Amount        price.Decimal // exact: all of them add up to the net amount before it is rounded
	Group         string        // see GroupBy
}

// GroupSeparator separates the values in Cost.Group. It does not occur in UTF-8 text.
const GroupSeparator = "\xff"

// GroupBy makes Split report costs separately for each combination of values of the dimensions.
// Cost.Group has the values, or is empty for costs without an event. Call it before the first leaf.
func (d *Draft) GroupBy(dims []string) { d.groupBy = dims }

// Label sets a suffix of Cost.Group for the leaves and subtotals that are added next, so that Split
// reports their costs separately.
func (d *Draft) Label(suffix string) { d.label = suffix }

func (d *Draft) groupOf(dims []kind.Dim) string {
	if len(d.groupBy) == 0 {
		return ""
	}
	values := make([]string, len(d.groupBy))
	for _, x := range dims {
		if i := slices.Index(d.groupBy, x.Name); i >= 0 {
			values[i] = x.Value
		}
	}
	for i, name := range d.groupBy {
		if values[i] == "" && kind.Omitted(dims, name) {
			values[i] = dimension.NotDeclared
		}
	}
	return strings.Join(values, GroupSeparator)
}

// Split has Finish tell what everything costs by where it comes from: external ids and leases apart, which invoices do not name. It comes
// before the first leaf.
func (d *Draft) Split(fn func(Cost)) { d.costs = fn }

// Reads says whether Add needs the event of a leaf.
func (d *Draft) Reads(leaf *verify.Leaf) bool {
	usage, reads := d.concerns(leaf)
	if leaf.Kind == kind.ExternalUsage {
		return usage && (reads || d.terms != nil || d.costs != nil)
	}
	return (hasDims(leaf.Kind) || leaf.Kind == kind.ImportUsage) && reads
}

// Omit leaves out a leaf that is known to be taken back, which saves the second reading. It comes before the first leaf.
func (d *Draft) Omit(index uint64) { d.void[index] = true }
