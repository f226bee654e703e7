package server

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// relayTimeout is how long a decision waits for a leader, which covers an election.
const relayTimeout = 20 * time.Second

// newApprovalService wires ApprovalService to the node.
func (s *Server) newApprovalService() *approvalapi.Service {
	return approvalapi.New(s.approvalConfig())
}

// newVoidLeader wires to the node what ends the requests that a policy change has voided.
func newVoidLeader(s *Server) *approvalapi.VoidLeader {
	return &approvalapi.VoidLeader{Service: s.newApprovalService(), Log: s.ledger, Leading: s.raft.Leading, Logger: s.log}
}

func (s *Server) approvalConfig() approvalapi.Config {
	g := &gatewayService{s: s}
	return approvalapi.Config{
		Reads: snapshots{s}, OpenAddendum: s.openAddendum, Token: g.token, SubmitAsNode: s.submitAsNode, RequestURL: s.requestURL,
		ConsoleURL: s.ConsoleURL(), Member: limitedMember, SubmitEvent: g.submitEvent, Caller: g.callerID, WaitTurn: s.domains.Reads.Wait,
		Oversight: s.domains.Oversight, Tokens: newTokenIssuer(s), Delegation: signin.DelegationOf, Roster: s.names.Roster,
		SubmitForToken: func(ctx context.Context, tenant nhi.ID, token *registry.Token, e approvalapi.Event) (*cretov1.Result, error) {
			return g.submitForToken(ctx, tenant, token, tokenEvent{
				key: e.Key, kind: e.Kind, account: token.Account, link: e.Link, body: e.Body, intent: e.Intent, addenda: e.Addenda,
			})
		},
	}
}

// callerID returns the identity that makes an RPC, or zero for a read token.
func (g *gatewayService) callerID(ctx context.Context, tenant nhi.ID) nhi.ID {
	if token, err := g.token(ctx, tenant); err == nil {
		return token.Agent
	}
	return callerOf(ctx).principal.ID
}

func (s *Server) openAddendum(ledgerID nhi.Digest, tenant nhi.ID, sealed keyring.SealedAddendum) (nhi.Addendum, error) {
	return keyring.OpenAddendum(s.keys, ledgerID, tenant, sealed)
}

// submitAsNode signs an event in a tenant's log with the node's key.
func (s *Server) submitAsNode(ctx context.Context, tenant nhi.ID, kind string, body []byte, addenda []nhi.Addendum) (edge.Result, error) {
	e, err := newEvent(rand.Reader, s.identity.LedgerID, tenant, kind, s.identity.ID, s.now(), body)
	if err != nil {
		return edge.Result{}, err
	}
	return (&gatewayService{s: s}).submitEvent(ctx, e, addenda)
}

// submitEvent completes an event and signs it with the node's key. It resubmits the same envelope
// while there is no leader, so the event takes effect at most once.
func (g *gatewayService) submitEvent(ctx context.Context, e *nhi.Event, addenda []nhi.Addendum) (edge.Result, error) {
	s := g.s
	e.ClientTime = s.now()
	rand.Read(e.Nonce[:]) // never fails
	signed, err := g.signOne(e, addenda)
	if err != nil {
		return edge.Result{}, err
	}
	results, err := g.submitSigned(ctx, e, signed)
	if err != nil {
		return edge.Result{}, err
	}
	return results[0], nil
}

// submitSigned commits the node's envelope, whose first event is e.
func (g *gatewayService) submitSigned(ctx context.Context, e *nhi.Event, signed []edge.Submission) ([]edge.Result, error) {
	s := g.s
	if err := (auditLimit{s}).admit(e.Tenant, signed); err != nil {
		return nil, toStatus(ctx, s.log, e.Kind, err)
	}
	ctx, cancel := context.WithTimeout(ctx, relayTimeout)
	defer cancel()
	for {
		results, err := s.edge.Submit(ctx, e.Tenant, signed)
		if err == nil {
			return results, nil
		}
		if retry := errors.Is(err, edge.ErrUnavailable) || errors.Is(err, edge.ErrPushback); !retry || ctxtime.Sleep(ctx, edge.RetryAfter) != nil {
			return nil, toStatus(ctx, s.log, e.Kind, err)
		}
	}
}
