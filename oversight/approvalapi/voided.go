package approvalapi

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Voided reports whether a request has ended as void, or is still open although the policy in
// force would refuse its claim.
func (s *State) Voided(a *oversight.Approval) bool {
	if a.Voided {
		return true
	}
	digest, _ := oversight.PolicyVersion(s.View)
	open := a.State == kind.StatePending || a.State == kind.StateApproved
	return open && digest != a.PolicyDigest && s.VoidedBy(a, &oversight.CurrentPolicy(s.View).Bundle)
}

// VoidedBy reports whether a policy would refuse the claim of an open request. The ledger checks each
// claim itself, so it reports false for a request that cannot be evaluated.
func (s *State) VoidedBy(a *oversight.Approval, policy *authz.Bundle) bool {
	e, _, err := s.evaluator(a, policy)
	if err != nil {
		return false
	}
	void, err := s.cfg.Oversight.Voids(s.View, a.ID, policy, e)
	return void && err == nil
}

// evaluator returns what decides a request's action under a policy, and the request's delegation chain.
func (s *State) evaluator(a *oversight.Approval, policy *authz.Bundle) (e oversight.Evaluator, chain *registry.Chain, err error) {
	if s.cfg.Oversight == nil {
		return e, nil, errors.ErrUnsupported
	}
	digest := policy.Digest()
	if s.engines[digest] == nil {
		if s.engines[digest], err = authz.Compile(*policy); err != nil {
			return e, nil, err
		}
	}
	if e = (oversight.Evaluator{Engine: s.engines[digest], Plaintext: plaintext{s}}); a.Link.IsZero() {
		return e, nil, nil
	}
	if chain, err = registry.ResolveChain(ledger.RegistryView(s.View), a.Link, a.ID); err != nil {
		return e, nil, err
	}
	e.Guards, err = oversight.RequestGuards(s.View, a.ID, a.Link)
	return e, chain, err
}

// plaintext is the ledger.Plaintext of a claim that is never submitted.
type plaintext struct{ s *State }

var errUnreadable = errors.New("the addendum cannot be read")

func (plaintext) Addendum(nhi.Digest) ([]byte, error) { return nil, errUnreadable }

func (p plaintext) StoredAddendum(index uint64, digest nhi.Digest) ([]byte, error) {
	if a, ok := p.s.SaltedAddendum(index, digest); ok {
		return a.Data, nil
	}
	return nil, errUnreadable
}

func (p plaintext) KeyedDigest(data []byte) (nhi.Digest, error) {
	sealed, err := ledger.SealedSecret(p.s.View)
	if err != nil || sealed == nil {
		return nhi.Digest{}, errUnreadable
	}
	secret, err := p.s.cfg.OpenAddendum(p.s.LedgerID(), p.s.Tenant().ID, *sealed)
	if err != nil {
		return nhi.Digest{}, err
	}
	mac := hmac.New(sha256.New, secret.Data)
	mac.Write(data)
	return nhi.Digest(mac.Sum(nil)), nil
}

// checkVoided refuses an approval that the agent could not use. A denial still closes the request.
func (s *Service) checkVoided(ctx context.Context, tenant nhi.ID, body kind.Body) (refused error) {
	b, ok := body.(*kind.DecideBody)
	if !ok || b.Choice != kind.Approve && b.Choice != kind.BreakGlass || s.cfg.Oversight == nil {
		return nil
	}
	// The read is stale and may fail, so that a vote can still wait for a new leader.
	_ = s.Read(ctx, tenant, cretov1.Consistency_CONSISTENCY_STALE, func(state *State) error {
		state.TakeTurns(ctx, b.By.Human)
		for _, ballot := range b.Ballots {
			if a, ok := oversight.GetApproval(state.View, ballot.Request); ok && state.Voided(a) {
				hint := fmt.Sprintf("a policy change voided request %d; the agent must request the action again", a.ID)
				refused = &Refusal{Outcome: verify.OutcomeConflict, Refusal: kind.Refusal{Reason: kind.ReasonPolicyChanged, Hint: hint}}
			}
		}
		return nil
	})
	return refused
}
