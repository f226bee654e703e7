package oversight

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// checkReplaced refuses a publication that names an earlier policy than the one in force. Apply sees
// only the digest of kind.Replaces, so it tries each earlier epoch.
func checkReplaced(v ledger.View, ev *ledger.Event) *ledger.Decision {
	if v.Active() < level.PolicyChanges || len(ev.Addenda) == 0 {
		return nil
	}
	current, index := currentPolicy(v)
	for epoch := range current.Epoch {
		if slices.Contains(ev.Addenda, nhi.AddendumDigest(kind.Replaces(epoch))) {
			return new(refuse(verify.OutcomeConflict, kind.Refusal{
				Reason: kind.ReasonPolicyChanged, Index: index,
				Hint: fmt.Sprintf("this change is based on policy version %d, but version %d was published since; make the change again on that version", epoch, current.Epoch),
			}))
		}
	}
	return nil
}

// satisfied returns the rules of the policy in force that an approval of the request satisfies.
func (r *request) satisfied(v ledger.View) []string {
	policy, index := currentPolicy(v)
	if policy.Digest == r.Policy {
		return r.Policies
	}
	return r.satisfiedUnder(v, &authz.Bundle{Soft: []byte(SoftPolicy(v, index)), Chains: policy.Chains})
}

// satisfiedUnder returns the request's rules that a policy has unchanged, or none if it changes one of the
// request's chains. Below level.PolicyChanges, all soft rules must be unchanged.
func (r *request) satisfiedUnder(v ledger.View, b *authz.Bundle) []string {
	names := make([]string, len(r.Chains))
	for i := range r.Chains {
		names[i] = r.Chains[i].Name
	}
	chains, err := kind.DecodeChains(b.Chains)
	switch {
	case err != nil || chainsDigest(chainsNamed(chains, names)) != r.Defined:
		return nil
	case sha256.Sum256(b.Soft) == r.Soft:
		return r.Policies
	case v.Active() < level.PolicyChanges || r.PolicyIndex == 0:
		return nil
	}
	before, after := authz.PolicyTexts([]byte(SoftPolicy(v, r.PolicyIndex))), authz.PolicyTexts(b.Soft)
	return slices.DeleteFunc(slices.Clone(r.Policies), func(rule string) bool { return before[rule] != after[rule] })
}

// Voids reports whether a policy would refuse the claim of a pending or approved request, even once it is
// approved. The policy is a draft or the one in force, and e.Engine is compiled from it.
func (o *Oversight) Voids(v ledger.View, request uint64, policy *authz.Bundle, e Evaluator) (bool, error) {
	r, ok := load(v, request)
	if !ok || !r.status.unclaimed() || r.Budget != nil || r.Policy == policy.Digest() || r.erased(v) {
		return false, nil
	}
	var chain *registry.Chain
	body, err := (&kind.ClaimBody{Request: r.id, ActionDigest: r.Digest}).Encode()
	if err == nil && !r.Link.IsZero() {
		chain, err = registry.ResolveChain(ledger.RegistryView(v), r.Link, r.id)
	}
	if err != nil {
		return false, fmt.Errorf("evaluate request %d: %w", request, err)
	}
	e.draft = policy
	claim := &nhi.Event{Kind: kind.Claim, Agent: r.Agent, Link: r.Link, Account: r.Account, Body: body}
	if leaf, ok := v.Leaf(r.id); ok && leaf.Token != (nhi.Digest{}) { // rules can tell a run by its token
		claim.Gateway = &nhi.Gateway{Token: leaf.Token}
	}
	d, _, err := o.Evaluate(v, claim, chain, e)
	return err == nil && d.Outcome != authz.Allow, err
}

// RequestGuards compiles the guards of the delegation under which a request was made.
func RequestGuards(v ledger.View, request uint64, link nhi.LinkID) (guards []*authz.Guard, err error) {
	if link.IsZero() {
		return nil, nil
	}
	chain, err := registry.ResolveChain(ledger.RegistryView(v), link, request)
	if err != nil {
		return nil, err
	}
	for _, digest := range chain.Guards {
		text, err := registry.ResolveGuard(ledger.RegistryView(v), digest, v.NextIndex())
		if err != nil {
			return nil, err
		}
		guard, err := authz.CompileGuard([]byte(text))
		if err != nil {
			return nil, err
		}
		guards = append(guards, guard)
	}
	return guards, nil
}
