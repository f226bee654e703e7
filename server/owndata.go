package server

import (
	"context"
	"slices"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/upstream"
	"github.com/creto-systems/creto/ledger"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/internal/owndata"
)

var (
	errNotOwnData = &Error{
		Kind: KindDenied, Message: "the agent role can read only its own data",
		Hint: "check the ID and that your delegation is valid, or ask a tenant admin for another role (creto role set)",
	}
	errNotMemberData = &Error{
		Kind: KindDenied, Message: "the member role can read only its own agents and the requests that ask it",
		Hint: "check the ID, or ask a tenant admin for another role (creto role set)",
	}
	errRequestLost = &Error{
		Kind: KindNotFound, Message: "the agent has no approval request with this number",
		Hint: "check the number; if a restore of the cluster lost the request, check whether the action ran, then request it again",
	}
	errAccessChanged = &Error{Kind: KindUnavailable, Message: "the caller's roles changed", Hint: "open the stream again"}
)

// ownDataOnly reports whether only the agent or member role permits a request, so that the request
// must be limited to the caller's own data.
func (g *guard) ownDataOnly(h held, on roles.Resource, method string, req any) bool {
	hasOwnData := (h.own|h.token)&owndata.RolesFor(method) != 0 && h.allow(g.engine, roles.OwnData, on)
	if !hasOwnData && !g.needsUnit(h, on, method) {
		return false
	}
	for _, action := range append(g.moreFor(h, on, req), methods[method].action) {
		if !h.allow(g.engine, action, on) {
			return true
		}
	}
	return false
}

// needsUnit reports whether the caller reads a meter and may record usage. It cannot write an amount
// without the meter's unit, so it gets what an agent does.
func (g *guard) needsUnit(h held, on roles.Resource, method string) bool {
	return method == cretov1.CatalogService_GetMeter_FullMethodName && h.allow(g.engine, roles.UsageRecord, on)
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
	owner := owndata.Owner{ID: token.Agent, Link: token.Link, Account: token.Account, Subaccounts: token.HasSubaccounts()}
	owner.Upstreams = token.Link.IsZero() && slices.Contains(token.Actions, upstream.KindRecord)
	if token.Link.IsZero() && slices.Contains(token.Actions, "sandbox.*") {
		who, err := registry.ResolveIdentity(ledger.RegistryView(v), token.Agent, v.NextIndex())
		owner.SandboxAdmin = err == nil && who.Type != registry.Agent && ledger.RolesOf(v, who).Has(roles.TenantAdmin)
	}
	return owner, true
}

// memberIn returns the person whose data the caller's member role covers. Only their own SVID or
// console session has the role, never the token of an agent.
func (c *call) memberIn(s owndata.State) (nhi.ID, bool) {
	if c.held.own.Has(roles.Member) {
		return c.caller.principal.ID, true
	}
	_, digest, ok := authn.ParseSessionToken(string(c.caller.token))
	if !ok || !c.held.token.Has(roles.Member) {
		return nhi.ID{}, false
	}
	session, ok := people.GetSession(s.View, digest, s.Now)
	if !ok {
		return nhi.ID{}, false
	}
	return session.Human, true
}

// viewersIn returns a viewer for each of the member and agent roles that the caller has.
func (c *call) viewersIn(s owndata.State) (viewers []owndata.Viewer) {
	if id, ok := c.memberIn(s); ok {
		viewers = append(viewers, &owndata.Member{ID: id, ReadsLeaves: c.held.allow(c.engine, roles.EventRead, c.on)})
	}
	if owner, ok := c.ownerIn(s.View); ok {
		viewers = append(viewers, owner)
	}
	return viewers
}

// viewerOf returns the viewer to whose data a request is limited, or nil.
func viewerOf(ctx context.Context) owndata.Viewer {
	if c, ok := ctx.Value(callKey{}).(*call); ok && c.stream != nil {
		return c.stream.viewer
	}
	return nil
}

