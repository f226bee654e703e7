package tenant

import (
	"fmt"
	"html"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/setup/spec"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
)

// spend makes a call to the large model that costs a little over 0.06 USD, if it gets status 200.
func (r *tenantRig) spend(token string, status int) (body string) {
	r.Helper()
	var got int
	r.await(fmt.Sprint("status ", status), func() bool {
		got, body = r.post("/inference/v1/chat/completions", token,
			`{"model":"fake-large","max_tokens":4000,"messages":[{"role":"user","content":"[[fake output=4000 chunks=1]]"}]}`)
		return got == status
	})
	return body
}

func wantAll(t testing.TB, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("want %q in:\n%s", part, text)
		}
	}
}

func TestModelBudgetsOfTheFile(t *testing.T) {
	lane.Integration(t)
	r := newTenantRig(t)
	describe := func(models string) {
		r.describe("ada", "{name: eng, group: eng, budget: 900USD/month, model_budgets: ["+models+"]}")
	}
	describe("")
	r.apply("create the tenant")
	ada, bob := r.person("ada", "eng"), r.person("bob", "eng")
	ada.accept()
	r.spend(bob.login(200).Token, 200)

	describe("{model: FAKE-L*, budget: 5USD/month, member_budget: 0.10USD/month}")
	r.apply("set the budget of eng for fake-l*: 5.00 USD/month", "change sign-in rule eng: team eng, member budget 0.10USD/month for fake-l*")
	r.apply()
	token := bob.login(200).Token
	wantAll(t, r.spend(token, 400), "budget_exceeded", "this agent for fake-l* (0.10 USD/month)",
		"afford: fake-small", "creto budget request +1USD --model 'fake-l*'")
	r.callModel(token, provider.Small, 200)
	page, _ := ada.visit(200, "~/budgets", nil)
	for row := range strings.SplitSeq(page, "<tr ") {
		if strings.Contains(row, "per month for fake-l*") {
			wantAll(t, row, "refused today for fake-l*", `aria-label="Edit budget of `)
		} else if strings.Contains(row, "refused today") || strings.Contains(row, "blocked") {
			t.Errorf("a model budget's refusal is shown in:\n%s", row)
		}
	}

	// The team's form edits the budgets for all models, and keeps the others.
	path := "~/teams/" + spec.TeamAccount(r.cfg.Recovery.Tenant, "eng").String()
	ada.see(200, path, nil, `name="budget" value="900.00 USD/month"`)
	ada.confirm(path, formOf("group=eng&budget=900.00 USD/month&member_budget=50&version="+ada.see(200, path, nil, `name="version" value="(\w+)"`)))
	r.spend(bob.login(200).Token, 400)

	describe("{model: FAKE-L*, budget: 6USD/week, member_budget: 0.10USD/month}")
	r.apply("set the budget of eng for fake-l*: 6.00 USD/week", "remove the budget of eng for fake-l* per month")
}

