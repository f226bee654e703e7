package console

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/owned"
)

// OwnOnly reports whether the person can do an action only as a member, and so only with their own data.
func (s *session) OwnOnly(action roles.Action) bool {
	switch action {
	case roles.ApprovalRead, roles.MeterRead, roles.MeterSplit, roles.EventRead, roles.LedgerProof, roles.IdentityRead, roles.SandboxRead:
		return s.Roles.Has(roles.Member) && !s.Can(action)
	}
	return false
}

// CanOpen reports whether the person can do an action with at least their own data.
func (s *session) CanOpen(action roles.Action) bool { return s.Can(action) || s.OwnOnly(action) }

// managedTeams returns the teams that a person manages, by name.
func managedTeams(state *approvalapi.State, person nhi.ID) (teams []namedID) {
	for _, id := range owned.ManagedTeams(state.View, person) {
		teams = append(teams, namedID{id, storedAccountName(state, id)})
	}
	slices.SortFunc(teams, func(a, b namedID) int { return cmp.Compare(a.Name, b.Name) })
	return teams
}

// IsManager reports whether the person manages a team.
func (s *session) IsManager() bool { return len(s.teams) > 0 }

// TeamsFor returns the teams that an action covers besides the person's own data. It returns none if
// their roles permit the action in the whole tenant.
func (s *session) TeamsFor(action roles.Action) []namedID {
	if !s.OwnOnly(action) {
		return nil
	}
	return s.teams
}

// Proves reports whether the person can download the proof of an event under a delegation. A manager
// cannot for their teams' events, because a proof has the event's body.
func (s *session) Proves(link nhi.LinkID) bool {
	if len(s.TeamsFor(roles.LedgerProof)) == 0 || link.IsZero() {
		return s.CanOpen(roles.LedgerProof)
	}
	own := s.own()
	return own != nil && own.Links[link]
}

// requestsOf returns the person if they see only the requests that involve them, or else zero.
func (s *session) requestsOf() nhi.ID {
	if s.Can(roles.ApprovalRead) {
		return nhi.ID{}
	}
	return s.Human
}

// controlsOf is requestsOf for kill switches, which admins see too.
func (s *session) controlsOf() nhi.ID {
	if s.IsAdmin() {
		return nhi.ID{}
	}
	return s.requestsOf()
}

// reads reports whether the person can open a request.
func (s *session) reads(a *oversight.Approval) bool {
	return s.Can(roles.ApprovalRead) || s.OwnOnly(roles.ApprovalRead) && a.Involves(s.Human)
}

// checkRequests returns an error unless the person can see all the requests. The error is the same
// for a request that does not exist.
func (c *Console) checkRequests(r *request, ids ...uint64) error {
	if r.Can(roles.ApprovalRead) {
		return nil
	}
	hidden := errNotFound
	if r.Can(roles.EventRead) || r.IsManager() { // their timelines list other people's requests
		hidden = failure(http.StatusForbidden,
			"Your roles (%s) permit reading only the requests that ask you or come from your agents.", r.Roles)
	}
	return c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		for _, id := range ids {
			if a, ok := oversight.GetApproval(state.View, id); !ok || !a.Involves(r.Human) {
				return hidden
			}
		}
		return nil
	})
}

// withRequest checks that the person can see the request in the path.
func (c *Console) withRequest(h handler) handler {
	return func(r *request) error {
		id, err := r.pathID()
		if err != nil {
			return err
		}
		if err := c.checkRequests(r, id); err != nil {
			return err
		}
		return h(r)
	}
}

// loader is owned.Load, or owned.LoadVisible to include the teams that a person manages.
type loader func(v ledger.View, person nhi.ID, now int64) *owned.Set

// loadOwned returns the person's delegations, agents and accounts.
func (c *Console) loadOwned(r *request, load loader) (set *owned.Set, err error) {
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		set = load(state.View, r.Human, r.Now)
		return nil
	})
	return set, err
}
