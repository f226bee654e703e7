package aggregate

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
)

// Billable returns a leaf as billing sees it. The money quantity of a model call is the price of
// its other quantities, so billing both would bill the call twice. In any other leaf, a meter with
// such a name is the sender's own.
func Billable(l *verify.Leaf) *verify.Leaf {
	if !kind.IsCallUsage(l.Kind) {
		return l
	}
	billable := *l
	billable.Quantities = slices.DeleteFunc(slices.Clone(l.Quantities), func(q verify.Quantity) bool {
		return strings.HasPrefix(q.Meter, kind.MoneyMeterPrefix)
	})
	return &billable
}