// limitedMember returns the person to whom the member role has limited a request, or zero.
func limitedMember(ctx context.Context) nhi.ID {
	if m, ok := viewerOf(ctx).(*owndata.Member); ok {
		return m.ID
	}
	return nhi.ID{}
}

// authorizeOwner checks and narrows a request that only the agent or member role permits. It catches
// up with the leader before it denies one, because the record may be newer than this node's state.
func (s *Server) authorizeOwner(ctx context.Context, c *call, tenant nhi.ID, method string, req any) (owndata.Viewer, error) {
	levels := []cretov1.Consistency{cretov1.Consistency_CONSISTENCY_STALE, cretov1.Consistency_CONSISTENCY_LINEARIZABLE}
	denied := errNotOwnData
	if (c.held.own | c.held.token).Has(roles.Member) {
		// Old state would not deny a member's list, but would leave their newest agents out of it.
		levels, denied = levels[1:], errNotMemberData
	}
	for _, consistency := range levels {
		var allowed owndata.Viewer
		err := s.tenantRead(ctx, tenant[:], consistency, func(snap *ledger.Snapshot, t ledger.Tenant, _ *cretov1.ReadInfo) error {
			v, err := snap.View(t)
			if err != nil {
				return err
			}
			state := owndata.State{View: c.newCustomer.Preview(v), Snapshot: snap, Now: max(snap.Time(), s.now())}
			for _, viewer := range c.viewersIn(state) {
				if ok, err := viewer.Authorize(state, method, req); ok || err != nil {
					allowed = viewer
					return err
				}
				if owner, ok := viewer.(owndata.Owner); ok && owner.MayHaveLostRequest(state, method) {
					denied = errRequestLost
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
		if allowed != nil {
			return allowed, nil
		}
	}
	return nil, denied
}

// limitToOwner applies the limits of the agent or member role to a request that the guard has allowed.
func (s *callStream) limitToOwner(req any) (err error) {
	if !s.call.held.ownOnly || owndata.Unrestricted(s.method) {
		return nil
	}
	tenant := nhi.ID(req.(interface{ GetTenant() []byte }).GetTenant())
	s.ownerRequest = req
	if (s.call.held.own|s.call.held.token)&owndata.RolesFor(s.method) == 0 { // see needsUnit
		s.viewer = owndata.Owner{}
		return nil
	}
	if s.viewer, err = s.wrapper.authorizeOwner(s.ctx, &s.call, tenant, s.method, req); err != nil {
		s.wrapper.denials.of(s.ctx, s.call.caller, s.method, req, err)
	}
	return err
}

// mayReadPayloads reports whether the caller may read the payloads of everything that its request selects.
func mayReadPayloads(ctx context.Context) bool {
	return viewerOf(ctx) != nil || allows(ctx, roles.EventPayload)
}

// mayReadPayload is mayReadPayloads for one event. A caller may be able to read every leaf through
// one role, such as approver, and its own payloads through the agent or member role.
func mayReadPayload(ctx context.Context, snap *ledger.Snapshot, t ledger.Tenant, e *ledger.StoredEvent) (bool, error) {
	// An approver verifies the signed request before voting. GetApproval shows the same action.
	request := e.Leaf.Kind == oversightkind.Request && e.Leaf.Outcome.Code.Accepted()
	// A proposer compares its files with these events, which no other method shows whole.
	configuration := e.Leaf.Kind == meterkind.CustomerSet || e.Leaf.Kind == oversightkind.Publish
	if mayReadPayloads(ctx) || request && allows(ctx, roles.ApprovalRead) || configuration && allows(ctx, roles.ConfigRead) {
		return true, nil
	}
	if !allows(ctx, roles.OwnData) {
		return false, nil
	}
	v, err := snap.View(t)
	if err != nil {
		return false, err
	}
	state := owndata.State{View: v, Snapshot: snap, Now: snap.Time()}
	for _, viewer := range ctx.Value(callKey{}).(*call).viewersIn(state) {
		if ok, err := viewer.ReadsEvent(state, e); ok || err != nil {
			return ok, err
		}
	}
	return false, nil
}
