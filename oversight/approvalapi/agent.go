package approvalapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// agent is the holder of a token during one RPC.
type agent struct {
	*Service
	tenant nhi.ID
	token  *registry.Token
}

func (s *Service) agent(ctx context.Context, tenant []byte) (*agent, error) {
	token, err := s.cfg.Token(ctx, nhi.ID(tenant))
	if err != nil {
		return nil, err
	}
	return &agent{Service: s, tenant: nhi.ID(tenant), token: token}, nil
}

// read reads the current state, and checks that tokens can use approvals.
func (a *agent) read(ctx context.Context, fn func(*State) error) error {
	return a.readAs(ctx, cretov1.Consistency_CONSISTENCY_LINEARIZABLE, fn)
}

// errNeedCurrent means that a node's own state cannot answer a question.
var errNeedCurrent = errors.New("the current state is required")

// readLocal is read from this node's own state, which saves a round trip and may be behind.
func (a *agent) readLocal(ctx context.Context, fn func(*State) error) error {
	return a.readAs(ctx, cretov1.Consistency_CONSISTENCY_STALE, fn)
}

// readAfter is read from a state that includes the event at an index.
func (a *agent) readAfter(ctx context.Context, index uint64, fn func(*State) error) error {
	err := a.readLocal(ctx, func(s *State) error {
		if s.NextIndex() <= index {
			return errNeedCurrent
		}
		return fn(s)
	})
	if err != nil {
		return a.read(ctx, fn)
	}
	return nil
}

func (a *agent) readAs(ctx context.Context, c cretov1.Consistency, fn func(*State) error) error {
	return a.Read(ctx, a.tenant, c, func(s *State) error {
		if !a.token.Covers(kind.Request) {
			return &Refusal{Outcome: verify.OutcomeUnauthorized, Refusal: kind.Refusal{
				Reason: kind.ReasonScope, Hint: "the token does not allow approvals; create one with creto token create --kind 'approval.*', or for a login, add the operation to the sign-in rule's scope",
			}}
		}
		return fn(s)
	})
}

// own returns one of the agent's requests. Another agent's is reported as missing.
func (a *agent) own(ctx context.Context, request uint64) (found *oversight.Approval, err error) {
	err = a.read(ctx, func(s *State) (err error) {
		found, err = s.requestOf(a.token.Agent, request)
		return err
	})
	return found, err
}

func (s *State) requestOf(agent nhi.ID, request uint64) (*oversight.Approval, error) {
	found, ok := oversight.GetApproval(s.View, request)
	if !ok || found.Agent != agent {
		return nil, errNoRequest
	}
	return found, nil
}

// submit commits an event and returns its result if it was accepted. Without a key, the event is
// new each time, so that a refusal is not replayed to a later attempt.
func (a *agent) submit(ctx context.Context, e Event, encode func() ([]byte, error)) (*cretov1.Result, error) {
	var err error
	if e.Body, err = encode(); err != nil {
		return nil, invalid(err)
	}
	e.Key, e.Intent = e.Kind+"\x00"+cmp.Or(e.Key, rand.Text()), cmp.Or(e.Intent, sha256.Sum256(e.Body))
	r, err := a.cfg.SubmitForToken(ctx, a.tenant, a.token, e)
	if err != nil {
		return nil, err
	}
	return r, resultError(e.Kind, r)
}

// CancelApproval ends a request. Repeating it succeeds. A void request ends as void even if its agent
// is faster than the leader, so that a restarted agent finds the request that replaces it.
func (s *Service) CancelApproval(ctx context.Context, req *cretov1.CancelApprovalRequest) (*cretov1.CancelApprovalResponse, error) {
	a, err := s.agent(ctx, req.GetTenant())
	if err != nil {
		return nil, err
	}
	var found *oversight.Approval
	var void bool
	err = a.read(ctx, func(state *State) (err error) {
		found, err = state.requestOf(a.token.Agent, req.GetRequestId())
		void = err == nil && state.Voided(found)
		return err
	})
	switch {
	case err != nil || found.State == kind.StateCancelled || found.Voided:
	case void:
		err = s.commitVoid(ctx, a.tenant, found.ID)
	default:
		_, err = a.submit(ctx, Event{Kind: kind.Cancel}, (&kind.RefBody{Request: found.ID}).Encode)
	}
	if refusal, ok := errors.AsType[*Refusal](err); ok && refusal.State == kind.StateCancelled {
		err = nil // another cancellation came first
	}
	return new(cretov1.CancelApprovalResponse), err
}

// CommentOnApproval adds the agent's comment to a request.
func (s *Service) CommentOnApproval(ctx context.Context, req *cretov1.CommentOnApprovalRequest) (*cretov1.CommentOnApprovalResponse, error) {
	a, err := s.agent(ctx, req.GetTenant())
	if err != nil {
		return nil, err
	}
	if _, err := a.own(ctx, req.GetRequestId()); err != nil {
		return nil, err
	}
	addendum, digest := NewAddendum([]byte(req.GetText()))
	e := Event{
		Kind: kind.Comment, Key: req.GetIdempotencyKey(), Addenda: []nhi.Addendum{addendum},
		// The intent stays in the log, and keys can be predictable, so it leaves out the text.
		Intent: sha256.Sum256(fmt.Appendf(nil, "comment on %d", req.GetRequestId())),
	}
	r, err := a.submit(ctx, e, func() ([]byte, error) {
		return kind.EncodeBody(&kind.CommentBody{Request: req.GetRequestId(), Text: digest})
	})
	if err == nil && r.GetState() == cretov1.Result_STATE_DUPLICATE {
		err = a.read(ctx, func(s *State) error {
			if first := s.addenda(r.GetIndex(), func(nhi.Digest) bool { return true }); len(first) > 0 && string(first[0].Data) != req.GetText() {
				return resultError(e.Kind, &cretov1.Result{State: cretov1.Result_STATE_CONFLICT})
			}
			return nil
		})
	}
	return &cretov1.CommentOnApprovalResponse{Index: r.GetIndex()}, err
}
