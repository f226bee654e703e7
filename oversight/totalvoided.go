package oversight

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// A request can be open although its claim would be refused. No event marks that moment, and Apply
// cannot evaluate a policy. So the edge finds such requests when the next action reads their total,
// and Apply refunds them with that action. A limit cannot be evaded this way: if a refunded request
// becomes usable again, its claim counts as a new action.

// maxHolders is how many of a counter's unclaimed requests one action examines.
const maxHolders = 64

// voidedHolders returns the requests that have a share in a counter and cannot be claimed.
func (o *Oversight) voidedHolders(v ledger.View, q *Question, counter nhi.Digest) (voided []uint64) {
	// Voids evaluates a claim, which must not search again.
	if v.Active() < level.VoidedTotals || q.Claimed != 0 {
		return nil
	}
	var holders []uint64
	v.Scan(TableTotal, holdersPrefix(counter), nil, false, func(key, _ []byte) bool {
		holders = append(holders, keyIndex(key))
		return len(holders) < maxHolders
	})
	for _, id := range holders {
		if r, ok := load(v, id); ok && (o.isUnusable(v, r) || o.voidedByPolicy(v, q, r)) {
			voided = append(voided, id)
		}
	}
	return voided
}

// isUnusable reports whether an unclaimed request must be made again under any policy. A kill switch,
// a suspension and a restore only delay a request.
func (o *Oversight) isUnusable(v ledger.View, r *request) bool {
	lostApproval := r.status.State == kind.StateApproved && !r.approvalHolds(v)
	leftTeam := o.agentLeftTeam(v, r) || r.AnyMember && !r.Team.IsZero() && o.checkOwnersTeam(v, r.Members) != nil
	return lostApproval || leftTeam || r.erased(v) || r.requesterRevoked(v)
}

// requesterRevoked reports whether the agent, its key or its delegation was revoked.
func (r *request) requesterRevoked(v ledger.View) bool {
	rv := ledger.RegistryView(v)
	if r.Link.IsZero() {
		who, err := registry.ResolveIdentity(rv, r.Agent, v.NextIndex())
		return err == nil && who.Status == registry.Revoked
	}
	_, err := registry.ResolveChain(rv, r.Link, v.NextIndex())
	code := registry.CodeOf(err)
	return code == registry.CodeRevoked || code == registry.CodeLinkRevoked || code == registry.CodeKeyRevoked
}

// voidedByPolicy is Voids for the policy in force. A request that cannot be evaluated keeps counting.
// If its arguments are still sealed, the edge opens them and evaluates the action again.
func (o *Oversight) voidedByPolicy(v ledger.View, q *Question, r *request) bool {
	if digest, _ := PolicyVersion(v); digest == r.Policy {
		return false
	}
	guards, err := RequestGuards(v, r.id, r.Link)
	if err != nil {
		return false
	}
	void, err := o.Voids(v, r.id, &CurrentPolicy(v).Bundle, Evaluator{Engine: q.Engine, Guards: guards, Plaintext: q.plaintext})
	return void && err == nil
}
