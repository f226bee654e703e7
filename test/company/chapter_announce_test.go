//go:build linux

package company

import (
	"net/url"
	"testing"
)

// weakeningIsAnnounced: the admin lowers a team's supervision for a moment, and the operator changes the
// mail settings. The admin is told, and so is an auditor who has that role from her group.
func weakeningIsAnnounced(t *testing.T, c *company) {
	auditor := c.hireInto(t, "alba", "audit")
	auditor.signIn(t)
	teams := c.admin.browser.Get(t, c.console("/teams?q=research"))
	team := c.console(find(t, teams.Body, `(/teams/\w+)">(?:<bdi>)?research<`))
	for _, supervision := range []string{"record", "enforce"} {
		page, form := c.admin.browser.Get(t, team), url.Values{"supervision": {supervision}}
		for _, name := range []string{"version", "group", "budget", "member_budget", "managers"} {
			form.Set(name, page.Field(t, name))
		}
		c.admin.browser.Confirm(t, team, form)
	}
	c.operator.edit(t, "from: creto@example.com", "from: notices@example.com")
	c.operator.creto(t, "setup", "creto.yaml", "--yes")

	for _, p := range []*person{c.admin, auditor} {
		mail := p.awaitMail(t, `UTC, event \d+: platform-lead@example.com lowered the supervision of research from enforce to record`)
		wantText(t, mail.Subject, "Control weakened")
		wantText(t, mail.Body, "creto audit controls --from")
		t.Log(mail.Subject, "\n", mail.Body)
		p.awaitMail(t, "platform-lead@example.com raised the supervision of research from record to enforce")
		p.awaitMail(t, "the authority's key replaced the channel mail")
	}
}
