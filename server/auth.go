package server

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/metadata"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// moreFor is more for one caller. A proposer can ask for the addenda of one event, and GetEvent decides by its kind.
func (g *guard) moreFor(h held, on roles.Resource, req any) []roles.Action {
	if _, one := req.(*cretov1.GetEventRequest); one && h.allow(g.engine, roles.ConfigRead, on) {
		return nil
	}
	return more(req)
}

// maxToken bounds a bearer token, in bytes.
const maxToken = authn.MaxTokenSize

// caller is who makes a call, as far as the connection and its metadata tell.
type caller struct {
	principal spiffe.Principal // zero without SVID
	local     bool             // on the admin socket, which only its owner can open
	token     []byte           // bearer token; nil without
	inference bool             // the node's own inference gateway
}

func (c caller) system(role spiffe.Role) bool {
	return c.principal.System && c.principal.Role == role
}

// anonymous: with nothing that could be held against the log.
func (c caller) anonymous() bool {
	return !c.local && c.token == nil && c.principal == spiffe.Principal{}
}

type callKey struct{}

// call is what a handler can ask about the call that it serves. The request is read in the handler's goroutine, so what is found
// out about it then can be written here.
type call struct {
	caller caller
	engine *roles.Engine
	held   held           // on what the last request is about
	on     roles.Resource // what that is
	stream *callStream

	newCustomer *subaccount.Planned // set if a quota or budget read wants the defaults of a customer without an account
}

// callerOf returns who makes the call; the interceptors have put it there.
func callerOf(ctx context.Context) caller {
	if c, ok := ctx.Value(callKey{}).(*call); ok {
		return c.caller
	}
	return caller{}
}

// allows says whether the caller may do more with what its request is about than the method asks for.
func allows(ctx context.Context, action roles.Action) bool {
	c, ok := ctx.Value(callKey{}).(*call)
	return ok && c.held.allow(c.engine, action, c.on)
}

// held are the roles that a caller holds on something, apart for each thing that it shows: one of them must permit what it asks
// for. An operator to whom a tenant has given a read token uses the token.
type held struct {
	own, token roles.Set
	ownOnly    bool // only the agent or member role permits the request; see callStream.limitToOwner
}

func (h held) allow(e *roles.Engine, action roles.Action, on roles.Resource) bool {
	return e.Allows(h.own, action, on) || h.token != 0 && e.Allows(h.token, action, on)
}

// guard authorises calls on one gRPC server.
type guard struct {
	local  bool // the admin socket
	source *spiffe.Source
	engine *roles.Engine
	// applied is how far this node is: a stream's caller is looked at again when it has changed.
	applied func() uint64
	// token returns the roles that a token gives in a tenant's log now.
	token func(tenant nhi.ID, token []byte) roles.Set
	// current returns when this node's state reflects every write acknowledged before the call: a token that this node does
	// not know may be one that it has not heard of yet, because it has just started or follows a little behind.
	current func(ctx context.Context) error
	// serving says whether this node has caught up with what was committed before it started: until then it does not know
	// whose certificates belong to members.
	serving func() bool
	// voter says whether a node is registered with the role of a voter and not removed, sandbox the same for sandbox nodes.
	voter, sandbox func(id nhi.ID) bool
	// removed says whether a node's identity is revoked.
	removed func(id nhi.ID) bool
	// admin returns the roles of a registered and active admin, member the same of a tenant's identity whose type fits its SVID.
	admin  func(id nhi.ID) roles.Set
	member func(p spiffe.Principal) roles.Set
	// revokedMonitors are the monitoring certificates that have no role.
	revokedMonitors []nhi.ID
	// serves says whether a sandbox node has registered in a tenant.
	serves func(tenant, id nhi.ID) bool
	// runsSetup says whether a token can run setup. It can be nil.
	runsSetup func(token []byte) bool
	// exists says whether there is a tenant.
	exists func(tenant nhi.ID) bool
	// learn hears the gRPC address that a voter tells about itself; nil = nobody listens.
	learn func(id nhi.ID, address string)
}

