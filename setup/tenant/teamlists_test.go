package tenant

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/gateway/claudemodel"
	"github.com/creto-systems/creto/setup/spec"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
)

// edit replaces a text in the description.
func (r *tenantRig) edit(from, to string) {
	r.Helper()
	text := string(orPanic(os.ReadFile(r.cfg.File.Path)))
	if !strings.Contains(text, from) {
		r.Fatalf("the description lacks %q:\n%s", from, text)
	}
	r.cfg.File = orPanic(spec.Load(writeTestFile(r.dir, filepath.Base(r.cfg.File.Path), strings.Replace(text, from, to, 1))))
}

// callServer checks the answer to a call of an MCP server.
func (r *tenantRig) callServer(token, server, want string) {
	r.Helper()
	_, body := r.post("/v1/tenants/-/approvals", token, fmt.Sprintf(
		`{"idempotency_key": "%d", "action": {"operation": "mcp.%s.list", "erasable": true, "parameters": "{}"}}`, time.Now().UnixNano(), server))
	if !regexp.MustCompile(want).MatchString(body) {
		r.Fatalf("%s: got %s, want %s", server, body, want)
	}
}

// wantListed checks whether the gateway lists and describes a model.
func (r *tenantRig) wantListed(token, model string, want bool) {
	r.Helper()
	_, list := r.send(http.MethodGet, "/inference/v1/models", token, "")
	status, _ := r.send(http.MethodGet, "/inference/v1/models/"+model, token, "")
	if strings.Contains(list, `"`+model+`"`) != want || (status == http.StatusOK) != want {
		r.Errorf("%s: got status %d and the list %s, want it listed: %t", model, status, list, want)
	}
}

func TestTeamListsItsModelsAndServers(t *testing.T) {
	lane.Integration(t)
	r := newTenantRig(t)
	const allowed = `"allowed": ?true`
	ada, cora, cal, sam := r.person("ada", "s"), r.person("cora", "c"), r.person("cal", "c"), r.person("sam", "s")
	r.describe("ada", "{name: contractors, group: c, budget: 5USD/day, supervision: record}, {name: sales, group: s, budget: 5USD/day, supervision: record}")
	r.edit("teams:", "mcp_servers: [{name: wiki, url: 'https://wiki.invalid'}, {name: payments, url: 'https://pay.invalid'}]\nteams:")
	r.edit("group: c,", "group: c, models: ["+provider.Small+"], mcp_servers: [wiki],")
	r.apply("create the tenant")
	r.wantPrinted("can use the MCP server payments, because they do not list their mcp_servers: sales.")
	ada.accept()
	cal.signIn()
	limited, free := cora.login(200).Token, sam.login(200).Token
	r.callModel(limited, provider.Small, 200)
	r.callModel(limited, provider.Large, 403)
	r.callModel(free, provider.Large, 200)
	r.wantListed(limited, provider.Small, true)
	r.wantListed(limited, provider.Large, false)
	r.wantListed(free, provider.Large, true)
	r.callServer(limited, "wiki", allowed)
	r.callServer(limited, "payments", "may use only these MCP servers: wiki")
	r.callServer(free, "payments", allowed)

	t.Log("A server's calls need a second person, also in a team that does not enforce.")
	r.edit("wiki.invalid'", "wiki.invalid', approval: second_person")
	r.apply("publish the policy", "serve the MCP server wiki at https://wiki.invalid, with a second person")
	r.callServer(limited, "wiki", `"outcome": ?"pending"`)
	r.callServer(free, "payments", allowed)
	r.callModel(limited, provider.Large, 403)
	r.apply()

	t.Log("A list from the console stays, until the file changes it too.")
	page := "~/teams/" + spec.TeamAccount(r.cfg.Recovery.Tenant, "contractors").String()
	ada.see(200, page, nil, `name="mcp_servers" value="wiki"`)
	version := ada.see(200, page, nil, `name="version" value="(\w+)"`)
	ada.confirm(page, formOf("group=c&budget=5USD/day&models=none&version="+version))
	r.callModel(limited, provider.Small, 403)
	ada.see(200, "~/models/show?model="+provider.Small, nil, `contractors</bdi></a> <span class="badge danger">not in`)
	r.apply()
	r.wantPrinted("kept: models of contractors")
	r.edit("models: [", "models: ["+provider.Large+", ")
	r.wantRefusal("both this file and the console or CLI changed the models of contractors")

	t.Log("The plan says that a team loses its limit.")
	r.edit(provider.Large+", ", "")
	r.edit("group: s,", "group: s, models: [fake-*, fakke],")
	r.apply("publish the policy")
	r.wantPrinted("no model in the price list matches fakke")
	r.edit(" mcp_servers: [wiki],", "")
	r.apply("publish the policy: set the MCP servers of contractors to all (was wiki)")
	r.callServer(limited, "payments", allowed)
}

