//go:build linux

package company

import (
	"net/http"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
)

// managersView: Mia has only the member role, and has managed research since the budget request. The
// console shows her the team's budgets, spend, agents and calls, but no command and no other team.
func managersView(t *testing.T, c *company) {
	const secret = "project-nightjar"
	eve, mia, ada := c.people["eve"], c.people["mia"], c.people["ada"]
	session := eve.runClaude(t)
	session.claude(t, "Find the commit.").wantAnswer(t)
	session.wantRuns(t, "git log --grep="+secret)

	read := func(page string, want ...string) string {
		t.Helper()
		body := mia.browser.Get(t, c.console(page)).Body
		wantText(t, body, want...)
		for _, hidden := range []string{secret, "ada-agent", "engineering"} {
			if strings.Contains(body, hidden) {
				t.Fatalf("%s shows the manager %q:\n%s", page, hidden, body)
			}
		}
		return body
	}
	read("/overview", "Your agents and teams", "research", "5,000.00")
	read("/budgets", "research", "eve-agent")
	read("/spend", "research", "eve-agent", address("eve"), "claude-opus-5-5")
	read("/sessions?team=research&person="+address("eve"), session.session)
	read("/spend?format=csv&table=statement", "research", "eve-agent")
	agent := find(t, read("/agents?q=eve", address("eve")), `/agents/(\w{26})"`)
	read("/agents/"+agent, "eve-agent", "25.00")

	// Her timeline of the agent says that it omits something. Eve's own has the command.
	timeline := "/timeline?agent=" + agent + "&from=" + c.founded.UTC().Format("2006-01-02")
	read(timeline, "claude-opus-5-5", "without their tools, arguments or proofs")
	read(strings.Replace(timeline, "?", "/totals?", 1), "Hidden", "that you cannot read")
	eve.signIn(t)
	wantText(t, eve.browser.Get(t, c.console(timeline+"&format=csv")).Body, secret)
	read(timeline+"&format=csv", "claude-opus-5-5")

	// Ada is in another team.
	other := find(t, ada.browser.Get(t, c.console("/agents")).Body, `/agents/(\w{26})"`)
	team := find(t, c.admin.browser.Get(t, c.console("/teams?q=engineering")).Body, `/teams/(\w{26})"><bdi>engineering<`)
	for _, page := range []string{"/timeline?agent=" + other, "/spend?account=" + team} {
		resp, err := mia.browser.Client.Get(c.console(page))
		expect.NoError(t, err)
		expect.NoError(t, resp.Body.Close())
		if resp.StatusCode != http.StatusForbidden {
			t.Fatalf("%s, of Ada's team: got status %d, want 403", page, resp.StatusCode)
		}
	}
}
