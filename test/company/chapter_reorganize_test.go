//go:build linux

package company

import (
	"net/url"
	"os"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/creto-systems/creto/test/internal/expect"
)

// reorganization: with only a passkey, the admin renames a team, puts it first and gives a leaver's
// workload another owner. Setup keeps all three, and the record names the admin, also for setup's change.
func reorganization(t *testing.T, c *company) {
	o, admin := c.operator, c.admin
	olga, otto := c.newPerson("olga", "billing"), c.newPerson("otto", "billing")
	c.directory.addGroup(t, "billing", olga, otto)
	o.edit(t, "teams:\n", "teams:\n  - {name: billing, group: billing, budget: 90USD/month, supervision: enforce, "+
		"workloads: [{name: dunning, owner: olga@example.com, claims: {repository_id: 31, event_name: schedule}}]}\n"+
		"  - {name: payouts, group: payouts, budget: 90USD/month, supervision: enforce}\n")
	o.creto(t, "setup", "creto.yaml", "--yes")
	c.directory.addGroup(t, "payouts", otto)
	c.directory.claimGroups(otto, "billing", "payouts")
	otto.login(t)
	from := time.Now().UTC().Format(time.RFC3339Nano)

	c.editTeam(t, "billing", "name", "revenue")
	wantText(t, otto.creto(t, "budget", "get"), "revenue")

	expect.NoError(t, os.Mkdir(admin.path("old"), 0o700))
	admin.write(t, "old/teams.yaml", "accounts: {billing: {type: team}}\nquotas: [{account: billing, budget: 5USD/month}]\n")
	admin.loginAs(t, "tenant-admin")
	wantText(t, admin.try(t, "diff", "-f", "old").stderr, "an admin has renamed this team")
	wantText(t, admin.try(t, "account", "create", "--name", "billing", "--type", "team").stderr, "the team billing was renamed to revenue")

	move := url.Values{"group": {"payouts"}, "before": {"billing"}}
	preview := c.console("/teams/order?" + move.Encode())
	wantText(t, admin.read(t, preview), "1 person would move", "otto@example.com")
	move.Set("version", admin.browser.Get(t, preview).Field(t, "version"))
	admin.browser.Confirm(t, c.console("/teams/order"), move)
	otto.login(t)
	wantText(t, otto.creto(t, "budget", "get"), "payouts")

	claims := jwt.MapClaims{"repository_id": "31", "event_name": "schedule"}
	c.directory.deactivate(t, olga)
	if r := c.newJob(t, "dunning", claims).try(t, "auth", "token"); r.code == 0 {
		t.Fatalf("a leaver's workload got a token:\n%s", r)
	}
	agent := find(t, admin.browser.Get(t, c.console("/agents?q=dunning")).Body, `/agents/\w{26}`)
	admin.browser.Confirm(t, c.console(agent+"/owner"), url.Values{"owner": {address("otto")}})
	c.modelsAt(c.hosts[0], c.jobToken(t, claims)).gpt(t, "Hello.").wantAnswer(t)

	o.edit(t, "group: payouts, budget: 90USD/month, supervision: enforce", "group: payouts, budget: 90USD/month, supervision: enforce, managers: [otto@example.com]")
	wantText(t, o.with("HOME="+admin.home).creto(t, "setup", "creto.yaml", "--yes"),
		"The control record names you", "name of the team billing: changed to revenue", "order of the teams: changed outside", "owner of the workload dunning: changed to otto@example.com")
	admin.creto(t, "logout")

	// The file catches up, without the login.
	const billing, payouts = "  - {name: billing, group: billing,", "  - {name: payouts, group: payouts, budget: 90USD/month, supervision: enforce, managers: [otto@example.com]}\n"
	o.edit(t, payouts, "")
	o.edit(t, billing, payouts+"  - {name: revenue, group: billing,")
	o.edit(t, "owner: olga@", "owner: otto@")
	o.creto(t, "setup", "creto.yaml", "--yes")

	o.authority.creto(t, "audit", "controls", "--from", from, "--out", "reorganization")
	by := address(admin.name)
	wantOnlyRows(t, o.authority.path("reorganization/changes.csv"), "author change", "the team |the group payouts|gave the agent|managers",
		by+"|renamed the team billing to revenue",
		by+"|widened the approvers of the people in both billing and payouts from group billing to group payouts; put the group payouts before billing",
		by+"|gave the agent dunning of olga@example.com to otto@example.com",
		by+" (with the authority's key)|set the managers of payouts to otto@example.com",
		"the authority's key|kept the name of the team revenue")
}