// caller says who makes a call, as its connection and metadata tell. An SVID that holds no longer is no SVID, and ends the
// connection.
func (g *guard) caller(ctx context.Context) (caller, error) {
	c := caller{local: g.local}
	if conn := connOf(ctx); conn != nil {
		if own, ok := conn.admitted.Conn.(*inferenceConn); ok {
			return caller{principal: own.principal, inference: true}, nil
		}
		var err error
		if c.principal, err = conn.state.principal(g.source, conn.State); err != nil {
			return caller{}, err
		}
	}
	if md, ok := metadata.FromIncomingContext(ctx); ok {
		if v := md.Get("authorization"); len(v) == 1 {
			if scheme, token, _ := strings.Cut(v[0], " "); strings.EqualFold(scheme, "Bearer") && token != "" && len(token) <= maxToken {
				c.token = []byte(token)
			}
		}
	}
	return c, nil
}

// inCluster are the roles that a caller holds in the cluster, as far as this node has applied.
func (g *guard) inCluster(c caller) roles.Set {
	p := c.principal
	switch {
	case c.local:
		return localRoles
	case c.system(spiffe.RoleAdmin):
		return g.admin(p.ID)
	case c.system(spiffe.RoleMonitor) && !slices.Contains(g.revokedMonitors, p.ID):
		return roles.SetOf(roles.Monitor)
	case c.system(spiffe.RoleNode) && g.voter(p.ID):
		return roles.SetOf(roles.Node)
	case c.system(spiffe.RoleSandbox) && g.sandbox(p.ID):
		return roles.SetOf(roles.Sandbox)
	}
	return 0
}

// localRoles are those of whoever can open the admin socket.
var localRoles = roles.SetOf(roles.Operator, roles.Security)

// atTenants are the roles of the cluster that mean something in tenants: a cluster's auditor is none of a tenant.
var atTenants = roles.SetOf(roles.Operator, roles.Security, roles.Node)

// inTenant are the roles that a caller holds in a tenant, as far as this node has applied.
func (g *guard) inTenant(c caller, tenant nhi.ID) (h held) {
	p := c.principal
	h.own = g.inCluster(c)
	if h.own.Has(roles.Sandbox) && !g.serves(tenant, p.ID) {
		h.own = 0
	}
	h.own &= atTenants | roles.SetOf(roles.Sandbox)
	if !p.System && p.Tenant == tenant {
		h.own = g.member(p)
	}
	if c.token != nil {
		h.token = g.token(tenant, c.token)
	}
	return h
}

// permits decides about one thing. Who may not gets a second look, since what this node does not know may be what it has not
// heard of yet. The work is the same for a tenant that does not exist as for one that the caller has nothing to do with.
func (g *guard) permits(ctx context.Context, action roles.Action, on roles.Resource, look func() held) (h held, ok bool, err error) {
	if h = look(); h.ownOnly || h.allow(g.engine, action, on) {
		return h, true, nil
	}
	if err := g.current(ctx); err != nil {
		return held{}, false, err
	}
	h = look()
	return h, h.ownOnly || h.allow(g.engine, action, on), nil
}

