package console

import (
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

// costSections are those whose pages show spend, and so must say whose they lack.
var costSections = []string{"overview", "agents", "sessions", "timeline", "spend", "budgets", "models", "teams"}

// noProvider reports whether setup has given the tenant a gateway without providers.
func (c *Console) noProvider(tenant nhi.ID) bool {
	if c.cfg.Gateway == nil {
		return false
	}
	status := c.cfg.Gateway(tenant)
	return status != nil && status.NoProvider
}

// unmeasured names the teams with own logins that concern the person. It is empty if there are none.
func (c *Console) unmeasured(r *request) (who string, err error) {
	if c.noProvider(r.Tenant) {
		return "any team", nil
	}
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		const named = 3
		teams := ownLoginTeams(r, state)
		var names []string
		for _, id := range teams[:min(named, len(teams))] {
			names = append(names, storedAccountName(state, id))
		}
		slices.Sort(names)
		if who = strings.Join(names, ", "); len(teams) > named {
			who += fmt.Sprintf(" and %d more", len(teams)-named)
		}
		return nil
	})
	return who, err
}

// ownTeam returns the team of a person's sign-in rule, and whether it has own logins.
func ownTeam(v ledger.View, human nhi.ID) (_ nhi.ID, ownLogin bool) {
	person := signin.GetPerson(v, human)
	account := person.Account
	if account.IsZero() { // their first creto login creates it
		if rule := signin.Rules(v).Find(person.Rule); rule != nil {
			account = rule.Account
		}
	}
	return oversight.OwnLoginTeam(v, account, meter.Ancestors)
}

// ownLoginTeams returns all such teams to a reader of all spend, and to others their own and those they manage.
func ownLoginTeams(r *request, state *approvalapi.State) (teams []nhi.ID) {
	v := state.View
	if r.Can(roles.MeterRead) {
		teams = oversight.TeamAccounts(v)
	} else {
		own, _ := ownTeam(v, r.Human)
		teams = []nhi.ID{own}
		for _, managed := range r.teams {
			if managed.ID != own {
				teams = append(teams, managed.ID)
			}
		}
	}
	return slices.DeleteFunc(teams, func(id nhi.ID) bool {
		record := oversight.TeamOf(v, id)
		return record == nil || !record.OwnLogin
	})
}
