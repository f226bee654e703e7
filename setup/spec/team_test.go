package spec

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/creto-systems/creto/access/signinrule"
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

func TestTeamNamesOfANewCluster(t *testing.T) {
	for names, want := range map[string]string{
		"payments, sales":             "",
		"'Data Science'":              "",
		"search, search/indexing":     "",
		"payments, Payments":          `teams[1].name is "Payments": the name "Payments" can be mistaken for that of team "payments"`,
		"payments, \"p\u0430yments\"": "can be mistaken",
		"search/indexing":             "list that team before it",
		".hidden":                     "write a name such as",
	} {
		var teams []string
		for name := range strings.SplitSeq(names, ", ") {
			teams = append(teams, "{name: "+name+", supervision: record}")
		}
		text := "url: https://creto.example.org\nhosts: [10.0.0.1]\nadmins: [ada]\nteams: [" + strings.Join(teams, ", ") + "]"
		_, err := Check(t.Context(), orPanic(Load(writeTestFile(t.TempDir(), "creto.yaml", text))), nil, false)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", names, err, want)
		}
	}
}

// Released versions read this text from creto.state.
func TestSignInRulesKeepTheirFormat(t *testing.T) {
	f := orPanic(Load(writeTestFile(t.TempDir(), "creto.yaml", `url: https://c.test
hosts: [10.0.0.1]
admins: [ada]
sign_in: {issuer: "https://id.test", client_id: c}
prices: https://prices.test
providers: [{name: p, url: "https://models.test/v1"}]
mcp_servers: [{name: m, url: "https://mcp.test"}]
teams: [{name: a, group: g, budget: 9USD/day, member_budget: 1USD/day, supervision: record}, {name: b, group: h, own_login: true}]`)))
	scope := orPanic(json.Marshal(signinrule.MCPScope()))
	want := fmt.Sprintf(`{"inference_url":"https://c.test/inference/v1","rules":[`+
		`{"group":"g","account":"a","budgets":["1USD/day"],"scope":%[1]s,"supervised":true,"alerts":true},`+
		`{"group":"h","account":"b","scope":%[1]s,"alerts":true,"no_budget":true}]}`, scope)
	if got := string(orPanic(json.Marshal(f.SignInRules()))); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
