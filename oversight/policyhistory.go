package oversight

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/nhi/authz"
)

// PolicyHistory returns up to limit policies, newest first, starting with the one that was in force
// after the event at an index. The last one is the default policy.
//
// The ledger keeps the running totals of the current policy only. If an earlier policy declared
// any, its Bundle lacks them and does not match its Digest.
func PolicyHistory(v ledger.View, index uint64, limit int) (history []*Policy) {
	_, current := currentPolicy(v)
	v.Scan(TablePolicy, nil, requestKey(index), true, func(key, value []byte) bool {
		if len(history) < limit {
			history = append(history, rows.Decode[policyRow](TablePolicy, key, value).policy(keyIndex(key)))
		}
		return len(history) < limit
	})
	for _, p := range history {
		p.loadText(v, p.Index == current)
	}
	if len(history) < limit {
		b := authz.DefaultBundle()
		history = append(history, &Policy{Bundle: b, Digest: b.Digest()})
	}
	return history
}