// allow decides what can be decided without the request, which is not read if it refuses.
func (g *guard) allow(ctx context.Context, c caller, method string) error {
	r, known := methods[method]
	if !known {
		return refuse(KindDenied, "%s is denied to all callers", method)
	}
	open := func(on roles.Resource) bool { return g.engine.Allows(0, r.action, on) }
	if r.on != onCluster {
		if c.anonymous() && !open(roles.System) && !open(roles.Tenant) && (r.on != onLog || !open(roles.Spine)) {
			return notFound()
		}
		return nil
	}
	if open(roles.Cluster) {
		return nil
	}
	look := func() held { return held{own: g.overCluster(c)} }
	h := look()
	ok := h.allow(g.engine, r.action, roles.Cluster)
	// Peer calls are left out: the barrier itself makes one.
	unknownMember := c.principal.System && h.own == 0 && r.action != roles.NodePeer
	if !ok && (c.system(spiffe.RoleAdmin) || unknownMember) {
		var err error
		if h, ok, err = g.permits(ctx, r.action, roles.Cluster, look); err != nil {
			return err
		}
	}
	switch {
	case ok:
		if r.action == roles.NodePeer {
			g.hear(ctx, c.principal.ID)
		}
		return nil
	case r.action == roles.NodePeer && c.system(spiffe.RoleNode):
		// Its SVID is the cluster's. Either it was removed, or this node has just started and does not know it yet.
		return refuse(KindUnavailable, "this node does not know a voter with that ID yet")
	case method == cretov1.ClusterService_Status_FullMethodName && c.system(spiffe.RoleNode) && g.removed(c.principal.ID):
		return errRemoved // see watchRemoval
	case c.principal.System && h.own == 0 && !g.serving():
		return edge.Unavailable(fmt.Sprintf("this node does not know yet whether %s is a member", c.principal), nil)
	}
	return g.denied(method, r.action, h)
}

// denied names what the caller holds, which it may know, and not who holds more.
func (g *guard) denied(method string, action roles.Action, h held) error {
	return &Error{
		Kind: KindDenied, Message: fmt.Sprintf("permission denied for %s: requires %s; the caller's roles are %s", method, action, h.own|h.token),
		Hint: "creto role show lists which roles permit it",
	}
}

// allowRequest decides about the tenant that the request names, and returns the roles that the caller holds there.
func (g *guard) allowRequest(ctx context.Context, c caller, method string, req any) (h held, on roles.Resource, err error) {
	r := methods[method]
	if r.on == onCluster {
		return held{}, roles.Cluster, nil
	}
	t, ok := req.(interface{ GetTenant() []byte })
	if !ok {
		return held{}, 0, notFound()
	}
	raw := t.GetTenant()
	var look func() held
	switch {
	case len(raw) == 0 && r.on == onLog:
		on, look = roles.Spine, func() held { return held{} }
	case len(raw) == 0:
		return held{}, 0, refuse(KindInvalid, "the request names no tenant; set tenant or tenant_text, or send the token of an agent, a service or a login")
	case len(raw) != len(nhi.ID{}):
		return held{}, 0, refuse(KindInvalid, "tenant has %d bytes, want 16", len(raw))
	case nhi.ID(raw).IsZero():
		// But for its keys, the system log is for the cluster's own.
		on, look = roles.System, func() held { return held{own: g.overCluster(c) &^ roles.SetOf(roles.Sandbox)} }
	default:
		on, look = roles.Tenant, func() held {
			h := g.inTenant(c, nhi.ID(raw))
			h.ownOnly = g.ownDataOnly(h, roles.Tenant, method, req)
			return h
		}
	}
	if g.engine.Allows(0, r.action, on) {
		return held{}, on, nil
	}
	h, ok, err = g.permits(ctx, r.action, on, look)
	switch {
	case err != nil:
		return held{}, on, err
	case h.ownOnly:
		return h, on, nil
	case !ok && h.allow(g.engine, roles.OwnData, on),
		!ok && h.allow(g.engine, roles.IdentityRead, on) && (on != roles.Tenant || g.exists(nhi.ID(raw))):
		return held{}, on, g.denied(method, r.action, h)
	case !ok:
		return held{}, on, notFound() // also to who could only hand something in there
	}
	for _, a := range g.moreFor(h, on, req) {
		if !h.allow(g.engine, a, on) {
			return held{}, on, g.denied(method, a, h)
		}
	}
	return h, on, nil
}

// hear passes on where the calling node says it is reached.
func (g *guard) hear(ctx context.Context, id nhi.ID) {
	if g.learn == nil {
		return
	}
	if md, ok := metadata.FromIncomingContext(ctx); ok {
		if v := md.Get(addressHeader); len(v) == 1 {
			g.learn(id, v[0])
		}
	}
}
