package approvalapi

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// passkeyWindow is how long a person has to complete a passkey prompt.
const passkeyWindow = 10 * time.Minute

// PreparePasskey makes a human the actor of an act, and returns the challenge for their passkey.
// Set the actor's Assertion, change nothing else, and call Relay.
func (s *Service) PreparePasskey(ctx context.Context, tenant, human nhi.ID, act kind.Act) (challenge []byte, err error) {
	if _, err := kind.EncodeBody(act); err != nil {
		return nil, invalid(err)
	}
	err = s.Current(ctx, tenant, func(state *State) error {
		by := act.Actor()
		*by = kind.Actor{
			Human: human, Assurance: kind.AssurancePasskey, Previous: people.Get(state.View, human).Previous,
			NotAfter: state.Info.GetTimeNs() + int64(passkeyWindow),
		}
		rand.Read(by.Nonce[:]) // never fails
		challenge = kind.Challenge(state.LedgerID(), tenant, act)
		return nil
	})
	return challenge, err
}

// Relay commits an event that the node signs. The caller vouches for the person that the body
// names. A refusal is a *Refusal.
func (s *Service) Relay(ctx context.Context, tenant nhi.ID, body kind.Body, addenda ...nhi.Addendum) (edge.Result, error) {
	raw, err := kind.EncodeBody(body)
	if err != nil {
		return edge.Result{}, invalid(err)
	}
	if err := s.checkVoided(ctx, tenant, body); err != nil {
		return edge.Result{}, err
	}
	return s.SubmitAsNode(ctx, tenant, body.Kind(), raw, addenda...)
}

// SubmitAsNode is Relay for an encoded body of any kind.
func (s *Service) SubmitAsNode(ctx context.Context, tenant nhi.ID, kindName string, body []byte, addenda ...nhi.Addendum) (edge.Result, error) {
	r, err := s.cfg.SubmitAsNode(ctx, tenant, kindName, body, addenda)
	if err != nil {
		return r, err
	}
	return r, ResultError(r)
}

// ResultError returns nil for an accepted event that a node signed. A refusal is a *Refusal.
func ResultError(r edge.Result) error {
	switch {
	case r.State == ledger.Invalid && r.Err == nil: // the edge's own refusals have only a text
		return invalid(errors.New(r.Reason))
	case r.State == ledger.Invalid:
		return invalid(r.Err)
	case r.State != ledger.Sequenced && r.State != ledger.Duplicate:
		return errNotRecorded
	}
	return refusalOf(r.Kind, r.Outcome, r.Detail, "")
}