func TestRenamedTeamKeepsItsAccount(t *testing.T) {
	lane.Integration(t)
	r := newTenantRig(t)
	r.describe("ada", "{name: eng, group: e, budget: 5USD/day, models: [gpt-5], workloads: [{name: ci, owner: ada, claims: {repository_id: 17, event_name: push}}]}, "+
		"{name: eng/search, group: s, budget: 2USD/day}")
	r.apply("create the tenant")
	r.apply("set the starter", "create the workload ci")
	accounts := func(names ...string) string {
		teams := orPanic(r.reader().readTeamAccounts(t.Context()))
		for i, name := range names {
			names[i] = teams.of(name).String()
		}
		return strings.Join(names, " ")
	}
	before := accounts("eng", "eng/search")

	r.edit("name: eng,", "name: product, renamed_from: enj,")
	r.edit("eng/search", "product/search")
	r.wantRefusal(`no team from this file is named "enj"`)
	r.edit("enj", "eng")
	r.apply("rename the team eng to product")
	r.apply()
	if got := accounts("product", "product/search"); got != before || strings.Contains(r.printed, "kept:") {
		t.Errorf("got the accounts %s and %q, want %s and no change from outside", got, r.printed, before)
	}

	t.Log("The key can go, and the old name gets a new account.")
	r.edit(" renamed_from: eng,", "")
	r.apply()
	r.edit("2USD/day}", "2USD/day}, {name: eng, group: n, budget: 1USD/day}")
	r.apply("create account eng", "create quota eng", "set the supervision of eng", "create sign-in rule n")
	r.apply()
	if got := accounts("eng"); strings.Contains(before, got) {
		t.Errorf("the new team has the account %s of the renamed one", got)
	}
	r.edit("name: eng,", "name: eng, renamed_from: product,")
	r.wantRefusal("both exist")
}

func TestAwaitedNameProvesNothing(t *testing.T) {
	lane.Integration(t)
	r := newTenantRig(t)
	r.describe("ada", "{name: eng, group: e, budget: 5USD/day, supervision: enforce, approvers: {people: [ada, ciso]}}")
	r.apply("create the tenant")
	r.person("ada", "e").accept()
	r.apply("set the supervision of eng: enforce, approved by ada") // an invitation names her
	r.wantPrinted(`no person is named "ciso"`)
	r.person("ciso", "e").signIn()
	for range 2 {
		r.apply()
		r.wantPrinted("a name proves nothing")
	}
	r.cfg.Ask = func(question string) bool { return strings.Contains(question, `signed in as "ciso"`) }
	r.apply("set the supervision of eng")
	r.cfg.Ask = nil // the answer is in the state file
	r.apply()
}

