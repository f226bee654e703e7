package console

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/owned"
)

// sessionCookie holds a token from authn.NewSessionToken.
const sessionCookie = "creto-session"

// session is the signed-in person, as of the start of a request.
type session struct {
	Tenant nhi.ID
	Human  nhi.ID
	Name   string // the ID if the name was erased
	Roles  roles.Set
	Now    int64  // the cluster's time in ns
	Zone   string // of the tenant's budget periods

	digest   nhi.Digest // of the token
	passkeys [][]byte   // IDs of the credentials that work on this console's host
	stopped  string     // whom a kill switch stops, or ""
	restored bool       // a restore waits for this person's review
	teams    []namedID  // that the person manages, by name
	engine   *roles.Engine
	own      func() *owned.Set // the agents and accounts that a member sees, for links; set by render
}

// Path returns the path of one of the tenant's pages, such as "/approvals".
func (s *session) Path(page string) string { return TenantPath(s.Tenant, page) }

// AwaitsReview reports whether a restore waits for the person's review.
func (s *session) AwaitsReview() bool { return s.restored }

// NowMillis returns the cluster's time for console.js, which shows relative times by it.
func (s *session) NowMillis() int64 { return s.Now / 1e6 }

// Can reports whether the person's roles permit an action in the tenant. As in the API, the roles of
// programs give a session no rights.
func (s *session) Can(action roles.Action) bool {
	return s.engine.Allows(s.Roles&^roles.SetOf(roles.Agent, roles.Inference), action, roles.Tenant)
}

// IsAdmin reports whether the person has the tenant-admin or the security role.
func (s *session) IsAdmin() bool {
	return s.Roles.Has(roles.TenantAdmin) || s.Roles.Has(roles.Security)
}

// HasPasskey reports whether the person can use a passkey on this console.
func (s *session) HasPasskey() bool { return len(s.passkeys) > 0 }

// authenticate sets r.session from the cookie. It returns errSignedOut only if there is certainly
// no session, so an outage signs nobody out.
func (c *Console) authenticate(r *request) error {
	token := c.cookie(r, sessionCookie)
	tenant, digest, ok := authn.ParseSessionToken(token)
	if !ok {
		return errSignedOut
	}
	s := &session{Tenant: tenant, digest: digest, engine: c.roles}
	err := c.cfg.Approvals.Current(r.Context(), tenant, func(state *approvalapi.State) error {
		s.Now, s.Zone = state.Info.GetTimeNs(), state.Tenant().Zone
		row, ok := people.GetSession(state.View, digest, s.Now)
		if !ok {
			return errSignedOut
		}
		who, err := registry.ResolveIdentity(ledger.RegistryView(state.View), row.Human, state.NextIndex())
		if err != nil {
			return err
		}
		s.Human, s.Name, s.Roles = who.ID, identityName(state, who.ID), signin.RolesOf(state.View, who)
		s.passkeys = c.usablePasskeys(state, who.ID)
		if s.Roles != 0 { // a person whom no sign-in rule matches any more has no role
			s.teams = managedTeams(state, who.ID)
		}
		if s.CanOpen(roles.ApprovalRead) || s.IsAdmin() {
			s.stopped = stoppedAgents(state, s.controlsOf())
		}
		s.restored = reviewRestore.allows(s) && ledger.AwaitsReview(state.View)
		return nil
	})
	if status.Code(err) == codes.NotFound { // no such tenant
		return errSignedOut
	}
	if err != nil {
		return err
	}
	r.session = s
	r.Request = r.WithContext(metadata.AppendToOutgoingContext(r.Context(), "authorization", "Bearer "+token))
	return nil
}

func (c *Console) usablePasskeys(state *approvalapi.State, human nhi.ID) (ids [][]byte) {
	for _, p := range people.Get(state.View, human).Passkeys {
		if c.usable(p.Credential.Origin) {
			ids = append(ids, p.Credential.ID)
		}
	}
	return ids
}

func identityName(state *approvalapi.State, id nhi.ID) string {
	return cmp.Or(state.Personal(id).Name, id.String())
}

// stoppedAgents summarizes the kill switches that stop a member's agents, or all if member is zero.
func stoppedAgents(state *approvalapi.State, member nhi.ID) string {
	const named = 3
	var names []string
	for _, stop := range state.Stops(member, named+1) {
		if stop.Agent.IsZero() {
			return "all agents"
		}
		names = append(names, identityName(state, stop.Agent))
	}
	slices.Sort(names)
	if len(names) > named {
		return strings.Join(names[:named], ", ") + " and more"
	}
	return strings.Join(names, ", ")
}
