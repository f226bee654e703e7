package server

import (
	"context"
	"crypto/rand"

	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// newApprovalService wires ApprovalService to the node.
func (s *Server) newApprovalService() *approvalapi.Service {
	return approvalapi.New(s.approvalConfig())
}

// newVoidLeader wires to the node what ends the requests that a policy change has voided.
func newVoidLeader(s *Server) *approvalapi.VoidLeader {
	return &approvalapi.VoidLeader{Service: s.newApprovalService(), Log: s.ledger, Leading: s.raft.Leading, Logger: s.log}
}

func (s *Server) approvalConfig() approvalapi.Config {
	g := signer{s}
	return approvalapi.Config{
		Reads: snapshots{s}, OpenAddendum: s.openAddendum, Token: g.token, SubmitAsNode: s.submitAsNode, RequestURL: s.requestURL,
		ConsoleURL: s.ConsoleURL(), Member: limitedMember, SubmitEvent: g.submitEvent, Caller: g.callerID, WaitTurn: s.domains.Reads.Wait,
		Oversight: s.domains.Oversight, Tokens: newTokenIssuer(s), Delegation: signin.DelegationOf, Roster: s.names.Roster,
		CheckMeter: s.checkMeter,
		SubmitForToken: func(ctx context.Context, tenant nhi.ID, token *registry.Token, e approvalapi.Event) (*cretov1.Result, error) {
			return g.submitForToken(ctx, tenant, token, edge.TokenEvent{
				Key: e.Key, Kind: e.Kind, Account: token.Account, Link: e.Link, Body: e.Body, Intent: e.Intent, Addenda: e.Addenda,
			})
		},
	}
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
	return signer{s}.submitEvent(ctx, e, addenda)
}
