package server

import (
	"cmp"
	"context"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/messaging/messageapi"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
)

// newMessageService wires MessageService to the node.
func (s *Server) newMessageService() *messageapi.Service {
	return messageapi.New(messageapi.Config{
		Messaging: s.domains.Messaging, Reads: snapshots{s}, Log: s.ledger, Prover: &ledgerService{s: s}, OpenAddendum: s.openAddendum,
		MayProve: mayProveMessage, Stopping: s.stopping, Draining: s.drains.Begun(),
		CheckReceiver: func(ctx context.Context, v ledger.View, agent nhi.ID, at int64) error {
			if *cmp.Or(s.cfg.KillSwitchStopsReceiving, new(true)) && oversight.AgentStopped(v, agent, at) {
				why := refusal.Stopped()
				return &Error{Kind: KindDenied, Message: why.Message, Hint: why.Hint}
			}
			return checkDelegation(ctx, v)
		},
		BeginWait: func(ctx context.Context) error { return ctx.Value(callKey{}).(*call).stream.beginWait() },
	})
}

// checkDelegation refuses a token whose delegation is suspended or revoked.
func checkDelegation(ctx context.Context, v ledger.View) error {
	rv := ledger.RegistryView(v)
	_, id, _ := registry.ParseToken(string(callerOf(ctx).token)) // any other credential resolves to no token
	if token, err := registry.ResolveToken(rv, id, v.NextIndex()); err == nil && !token.Link.IsZero() {
		if _, err := registry.ResolveChain(rv, token.Link, v.NextIndex()); err != nil {
			return &Error{Kind: KindDenied, Message: "the token's delegation or one of its issuers is suspended or revoked", Hint: "see `creto agent show`"}
		}
	}
	return nil
}

func mayProveMessage(ctx context.Context, v ledger.View, from, to nhi.ID) bool {
	if allows(ctx, roles.LedgerProof) {
		return true
	}
	if !allows(ctx, roles.OwnData) {
		return false
	}
	owner, ok := ctx.Value(callKey{}).(*call).ownerIn(v)
	return ok && owner.IsParty(from, to)
}
