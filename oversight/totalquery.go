package oversight

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// RequestTotal is a running total as the rules read it for one request, including that request.
type RequestTotal struct {
	kind.Total
	Value int64
}

// RequestTotals returns the totals that count an unclaimed request. The ledger does not keep them
// afterwards, because they reveal erasable amounts.
func RequestTotals(v ledger.View, a *Approval) (totals []RequestTotal) {
	shares := sharesOf(v, a.ID)
	if len(shares) == 0 {
		return nil
	}
	declared := slices.DeleteFunc(totalsPublishedAt(v, a.PolicyIndex), func(t kind.Total) bool { return !t.Counts(a.Action.Operation) })
	if len(declared) != len(shares) { // the publication was pruned
		return nil
	}
	for i, s := range shares { // evaluateTotals keeps the order of the declarations
		totals = append(totals, RequestTotal{declared[i], s.Value})
	}
	return totals
}

// totalsPublishedAt returns the declarations of a publication, or nil if they cannot be read.
func totalsPublishedAt(v ledger.View, index uint64) []kind.Total {
	if _, current := currentPolicy(v); current == index {
		return declaredTotals(v)
	}
	leaf, ok := v.Leaf(index)
	if !ok {
		return nil
	}
	ev, err := nhi.DecodeEvent(leaf.Event)
	if err != nil {
		return nil
	}
	b, err := kind.DecodePublishBody(ev.Body)
	if err != nil {
		return nil
	}
	totals, _ := kind.DecodeTotals(b.Totals) // Apply has accepted them
	return totals
}
