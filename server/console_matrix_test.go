package server

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"text/tabwriter"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/console"
	"github.com/creto-systems/creto/ledger"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/lane"
)

// secretArgument is in the arguments of a request by ada's agent.
const secretArgument = "confidential-payee"

const matrixLegend = `Each console route, asked about the records of ada, a member of the team engineering.
A cell is the HTTP status, - for a refusal, or key if only a passkey is missing.
Forms are posted empty, so 400 means that the person passed the route's check.
A + marks a page that names ada or her agent, and a * one that has her tool arguments.

`

// newPerson signs in a person who has one role and no agent.
func (s *memberTenant) newPerson(name string, role roles.Role) *person {
	id, _ := s.register(s.reader, registry.Human)
	return s.signIn(name, id, role)
}

// newManager signs in a member who manages a team.
func (s *memberTenant) newManager(name string, team nhi.ID) *person {
	p := s.newPerson(name, roles.Member)
	s.byAuthority(oversightkind.SetManagers, &oversightkind.ManagersBody{Account: team, Managers: []nhi.ID{p.id}})
	return p
}

// requestSecret opens a request of ada's agent that has secretArgument.
func (s *memberTenant) requestSecret(t *testing.T) uint64 {
	return must(s.ada.agent.RequestApproval(t.Context(), creto.Request{
		Operation: "pay", Resource: "account:" + s.ada.agent.account.String(),
		Parameters: map[string]string{"to": secretArgument},
	})).Result.Index
}

// adaPath returns the path of a route for ada's records.
func (s *memberTenant) adaPath(t *testing.T, route string, request uint64) string {
	agent := s.ada.agent
	path := strings.NewReplacer(
		"{$}", "",
		"/agents/{id}", "/agents/"+agent.id.String(),
		"/approvals/{id}", fmt.Sprint("/approvals/", request),
		"/budgets/{id}", "/budgets/"+agent.account.String(),
		"/calls/{id}", fmt.Sprint("/calls/", s.ada.open),
		"/events/{index}", fmt.Sprint("/events/", request),
		"/people/{id}", "/people/"+s.ada.id.String(),
		"/sandboxes/{id}", fmt.Sprint("/sandboxes/", agent.claim),
		"/runs/{id}", fmt.Sprint("/runs/", agent.claim),
		"/teams/{account}", "/teams/"+s.team.String(),
		// The tenant has none of these.
		"/grants/{id}", "/grants/1", "/requests/{id}", "/requests/1", "{server}", "wiki", "{number}", "INV-1", "{hash}", strings.Repeat("0", 64),
	).Replace(route)
	if strings.Contains(path, "{") {
		t.Fatalf("adaPath has no record for the route %s", route)
	}
	return path + map[string]string{
		"/approvals":       "?view=all",
		"/changes":         "?after=0",
		"/models/show":     "?model=small",
		"/suggest":         "?kind=people+agents+teams",
		"/timeline":        "?agent=" + agent.id.String(),
		"/timeline/totals": "?agent=" + agent.id.String(),
	}[route]
}

// TestConsoleMatrix tries every route that needs a session with every role, and with a member and a
// manager of another team. Rewrite its golden file with -update.
func TestConsoleMatrix(t *testing.T) {
	lane.Integration(t)
	s := startMemberTenant(t)
	s.byAuthority(ledger.KindTenantDelegate, &ledger.TenantDelegateBody{Delegated: true})
	request, sales := s.requestSecret(t), newID(t)
	s.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: sales, Type: "team"})

	id, key := s.register(s.reader, registry.Human)
	s.human, s.humanKey = id, key
	otherMember, otherManager := s.signIn("other-member", id, roles.Member), s.newManager("other-manager", sales)
	agent, agentKey := s.register(s.reader, registry.Agent)
	account := newID(t)
	s.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: account, Parent: sales, Type: "agent"})
	s.delegateTo(t, agent, agentKey, account, 1)

	manager := s.newManager("manager", s.team)
	people := []*person{s.ada, manager, otherMember, otherManager}
	for _, role := range roles.All() {
		if role.OfTenant() && role != roles.Member {
			people = append(people, s.newPerson(role.String(), role))
		}
	}

	var out strings.Builder
	table := tabwriter.NewWriter(&out, 0, 0, 1, ' ', 0)
	for _, p := range people {
		fmt.Fprint(table, "\t", p.name)
	}
	origin := "https://" + consoleHost
	for _, route := range must(console.New(console.Config{URL: origin, Secret: s.Servers()[0].logKeys.Secret})).Routes() {
		method, path, _ := strings.Cut(route, " ")
		target := origin + console.TenantPath(s.Tenant, s.adaPath(t, path, request))
		fmt.Fprint(table, "\n", route)
		for _, p := range people {
			resp := must(s.browserOf(t, p).client.Do(must(http.NewRequestWithContext(t.Context(), method, target, nil))))
			name := s.ada.name
			if p == s.ada { // every page names the person who is signed in
				name += "-agent"
			}
			cell := matrixCell(resp, name)
			fmt.Fprint(table, "\t", cell)

			// These hold whatever the golden file says.
			switch outsider := p == otherMember || p == otherManager; {
			case resp.StatusCode >= http.StatusInternalServerError:
				t.Errorf("%s as %s: got status %d", route, p.name, resp.StatusCode)
			case outsider && strings.ContainsAny(cell, "+*"):
				t.Errorf("%s shows ada's records to %s", route, p.name)
			case (p == manager || p.name == roles.Finance.String()) && strings.Contains(cell, "*"):
				t.Errorf("%s shows ada's arguments to %s", route, p.name)
			}
			if path == "/agents/{id}/stop" && resp.StatusCode == http.StatusSeeOther {
				resume := &oversightkind.StopBody{Agent: s.ada.agent.id, Resume: true}
				must(s.authority.Do(t.Context(), oversightkind.Stop, must(oversightkind.EncodeBody(resume))))
			}
		}
	}
	s.noError(table.Flush())

	const golden = "testdata/console.golden"
	got := matrixLegend + regexp.MustCompile(`(?m) +$`).ReplaceAllString(out.String(), "") + "\n"
	if *update {
		s.noError(os.WriteFile(golden, []byte(got), 0o644))
	}
	if diff := cmp.Diff(string(must(os.ReadFile(golden))), got); diff != "" {
		t.Errorf("%s differs (-want +got):\n%s", golden, diff)
	}
}

// matrixCell describes a response, as matrixLegend explains.
func matrixCell(resp *http.Response, name string) string {
	defer resp.Body.Close()
	cell, body := fmt.Sprint(resp.StatusCode), string(must(io.ReadAll(resp.Body)))
	switch {
	case resp.Header.Get("Creto-Add-Passkey") != "":
		cell = "key"
	case resp.StatusCode == http.StatusForbidden:
		cell = "-"
	}
	switch {
	case strings.Contains(body, secretArgument):
		return cell + "*"
	case strings.Contains(body, name):
		return cell + "+"
	}
	return cell
}
