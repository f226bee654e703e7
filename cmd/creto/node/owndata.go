package node

import (
	"context"
	"slices"

	"github.com/creto-systems/creto/cmd/creto/node/internal/owndata"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

var (
	errNotOwnData = &Error{
		Kind: KindDenied, Message: "the agent role can read only its own data",
		Hint: "check the ID and that your delegation is valid, or ask a tenant admin for another role (creto role set)",
	}
	errAccessChanged = &Error{Kind: KindUnavailable, Message: "the caller's roles changed", Hint: "open the stream again"}
)

// ownDataOnly reports whether only the agent role permits a request, so that the request must be
// limited to the caller's own data.
func (g *guard) ownDataOnly(h held, on roles.Resource, method string, req any) bool {
	if !owndata.Allows(method) || !h.allow(g.engine, roles.OwnData, on) {
		return false
	}
	for _, action := range append(more(req), methods[method].action) {
		if !h.allow(g.engine, action, on) {
			return true
		}
	}
	return false
}

// ownerIn returns whose data the caller's agent role covers. An SVID takes precedence over a token.
func (c *call) ownerIn(v ledger.View) (owndata.Owner, bool) {
	if c.held.own.Has(roles.Agent) {
		return owndata.Owner{ID: c.caller.principal.ID}, true
	}
	_, id, ok := registry.ParseToken(string(c.caller.token))
	if !ok || !c.held.token.Has(roles.Agent) {
		return owndata.Owner{}, false
	}
	token, err := registry.ResolveToken(ledger.RegistryView(v), id, v.NextIndex())
	if err != nil {
		return owndata.Owner{}, false
	}
	owner := owndata.Owner{ID: token.Agent, Link: token.Link, Account: token.Account}
	if token.Link.IsZero() && slices.Contains(token.Actions, "sandbox.*") {
		who, err := registry.ResolveIdentity(ledger.RegistryView(v), token.Agent, v.NextIndex())
		owner.SandboxAdmin = err == nil && who.Type != registry.Agent && ledger.RolesOf(v, who).Has(roles.TenantAdmin)
	}
	return owner, true
}

// authorizeOwner checks and narrows a request that only the agent role permits. It catches up with
// the leader before it denies one, because the record may be newer than this node's state.
func (s *Server) authorizeOwner(ctx context.Context, c *call, tenant nhi.ID, method string, req any) (*owndata.Owner, error) {
	for _, consistency := range []cretov1.Consistency{cretov1.Consistency_CONSISTENCY_STALE, cretov1.Consistency_CONSISTENCY_LINEARIZABLE} {
		var owner owndata.Owner
		var ok bool
		err := s.tenantRead(ctx, tenant[:], consistency, func(snap *ledger.Snapshot, t ledger.Tenant, _ *cretov1.ReadInfo) error {
			v, err := snap.View(t)
			if err != nil {
				return err
			}
			if owner, ok = c.ownerIn(v); ok {
				ok, err = owner.Authorize(owndata.State{View: v, Snapshot: snap, Now: max(snap.Time(), s.now())}, method, req)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		if ok {
			return &owner, nil
		}
	}
	return nil, errNotOwnData
}

// limitToOwner applies the agent role's limits to a request that the guard has allowed.
func (s *callStream) limitToOwner(req any) (err error) {
	if !s.call.held.ownOnly || owndata.Unrestricted(s.method) {
		return nil
	}
	tenant := nhi.ID(req.(interface{ GetTenant() []byte }).GetTenant())
	s.ownerRequest = req
	if s.call.owner, err = s.wrapper.authorizeOwner(s.ctx, &s.call, tenant, s.method, req); err != nil {
		s.wrapper.denials.of(s.ctx, s.call.caller, s.method, req, err)
	}
	return err
}

// mayReadPayloads reports whether the caller may read the payloads of everything that its request selects.
func mayReadPayloads(ctx context.Context) bool {
	c, ok := ctx.Value(callKey{}).(*call)
	return ok && c.owner != nil || allows(ctx, roles.EventPayload)
}

// mayReadPayload is mayReadPayloads for one event. A caller may be able to read every leaf through
// one role, such as approver, and its own payloads through the agent role.
func mayReadPayload(ctx context.Context, snap *ledger.Snapshot, t ledger.Tenant, e *ledger.StoredEvent) (bool, error) {
	// An approver verifies the signed request before voting. GetApproval shows the same action.
	request := e.Leaf.Kind == oversightkind.Request && e.Leaf.Outcome.Code.Accepted()
	if mayReadPayloads(ctx) || request && allows(ctx, roles.ApprovalRead) {
		return true, nil
	}
	if !allows(ctx, roles.OwnData) {
		return false, nil
	}
	v, err := snap.View(t)
	if err != nil {
		return false, err
	}
	owner, ok := ctx.Value(callKey{}).(*call).ownerIn(v)
	return ok && owner.OwnsEvent(v, e), nil
}
