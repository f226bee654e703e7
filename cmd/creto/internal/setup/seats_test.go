package setup

import (
	"net/http"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

func TestTeamsWithSeatsInTheFile(t *testing.T) {
	const (
		cluster  = "url: https://creto.example.org\nhosts: [10.0.0.1]\nadmins: [ada]\n"
		provider = "prices: https://prices.example.org\nproviders: [{name: p, url: 'https://models.example.org/v1'}]\n"
	)
	for _, c := range []struct {
		providers, team  string
		ownLogin         bool
		budget           string
		problem, warning string
	}{
		{team: "supervision: enforce", ownLogin: true},
		{team: "supervision: record, budget: 5USD/day", ownLogin: true, warning: "spend is not measured"},
		{team: "group: g", ownLogin: true, warning: "without supervision"},
		{team: "budget: lots", problem: "write an amount"},
		{providers: provider, team: "budget: 5USD/day", budget: "5USD/day"},
		{providers: provider, team: "supervision: enforce, own_login: true", ownLogin: true},
		{providers: provider, team: "supervision: enforce, own_login: true, budget: 5USD/day", ownLogin: true, budget: "5USD/day"},
		{providers: provider, team: "supervision: enforce", problem: "or add own_login: true"},
		{providers: provider, team: "own_login: true, member_budget: 5USD/day", problem: "the team has no budget"},
	} {
		f, err := Load(writeTestFile(t.TempDir(), "creto.yaml", cluster+c.providers+"teams: [{name: t, "+c.team+"}]"))
		if (err != nil) != (c.problem != "") || err != nil && !strings.Contains(err.Error(), c.problem) {
			t.Errorf("%s: got %v, want %q", c.team, err, c.problem)
		}
		if err != nil {
			continue
		}
		if got := f.Teams[0]; got.OwnLogin != c.ownLogin || got.Budget != c.budget {
			t.Errorf("%s: got %+v, want own_login %t and the budget %q", c.team, got, c.ownLogin, c.budget)
		}
		if got := strings.Join(f.Warnings, "\n"); (got == "") != (c.warning == "") || !strings.Contains(got, c.warning) {
			t.Errorf("%s: got the warnings %q, want %q", c.team, got, c.warning)
		}
	}
}

// A team always has a budget or own_login, so an interrupted run leaves none without a limit.
func TestTeamMovesToSeatsAndBack(t *testing.T) {
	lane.Integration(t)
	r := newTenantRig(t)
	describe := func(keys string) { r.describe("ada", "{name: eng, group: engineering, supervision: record, "+keys+"}") }
	describe("budget: 50USD/month")
	r.apply("create the tenant")

	describe("own_login: true")
	r.apply("set the supervision of eng: record, approved by group engineering, with its own logins", "remove the budget of eng")
	r.apply()
	r.person("bob", "engineering").login(http.StatusOK)

	describe("budget: 60USD/month")
	r.apply("create quota eng", "set the supervision of eng")
	r.apply()
}
