package tenant

import (
	"encoding/json"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/access/signinrule"
	"github.com/creto-systems/creto/setup/spec"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
)

func formOf(query string) url.Values { return orPanic(url.ParseQuery(query)) }

// see checks a page's status and that it matches a pattern, whose last group it returns.
func (p *person) see(status int, path string, form url.Values, pattern string) string {
	p.r.Helper()
	page, _ := p.visit(status, path, form)
	m := regexp.MustCompile(pattern).FindStringSubmatch(page)
	if m == nil {
		p.r.Fatalf("%s: got no %s in:\n%s", path, pattern, page)
	}
	return m[len(m)-1]
}

// largePriceList makes a book that exceeds the console's limit for a form.
func largePriceList() []byte {
	var list map[string]json.RawMessage
	orPanic(0, json.Unmarshal(provider.PriceList(), &list))
	for i := range 3300 {
		list[fmt.Sprintf("other-%d-%s", i, strings.Repeat("x", 115))] = list[provider.Large]
	}
	list[provider.Large+"-2026-01-31"] = list[provider.Large]
	return orPanic(json.Marshal(list))
}

func TestTeamsAndModelsInConsole(t *testing.T) {
	lane.Integration(t)
	r := newTenantRig(t)
	r.cfg.Prices = largePriceList()
	ada, bob, mia, ray := r.person("ada", "engineering"), r.person("bob", "engineering"), r.person("mia", "sales"), r.person("ray", "science")
	r.describe("ada, bob", testTeams("5000USD/month", "record"))
	r.apply("create the tenant")
	ada.accept()
	bob.accept()
	approve := func(p *person) { p.confirm("~"+p.see(200, "~/prices", nil, `/prices/\w+/approve`), url.Values{}) }
	approve(ada)
	mia.signIn()
	eng := "~/teams/" + spec.TeamAccount(r.cfg.Recovery.Tenant, "eng").String()
	edit := func(team, query string) url.Values {
		return formOf(query + "&version=" + ada.see(200, team, nil, `name="version" value="(\w+)"`))
	}
	var research, token string
	step := func(name string, fn func(*testing.T)) {
		if !t.Run(name, func(t *testing.T) { r.T = t; fn(t) }) {
			t.FailNow()
		}
	}

	step("an admin creates a team", func(t *testing.T) {
		for query, want := range map[string]string{
			"name=eng": "exists", "name=ENG": "can be mistaken", "name=a/b": "Invalid name", "name=x&group=g": "needs a team budget",
			"name=x&member_budget=5": "enter the group", "name=x&budget=-1": "Team budget: invalid", "name=x&budget=5EUR": "no price book is in EUR",
			"name=x&budget=5&group=sales": "another sign-in rule", "name=x&managers=nobody": "No person",
			"name=x&supervision=enforce": "Nobody could approve", "name=x&supervision=on": "must be off", "name=x&approvers=nobody": "No person",
			"name=x&managers=gateway": "not an active person",
		} {
			ada.see(400, "~/teams", formOf(query+"&passkey=prepare"), want)
		}
		mia.visit(403, "~/teams", nil)
		form := ada.prepare("~/teams", formOf("name=research&group=science&budget=2000&member_budget=20&managers=mia"))
		for range 2 { // a repeated post changes nothing
			research = "~" + ada.see(200, "~/teams", form, `action="[^"]*(/teams/\w+)"`)
		}
		token = ray.login(200).Token
		r.callModel(token, provider.Large, 200)
		const call = `{"idempotency_key": "k", "action": {"operation": "mcp.tickets.list", "erasable": true, "parameters": "{}"}}`
		if _, body := r.post("/v1/tenants/-/approvals", token, call); !regexp.MustCompile(`"allowed": ?true`).MatchString(body) {
			t.Errorf("got %s, want the new team to call MCP tools", body)
		}
	})

	step("a manager reads only their team", func(t *testing.T) {
		mia.see(200, research, nil, `(?s)/teams".*Request more.*2,000.00.*>ray-agent<.*>20.00<`)
		if page, _ := mia.visit(200, "~/teams", nil); strings.Contains(page, ">eng<") || !strings.Contains(page, ">research<") {
			t.Errorf("got %s, want only research", page)
		}
		mia.visit(404, eng, nil)
		mia.visit(403, research, formOf("budget=9000&passkey=prepare"))
		mia.visit(403, "~/models", nil)
		mia.visit(403, "~/models/access", formOf("passkey=prepare"))
	})

	step("a stale form undoes nothing", func(t *testing.T) {
		const settings = "group=science&budget=100/day&managers=mia&supervision=record&member_budget="
		stale, waiting := edit(research, settings+"1&passkey=prepare"), bob.prepare(eng, edit(eng, "group=other&budget=5000"))
		ada.confirm(research, edit(research, settings+"30"))
		bob.see(409, research, stale, "Somebody changed this team")
		bob.see(409, eng, waiting, "Somebody changed the sign-in rules")
		if page, _ := ada.visit(200, research, nil); strings.Contains(page, "2,000.00") || !strings.Contains(page, "USD per day") {
			t.Errorf("got %s, want only the daily budget", page)
		}
		token = ray.login(200).Token
		r.forcePush(token, `"allowed": ?true`)
	})

	setAccess := func(verb string) url.Values {
		base := ada.see(200, "~/models/show?model="+provider.Large, nil, `name="base" value="(\d+)"`)
		return url.Values{"model": {provider.Large}, verb: {strings.TrimPrefix(research, "~/teams/")}, "base": {base}}
	}
	step("a forbidden model is denied", func(t *testing.T) {
		ada.see(200, "~/models", nil, `(?s)>fake-large</bdi></a>\s*<div[^>]*><bdi>fake</bdi> at <bdi>127.0.0.1:\d+</bdi> <span[^>]*>healthy.*?"Input">3<.*?"Output">15<.*?month"><data.*to find 32\d\d more`)
		form := setAccess("forbid")
		ada.confirm("~/models/access", form)
		form.Set("passkey", "prepare")
		ada.see(409, "~/models/access", form, "after you opened the page")
		if got := r.callModel(token, provider.Large, 403); !strings.Contains(got, "Your team may not use") {
			t.Errorf("got %s, want a refusal in plain words", got)
		}
		r.callModel(token, provider.Large+"-2026-01-31", 403)
		r.callModel(token, provider.Small, 200)
		r.callModel(bob.login(200).Token, provider.Large, 200)
	})

	step("setup keeps the console's rules", func(t *testing.T) {
		ada.confirm(eng, edit(eng, "group=engineering&budget=5000.00 USD/month&member_budget=70&supervision=record"))
		r.apply()
		teams := strings.Replace(testTeams("5000USD/month", "enforce"), "group: sales", "group: sellers", 1)
		r.describe("ada, bob", teams)
		r.apply("set the supervision of eng: enforce", "set the supervision of sales: record, approved by group sellers", "publish the policy", "change sign-in rule sellers")
		rules, _, err := (&rulePlanner{session: r.reader()}).readRules(t.Context())
		if orPanic(0, err); len(rules.Rules) != 3 || !signinrule.Supervised(rules.Find("science")) || rules.InferenceURL == "" ||
			rules.BudgetsOf("engineering")[0].Limit != 70e9 || !rules.BudgetsOf("science")[0].Alert {
			t.Errorf("got %+v, want the console's changes too", rules)
		}
		r.callModel(ray.login(200).Token, provider.Large, 403)
		r.describe("ada, bob", strings.Replace(teams, "50USD", "60USD", 1))
		r.wantRefusal("team eng changed")

		ada.confirm("~/models/access", setAccess("allow"))
		r.describe("ada, bob", "{name: eng, group: engineering, budget: 5000USD/month, member_budget: 70USD/month, supervision: record}")
		r.apply("set the supervision of eng: record", "change sign-in rule sellers: no access")
		r.callModel(ray.login(200).Token, provider.Large, 200)
	})

	step("a second person approves a new price", func(t *testing.T) {
		for query, want := range map[string]string{
			"model=a b": "without spaces", "model=m&input=3": "output price", "model=m&input=-1&output=1": "not a price",
			"model=fake-small&like=fake-large": "already lists", "model=m&like=none": "does not list",
		} {
			ada.see(400, "~/models/price", formOf(query+"&passkey=prepare"), want)
		}
		form := ada.prepare("~/models/price", formOf("model=maple&input=2&output=8&cache_read=1&cache_write=2"))
		form.Set("output", "0")
		ada.visit(409, "~/models/price", form) // not what the passkey signed
		form.Set("output", "8")
		for range 2 {
			ada.see(200, "~/models/price", form, "You proposed these prices")
		}
		bob.see(409, "~/models/price", formOf("model=m&like=fake-large&passkey=prepare"), "Another proposal")
		ada.confirm("~/models/price", formOf("model=oak&like=fake-small"))
		r.callModel(token, "maple", 400)
		approve(bob)
		r.callModel(token, "maple", 200)
		r.callModel(token, "oak", 200)
		r.apply()
	})
}

func TestRulesOfAnOlderStateFile(t *testing.T) {
	got := orPanic(lastRules("https://a.test; eng=Domain Users [50 USD/month] supervised=true mcp; b=c [] supervised=false, with alerts"))
	want := []spec.SignInRule{
		{Team: "eng", Group: "Domain Users", Budgets: []string{"50 USD/month"}, Supervised: true, Scope: signinrule.OldMCPScope()},
		{Team: "b", Group: "c"},
	}
	if diff := cmp.Diff(want, got.Rules); diff != "" {
		t.Error(diff)
	}
}
