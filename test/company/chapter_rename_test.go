//go:build linux

package company

import (
	"net/http"
	"testing"
	"time"

	fakewiki "github.com/creto-systems/creto/test/fakes/wiki"
)

// teamIsRenamed: the contractors may use only Claude and the wiki, whose calls need a second person.
// They become the vendors, and keep their restrictions and what they have spent.
func teamIsRenamed(t *testing.T, c *company) {
	o := c.operator
	const wiki, guardedWiki = "{name: wiki,", "{name: wiki, approval: second_person,"
	o.edit(t, "teams:\n", "teams:\n  - {name: contractors, group: contractors, budget: 90USD/month, supervision: enforce, models: [claude-*], mcp_servers: [wiki]}\n")
	o.edit(t, wiki, guardedWiki)
	o.creto(t, "setup", "creto.yaml", "--yes")
	cora, cal := c.newPerson("cora", "contractors"), c.newPerson("cal", "contractors")
	c.directory.addGroup(t, "contractors", cora, cal)
	cal.signIn(t)
	cora.signIn(t)
	wantText(t, cora.tryLogin(t).stderr, "only these models: claude-*", "only these MCP servers: wiki")
	session := cora.runClaude(t)
	session.claude(t, "Hello.").wantAnswer(t)
	session.gpt(t, "Hello.").want(t, http.StatusForbidden, "Your team may not use the model")

	answer := session.startMCPCall(t, "wiki", "whoami")
	request := cora.awaitPendingRequest(t)
	wantText(t, cora.browser.Get(t, c.console("/approvals/"+request)).Body, "another person must decide")
	cal.decide(t, request, "approve")
	wantText(t, answer(), fakewiki.AnswerFor(wikiKey))

	// The handbook's entry has the wiki's URL. Cora confirms its call alone, and the record says so.
	from := time.Now().UTC().Format(time.RFC3339Nano)
	o.edit(t, "mcp_servers: [wiki]", "mcp_servers: [handbook]")
	wantText(t, o.try(t, "setup", "creto.yaml", "--yes").stderr, "is the same server as wiki but needs no second person")
	answer = cora.runClaude(t).startMCPCall(t, "handbook", "whoami")
	cora.decide(t, cora.awaitPendingRequest(t), "approve")
	wantText(t, answer(), fakewiki.AnswerFor(wikiKey))
	o.authority.creto(t, "audit", "controls", "--from", from, "--out", "second-entry")
	wantOnlyRows(t, o.authority.path("second-entry/escapes.csv"), "person operation cause rules", "", "cora@example.com|mcp.handbook.whoami|owner-confirmed|setup-mcp-wiki")

	account := find(t, c.admin.browser.Get(t, c.console("/teams?q=contractors")).Body, `/teams/(\w{26})"><bdi>contractors<`)
	o.edit(t, "{name: contractors,", "{name: vendors,")
	wantText(t, o.try(t, "setup", "creto.yaml", "--yes").stderr, "would not apply", "add `renamed_from: contractors`")
	o.edit(t, "{name: vendors,", "{name: vendors, renamed_from: contractors,")
	o.edit(t, guardedWiki, wiki)
	o.creto(t, "setup", "creto.yaml", "--yes")

	wantText(t, c.admin.browser.Get(t, c.console("/teams?q=vendors")).Body, account+`"><bdi>vendors<`)
	cora.login(t)
	wantText(t, cora.creto(t, "budget", "get"), "vendors")
	cora.runClaude(t).gpt(t, "Hello.").want(t, http.StatusForbidden, "Your team may not use the model")
	wantText(t, o.authority.creto(t, "usage", "cost", "--account", "vendors"), "cora")
}