func TestTakenNameProvesNothing(t *testing.T) {
	lane.Integration(t)
	r := newTenantRig(t)
	r.describe("ada", "{name: eng, group: e, budget: 5USD/day}")
	r.apply("create the tenant")
	id := r.person("ciso", "e").login(200).Creto.Person
	r.edit("group: e,", "group: e, managers: [ciso],")
	r.apply()
	r.wantPrinted("write their ID " + id)
	r.edit("[ciso]", "["+id+"]")
	r.apply("set the managers of eng: ciso")

	t.Log("A name keeps the right that its person has, as after an upgrade, but gets no other.")
	r.edit("["+id+"]", "[ciso], approvers: {people: [ciso]}")
	r.apply("set the supervision of eng: off, approved by nobody")
	r.wantPrinted("a name proves nothing")
}

func TestOtherPrograms(t *testing.T) {
	lane.Integration(t)
	r := newTenantRig(t)
	describe := func(key string) {
		r.describe("ada", "{name: eng, group: e, budget: 5USD/day, supervision: enforce"+key+"}")
	}
	describe("")
	r.apply("create the tenant")
	describe(", other_programs: true")
	r.apply("let the people of eng run other programs")
	r.apply()
	describe("")
	r.apply("refuse other programs in eng")
	r.apply()

	// An edit of the record keeps the setting. So does a file that has lost the key unnoticed, with a warning.
	describe(", other_programs: true, approvers: {groups: [leads]}")
	r.apply("set the supervision of eng", "let the people of eng run other programs")
	state := orPanic(os.ReadFile(filepath.Join(r.dir, "creto.state")))
	writeTestFile(r.dir, "creto.state", strings.Replace(string(state), "other programs of eng", "forgotten", 1))
	describe("")
	r.apply("set the supervision of eng")
	r.wantPrinted("write other_programs: false or true")
	describe(", other_programs: false")
	r.apply("refuse other programs in eng")
}

func TestGatewayNamesClaudeModelsOfTheList(t *testing.T) {
	lane.Integration(t)
	r := newTenantRig(t)
	var prices map[string]json.RawMessage
	orPanic(0, json.Unmarshal(r.cfg.Prices, &prices))
	for _, name := range []string{"claude-opus-5", "claude-sonnet-4-5", "claude-sonnet-5"} {
		prices[name] = prices[provider.Small]
	}
	r.cfg.Prices = orPanic(json.Marshal(prices))
	r.describe("ada", "{name: contractors, group: c, budget: 5USD/day, models: ['claude-sonnet-*']}, {name: sales, group: s, budget: 5USD/day}")
	r.apply("create the tenant")
	for group, want := range map[string]string{"c": "opus=claude-sonnet-5", "s": ""} {
		req := orPanic(http.NewRequestWithContext(t.Context(), http.MethodGet, r.url+"/inference/v1/models", nil))
		req.Header.Set("Authorization", "Bearer "+r.person("member-of-"+group, group).login(200).Token)
		var resp *http.Response
		r.await("the gateway", func() bool {
			resp = orPanic(http.DefaultClient.Do(req))
			resp.Body.Close()
			return resp.StatusCode != http.StatusServiceUnavailable
		})
		if got := resp.Header.Get(claudemodel.Header); resp.StatusCode != http.StatusOK || got != want {
			t.Errorf("group %s: got status %d and the models %q, want %q", group, resp.StatusCode, got, want)
		}
	}
}

func TestManagerWithoutAGroupIsInvited(t *testing.T) {
	lane.Integration(t)
	r := newTenantRig(t)
	r.describe("ada", "{name: eng, group: e, budget: 5USD/day, managers: [mia], workloads: [{name: ci, owner: mia, claims: {repository_id: 1, event_name: push}}]}")
	r.apply("create the tenant")
	r.wantPrinted("--invite mia")
	r.cfg.Invite = "mya"
	r.wantRefusal(`names no person "mya"`)
	r.cfg.Invite = "mia"
	r.apply("invite mia")
	r.apply("set the managers of eng: mia", "set the starter of the workload ci", "create the workload ci", "invite mia") // the link was lost
	mia := r.person("mia", "other")
	mia.accept()
	mia.signIn()
	mia.visit(200, "~/spend", nil)
	r.wantRefusal("mia has signed in")
	r.cfg.Invite = ""
	r.apply()
}
