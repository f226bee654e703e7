package oversight

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// decideVoid ends an open request whose claim the policy would refuse. Apply cannot evaluate a
// policy, so it trusts the server that signed the event.
//
// The request expires or lapses, as it would have at its deadline. Released clients look for the
// approval.cancel of a cancelled request and for its signer's registration, which a server lacks.
func (o *Oversight) decideVoid(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeRefBody(ev.Body)
	if err != nil {
		return refuseInvalid(err)
	}
	if !ev.SignerSystem || ev.Signer.Role != registry.RoleVoter {
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{Reason: kind.ReasonNotSigner, Hint: "only a server can void a request"})
	}
	r, ok := load(v, b.Request)
	if !ok || r.Budget != nil { // no policy routes a budget request
		return noRequest()
	}
	r.settle(v, at.Time)
	ending := kind.Resolution{State: kind.StateCancelled, Time: at.Time}
	switch r.status.State {
	case kind.StatePending:
		r.become(kind.StateExpired, at.Time)
		r.leaf(kind.Expired, ending)
	case kind.StateApproved:
		r.become(kind.StateLapsed, at.Time)
		r.leaf(kind.Lapsed, ending)
	default:
		return r.over()
	}
	r.status.Voided = true
	return o.accept(v, r, at.Time, nil)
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
