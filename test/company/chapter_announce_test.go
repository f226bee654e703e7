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
	c.editTeam(t, "research", "supervision", "record")
	c.editTeam(t, "research", "supervision", "enforce")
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

// teamID returns the ID of a team's account, as the admin finds it in the console.
func (c *company) teamID(t *testing.T, name string) string {
	t.Helper()
	return find(t, c.admin.browser.Get(t, c.console("/teams?q="+name)).Body, `/teams/(\w+)">(?:<bdi>)?`+name+"<")
}

// editTeam has the admin change one field of a team's form. The team has the default approvers.
func (c *company) editTeam(t *testing.T, name, field, value string) {
	t.Helper()
	team := c.console("/teams/" + c.teamID(t, name))
	c.admin.browser.Confirm(t, team, c.formOfTeam(t, team, field, value))
}

// formOfTeam returns the form on a team's page, with one field changed.
func (c *company) formOfTeam(t *testing.T, team, field, value string) url.Values {
	t.Helper()
	page := c.admin.browser.Get(t, team)
	form := url.Values{}
	for _, kept := range []string{"version", "group", "budget", "member_budget", "managers"} {
		form.Set(kept, page.Field(t, kept))
	}
	form.Set(field, value)
	return form
}
