//go:build linux

package company

import (
	"testing"

	"github.com/golang-jwt/jwt/v5"
)

// adminCommands: the admin sets a quota from a terminal, and a CI job proposes a reviewed directory.
// The admin's passkey confirms both, and the control record names who sent them. TestAdmins has the
// other commands, and what goes wrong.
func adminCommands(t *testing.T, c *company) {
	admin, o := c.admin, c.operator
	admin.loginAs(t, "tenant-admin")
	admin.change(t, "quota set research refunds 500 --period day", "research (", "|Limit|500|")

	o.edit(t, "{name: research,", "{name: research, workloads: [{name: config, owner: mia@example.com, claims: {repository_id: 9, event_name: push}}],")
	o.edit(t, "admins:", "proposers: [config]\nadmins:")
	o.creto(t, "setup", "creto.yaml", "--yes")
	// The map of CI users covers each of an agent's bindings.
	admin.change(t, "workload bind config --name by-hand --claim repository_id=9 --claim event_name=workflow_dispatch --issuer "+githubIssuer+" --audience "+c.url)
	admin.change(t, "workload starters by-hand --user octo-lead="+address(admin.name))
	job := c.newJob(t, "config-job", jwt.MapClaims{
		"repository_id": "9", "event_name": "push", "repository": "acme/config", "sha": "4f2a9c1", "actor": "octo-lead",
	})
	job.write(t, "quotas.yaml", "accounts:\n  research: {type: team}\nquotas:\n  - {account: research, meter: refunds, period: day, limit: 800}\n")
	r := job.send(t, "apply")
	admin.awaitMail(t, `(?s)from config needs your confirmation.*`+r.page)
	wantText(t, admin.confirm(t, r), "the proposer|config|", "|Raise the limit of research from 500 refunds to 800 refunds a day|", "|Limit|500|800|",
		"|Repository|acme/config|Commit|4f2a9c1|Started by|"+address(admin.name), "You started this CI job.")
	r.wantEnd(t, 0)
	job.wantApplied(t)
	admin.change(t, "workload unbind by-hand")

	admin.creto(t, "audit", "controls", "--out", "record")
	wantRows(t, admin.path("record/changes.csv"), "author change",
		`^platform-lead@example.com\|confirmed change request \d+, which config sent(, as the first of two admins)?: .*set a limit of research to 800 `,
		`^platform-lead@example.com\|confirmed change request \d+, which platform-lead@example.com sent(, as the first of two admins)?: .*removed the workload by-hand`)
	admin.creto(t, "logout")
}