func TestBudgetForms(t *testing.T) {
	lane.Integration(t)
	r := newTenantRig(t)
	r.describe("ada", "{name: eng, group: eng, budget: 0.10USD/month, member_budget: 0.10USD/month}")
	r.apply("create the tenant")
	ada, bob := r.person("ada", "eng"), r.person("bob", "eng")
	ada.accept()
	token := bob.login(200).Token
	r.spend(token, 200)
	team := "~/budgets/" + spec.TeamAccount(r.cfg.Recovery.Tenant, "eng").String() + "/edit"
	submit := func(path, form string, want ...string) {
		t.Helper()
		page, _ := ada.visit(200, path, ada.prepare(path, formOf(form)))
		wantAll(t, page, want...)
	}
	refused := func(path, form, want string) {
		t.Helper()
		page, _ := ada.visit(400, path, formOf(form+"&passkey=prepare"))
		wantAll(t, page, want)
	}

	// A budget that is added, also after a removal, has the day's spending.
	const add = "do=add&currency=USD&amount=7&period="
	submit(team, add+"day", "It counts what was already spent")
	submit(team, "do=remove&currency=USD&period=day", "Budget removed")
	submit(team, add+"7d&model=fake-large&each=3", "7.00 USD per rolling 7d for fake-large")
	submit(team, add+"day")
	r.await("three budgets with the call's cost", func() bool {
		page, _ := ada.visit(200, team, nil)
		return len(regexp.MustCompile(`>0\.06</data> spent`).FindAllString(page, -1)) == 3
	})
	refused(team, add+"day", "already has a budget of 7.00 USD per day")
	refused(team, add+"30d&model=fake-large", "already has a budget of 7.00 USD per rolling 7d for fake-large")
	refused(team, add+"day&model=opsu*", "No priced model matches")
	refused(team, "do=add&currency=EUR&amount=7&period=day", "No price book is in EUR")
	refused("~/agents", "name=bot&days=7&budget=5&currency=EUR&period=day", "No price book is in EUR")

	bob.signIn()
	var own string
	page, _ := bob.visit(200, "~/budgets", nil)
	for _, link := range regexp.MustCompile(`/budgets/\w+/`).FindAllString(page, -1) {
		if "~"+link+"edit" != team {
			own = "~" + link
		}
	}
	ask := func(status int, reason string) string {
		page, _ := bob.visit(status, own+"request", url.Values{"budget": {"cost_usd/month"}, "amount": {"2"}, "text": {reason}})
		return page
	}
	request := "~" + regexp.MustCompile(`/approvals/\d+`).FindString(ask(200, "a migration"))
	wantAll(t, ask(200, "a migration"), "already waiting")
	wantAll(t, ask(400, "an outage"), "is waiting with another reason")

	// The team's budget still blocks, and each way to grant more says so.
	page, _ = ada.visit(200, request, nil)
	wantAll(t, page, "Budget of <bdi>eng", "This limit refuses calls before the raise is spent")
	ada.confirm(request+"/decide", url.Values{"choice": {"approve"}, "ballot": {regexp.MustCompile(`name="ballot" value="([^"]+)"`).FindStringSubmatch(page)[1]}})
	ada.see(200, request, nil, "The budget is raised until")
	const blocks = "The budget of eng still applies, and has only 0.03"
	submit(own+"edit", "do=raise&currency=USD&period=month&amount=1&for=1h&reason=launch", blocks)
	submit(own+"edit", "do=set&currency=USD&period=month&amount=5", blocks)
	ada.see(200, request, nil, "The budget is raised until")
	submit(own+"edit", "do=set&currency=USD&period=month&amount=0")
	ada.see(200, request, nil, "The raise has ended")
}

func TestRequestForMoreOfADefaultBudget(t *testing.T) {
	lane.Integration(t)
	r := newTenantRig(t)
	r.describe("ada", "{name: eng, group: eng, budget: 900USD/month, member_budget: 10USD/month}")
	r.apply("create the tenant")
	ada, bob := r.person("ada", "eng"), r.person("bob", "eng")
	ada.accept()
	team := "~/budgets/" + spec.TeamAccount(r.cfg.Recovery.Tenant, "eng").String() + "/edit"
	ada.visit(200, team, ada.prepare(team, formOf("do=add&currency=USD&amount=7&period=month&model=fake-large&each=0.01")))
	token := bob.login(200).Token
	wantAll(t, r.spend(token, 400), "creto budget request +", "--model 'fake-large'")

	bob.signIn()
	page, _ := bob.visit(200, "~/budgets", nil)
	var form string
	for _, link := range regexp.MustCompile(`/budgets/\w+/`).FindAllString(page, -1) {
		if "~"+link+"edit" != team {
			form = "~" + link + "request"
		}
	}
	page, _ = bob.visit(200, form, nil)
	budget := html.UnescapeString(regexp.MustCompile(`value="([^"]*fake[^"]*/[^"]*)"`).FindStringSubmatch(page)[1])
	page, _ = bob.visit(200, form, url.Values{"budget": {budget}, "amount": {"2"}, "text": {"a migration"}})
	request := "~" + regexp.MustCompile(`/approvals/\d+`).FindString(page)
	page, _ = ada.visit(200, request, nil)
	ada.confirm(request+"/decide", url.Values{"choice": {"approve"}, "ballot": {regexp.MustCompile(`name="ballot" value="([^"]+)"`).FindStringSubmatch(page)[1]}})
	ada.see(200, request, nil, "The budget is raised until")
	r.spend(token, 200)
	r.spend(r.person("cleo", "eng").login(200).Token, 400)

	edit := strings.TrimSuffix(form, "request") + "edit"
	ada.visit(200, edit, ada.prepare(edit, formOf("do=raise&currency=USD&period=month&model=fake-large&amount=1&for=1h&reason=launch")))
	ada.see(200, edit, nil, "launch")
	ada.see(200, edit, nil, "This is the default of the account above")
}
