package oversight

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// Apply cannot evaluate a policy. So a server finds the open requests whose claims the policy would
// refuse, and cancels them. It uses approval.cancel, so that released readers of the log see the
// request end. A leaf of kind.Voided follows, which gives the reason.

// isVoid reports whether a server signed a cancellation, which it does only for a void request.
func isVoid(v ledger.View, ev *ledger.Event) bool {
	return v.Active() >= level.Voids && ev.SignerSystem && ev.Signer.Role == registry.RoleVoter
}

// RequestsUnderEarlierPolicies returns the pending and approved requests that were made under another
// policy than the one in force. Only those can be void.
func RequestsUnderEarlierPolicies(v ledger.View) (ids []uint64) {
	current, _ := PolicyVersion(v)
	for _, state := range []kind.State{kind.StateApproved, kind.StatePending} {
		v.Scan(TableByState, []byte{byte(state)}, nil, false, func(key, _ []byte) bool {
			ids = append(ids, keyIndex(key))
			return true
		})
	}
	return slices.DeleteFunc(ids, func(id uint64) bool {
		r, ok := load(v, id)
		return !ok || r.Budget != nil || r.Policy == current
	})
}
