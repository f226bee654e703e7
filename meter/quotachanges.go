package meter

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
)

// QuotaChange is an existing quota, and what some writes make of it.
type QuotaChange struct {
	Account nhi.ID
	Meter   string
	Before  Quota
	After   *Quota // nil if the writes remove it
}

// WritesQuota reports whether a write can be one of the [QuotaChanges].
func WritesQuota(w ledger.Write) bool { return w.Table == TableQuota || raisesDefault(w) }

// QuotaChanges returns the quotas in the rows that some writes replace, and the defaults that they raise,
// in the order of the writes.
// The view must not show the writes yet.
func QuotaChanges(v ledger.View, writes []ledger.Write) (changes []QuotaChange) {
	for i, w := range writes {
		if raisesDefault(w) {
			changes = append(changes, defaultChange(v, w)...)
		}
		replaces := func(later ledger.Write) bool { return later.Table == TableQuota && slices.Equal(later.Key, w.Key) }
		if w.Table != TableQuota || slices.ContainsFunc(writes[i+1:], replaces) {
			continue
		}
		old, ok := v.Get(TableQuota, w.Key)
		if !ok {
			continue
		}
		var after []Quota
		if !w.Delete {
			after = readQuotas(nil, w.Key, w.Value)
		}
		for _, q := range readQuotas(nil, w.Key, old) {
			c := QuotaChange{Account: nhi.ID(w.Key), Meter: string(w.Key[len(nhi.ID{}):]), Before: q}
			if j := slices.IndexFunc(after, func(next Quota) bool { return next.Period == q.Period }); j >= 0 {
				c.After = &after[j]
			}
			changes = append(changes, c)
		}
	}
	return changes
}
