//go:build linux

package company

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
)

// teamWithSeats: the designers have subscriptions and no budget. Their tool calls are checked like
// everybody's, and they cannot spend the company's keys until an admin gives them a budget.
func teamWithSeats(t *testing.T, c *company) {
	form := url.Values{"name": {"design"}, "group": {"design"}, "own_login": {"true"}, "supervision": {"enforce"}}
	team := c.admin.browser.Confirm(t, c.console("/teams"), form)
	wantText(t, team.Body, "Own logins: not measured")
	uma, vic := c.newPerson("uma", "design"), c.newPerson("vic", "design")
	c.directory.addGroup(t, "design", uma, vic)
	uma.login(t)
	vic.signIn(t)

	uma.shell = uma.with("CLAUDE_CODE_OAUTH_TOKEN=her-subscription")
	session := uma.runClaude(t)
	if session.getenv("ANTHROPIC_BASE_URL")+session.key != "" || session.getenv("CLAUDE_CODE_OAUTH_TOKEN") != "her-subscription" {
		t.Fatalf("creto run changed her login: %q", session.env)
	}
	push := func(id string) string {
		return session.hook(t, "PreToolUse", object{"id": id, "name": "Bash", "input": object{"command": forcePush}})
	}
	vic.decide(t, find(t, push("first"), `Approval request (\d+) is pending`), "deny")
	wantText(t, push("second"), "denied")

	const notice = "Spend is not measured for"
	c.people["dan"].signIn(t)
	for _, page := range []string{"/overview", "/spend", "/budgets", "/sessions", "/agents"} {
		wantText(t, c.admin.browser.Get(t, c.console(page)).Body, notice, "design")
		wantText(t, vic.browser.Get(t, c.console(page)).Body, notice)
		if strings.Contains(c.people["dan"].browser.Get(t, c.console(page)).Body, notice) {
			t.Errorf("%s tells an engineer about another team's seats", page)
		}
	}

	for _, command := range []string{"usage cost", "budget get", "activity --sessions"} {
		wantText(t, uma.creto(t, strings.Fields(command)...), "spend is not measured")
	}

	gateway := c.modelsAt(c.hosts[0], uma.token)
	gateway.claude(t, "Hello.").want(t, http.StatusForbidden, "no budget for the gateway")
	seat := c.modelsAt(c.hosts[0], "her-subscription")
	seat.header = "Anthropic-Beta: oauth-2025-04-20"
	seat.claude(t, "Hello.").want(t, http.StatusUnauthorized, "subscription login", "--own-login")

	form.Set("budget", "100")
	form.Set("version", team.Field(t, "version"))
	c.admin.browser.Confirm(t, c.console(find(t, team.Body, `action="[^"]*(/teams/\w{26})"`)), form)
	expect.Until(t, "the budget admits a call", func() bool { return gateway.claude(t, "Hello.").status == http.StatusOK })
}
