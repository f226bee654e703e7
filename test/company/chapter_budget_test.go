//go:build linux

package company

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
)

// budgetRequest: Eve spends her 5 USD, and she and her manager are told. She asks for more. Her manager
// gets a mail and approves, and Eve's session carries on.
func budgetRequest(t *testing.T, c *company) {
	eve, mia := c.people["eve"], c.people["mia"]
	mia.signIn(t)
	c.appointManager(t, mia)

	eve.login(t)
	session := eve.runClaude(t)
	// The prompt costs 0.60 USD and the answer up to 2 USD. The gateway shortens the last answer
	// that the budget has room for.
	largeCall := func() reply {
		return session.claude(t, strings.Repeat("data", 150_000)+" [[fake output=100000 chunks=1]]", object{"max_tokens": 100_000})
	}
	before := c.providers["anthropic"].Bill().Total
	for r := largeCall().wantAnswer(t); r.status == http.StatusOK; r = largeCall() {
		if spent := c.providers["anthropic"].Bill().Total - before; spent > 5e9 {
			t.Fatalf("the provider billed %s USD, more than her budget", provider.Dollars(spent))
		}
	}
	largeCall().want(t, http.StatusBadRequest, "budget_exceeded", "creto budget request")

	eve.awaitMail(t, "You are blocked by the budget of eve-agent")
	mia.awaitMail(t, "eve@example.com is blocked by the budget of eve-agent")
	wantText(t, mia.read(t, c.console("/overview")), "eve@example.com|is blocked by the budget of|eve-agent")

	wantText(t, eve.creto(t, "budget", "request", "+20USD", "--reason", "Finishing the migration"), "mia")
	largeCall().want(t, http.StatusBadRequest, "budget_exceeded")

	mail := mia.awaitMail(t, "eve@example.com asks for 20.00 USD more")
	page := mia.decide(t, find(t, mail.Body, `/approvals/(\d+)`), "approve")
	wantText(t, page, "by 20.00 USD", "Finishing the migration")

	eve.awaitMail(t, "Your request for 20.00 USD more was approved")
	find(t, eve.creto(t, "budget", "get"), `(?m)^eve-agent .* 25\.00 `)
	largeCall().wantAnswer(t)
}

// appointManager has the admin name a person on their team's page, and leave the other settings.
func (c *company) appointManager(t *testing.T, manager *person) {
	t.Helper()
	teams := c.admin.browser.Get(t, c.console("/teams?q="+manager.team))
	page := c.admin.browser.Get(t, c.console(find(t, teams.Body, `(/teams/\w+)">(?:<bdi>)?`+manager.team+`<`)))
	form := url.Values{"managers": {address(manager.name)}, "supervision": {"enforce"}}
	for _, name := range []string{"version", "group", "budget", "member_budget"} {
		form.Set(name, page.Field(t, name))
	}
	c.admin.browser.Confirm(t, page.URL, form)
}
