package console

import (
	"net/http"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
)

// While single sign-on is down, an admin's passkey opens one page, which can only set a kill switch.
// There is no session: the passkey signs each stop.

const (
	emergencyCookie = "creto-emergency"
	emergencyPath   = Prefix + "emergency"
)

var errUseSSO = failure(http.StatusForbidden, "Your account is linked to your organization's identity provider. Sign in with single sign-on. "+
	"If that fails and you must stop agents, ask an operator to run creto kill-switch set with the authority's key.")

// emergencyPages serves that page.
type emergencyPages struct{ *Console }

// providerIsDown reports whether a tenant has chosen to work through an outage, and has one.
func (c emergencyPages) providerIsDown(tenant nhi.ID) bool {
	p := c.cfg.Providers[tenant]
	if p == nil || p.OutageGrace == 0 {
		return false
	}
	health, _ := p.Health()
	return health.Err != nil
}

// emergencyActor returns a person who may use the page now. It has no token, so it can read nothing.
func (c emergencyPages) emergencyActor(state *approvalapi.State, human nhi.ID) (*session, error) {
	who, err := registry.ResolveIdentity(ledger.RegistryView(state.View), human, state.NextIndex())
	if err != nil {
		return nil, err
	}
	s := &session{Tenant: state.Tenant().ID, Human: human, Roles: signin.RolesOf(state.View, who), stopped: stoppedAgents(state, nhi.ID{})}
	if !c.providerIsDown(s.Tenant) || !s.IsAdmin() || !people.Active(state.View, human) || people.RefusedByProvider(state.View, human) {
		return nil, errUseSSO
	}
	s.passkeys = c.usablePasskeys(state, human)
	return s, nil
}

// beginEmergency follows a passkey's assertion.
func (c emergencyPages) beginEmergency(r *request, tenant, human nhi.ID) error {
	c.beginCeremony(r, emergencyCookie, &ceremony{Tenant: tenant, Human: human})
	return r.redirect(emergencyPath)
}

func (c emergencyPages) resumeEmergency(r *request) (actor *session, _ error) {
	state, err := c.resumeCeremony(r, emergencyCookie)
	if err != nil {
		return nil, errSignedOut
	}
	err = c.cfg.Approvals.Current(r.Context(), state.Tenant, func(s *approvalapi.State) (err error) {
		actor, err = c.emergencyActor(s, state.Human)
		return err
	})
	return actor, err
}

func (c emergencyPages) emergencyPage(r *request) error {
	actor, err := c.resumeEmergency(r)
	if err != nil {
		return err
	}
	return c.render(r, "emergency", page{Title: "Stop agents", Data: actor.stopped})
}

func (c emergencyPages) stopInEmergency(r *request) error {
	actor, err := c.resumeEmergency(r)
	if err != nil {
		return err
	}
	if err := r.parseForm(); err != nil {
		return err
	}
	if r.PostForm.Get(passkeyField) == "" {
		return errNotConfirmed
	}
	addenda, reason, err := r.textAddendum()
	if err != nil {
		return err
	}
	body := &kind.StopBody{Reason: reason}
	if !r.PostForm.Has("all") {
		if body.Agent, err = c.findAgentInRoster(r, actor.Tenant); err != nil {
			return err
		}
	}
	signed := *r // only the commit may see the actor, because an error page would offer the navigation
	signed.session = actor
	if _, err := c.commit(&signed, body, addenda...); err != nil {
		return err
	}
	return r.redirect(emergencyPath)
}

// findAgentInRoster resolves the form field "agent" without a token.
func (c emergencyPages) findAgentInRoster(r *request, tenant nhi.ID) (nhi.ID, error) {
	name := strings.TrimSpace(r.PostForm.Get("agent"))
	if id, err := nhi.ParseID(name); err == nil {
		return id, nil
	}
	roster, err := c.cfg.Roster(r.Context(), tenant)
	if err != nil {
		return nhi.ID{}, err
	}
	found := slices.DeleteFunc(slices.Clone(roster.ByName), func(p *names.Profile) bool {
		return p.Name != name || name == "" || p.Ended || p.Type != registry.Agent.String()
	})
	switch len(found) {
	case 0:
		return nhi.ID{}, failure(http.StatusBadRequest, "No agent is named %q. The agent of a person's login is NAME-agent.", name)
	case 1:
		return found[0].ID, nil
	}
	return nhi.ID{}, failure(http.StatusBadRequest, "%d agents are named %q. Enter the agent's ID.", len(found), name)
}
