//go:build linux

package company

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
)

// largeTeam: an engineer's force-push waits in a team of 150. Few colleagues get a mail, and one who
// got none approves from the link.
func largeTeam(t *testing.T, c *company) {
	for i := range largeTeamSize { // a person can approve only after their first sign-in
		c.people[fmt.Sprint("engineering-", i+1)].signIn(t)
	}
	author := c.people["engineering-1"]
	author.login(t)
	session := author.runClaude(t)
	request := session.wantWaits(t, forcePush)

	c.awaitMailsAbout(t, request)
	var approver *person
	for i := 2; approver == nil; i++ {
		if p := c.people[fmt.Sprint("engineering-", i)]; !strings.Contains(fmt.Sprint(c.mailedAbout(request)), "<"+address(p.name)+">") {
			approver = p
		}
	}
	wantText(t, approver.browser.Get(t, c.console("/approvals")).Body, "/approvals/"+request)
	wantText(t, approver.decide(t, request, "approve"), forcePush)
	session.wantRuns(t, forcePush)
	c.evidence.verifyApproval(t, request, approver.id, "executed")
	if told := c.mailedAbout(request); len(told) > 5 {
		t.Errorf("got mails to %q, want at most five", told)
	}
}

// consoleTeam: the admin creates a team in the console, with approvers who are in no team. It enforces
// as a team from the set-up file does, and setup leaves it alone.
func consoleTeam(t *testing.T, c *company) {
	nia, omar := c.newPerson("nia", "robotics"), c.newPerson("omar", "robotics")
	c.admin.browser.Confirm(t, c.console("/teams"), url.Values{
		"name": {"robotics"}, "group": {"robotics"}, "budget": {"900"}, "supervision": {"enforce"}, "approver_groups": {"safety"},
	})
	c.directory.addGroup(t, "robotics", nia, omar)
	approver := c.newPerson("saf", "safety")
	c.directory.addGroup(t, "safety", approver)
	approver.signIn(t)
	omar.login(t)
	nia.login(t)
	session := nia.runClaude(t)
	session.wantRuns(t, "git status")
	request := session.wantWaits(t, forcePush)

	if r := omar.try(t, "approval", "list", "--state", "pending", "-q"); r.code != 0 || r.stdout != "" {
		t.Errorf("want no requests for a teammate who is no approver:\n%s", r)
	}
	wantText(t, approver.decide(t, request, "approve"), forcePush)
	session.wantRuns(t, forcePush)
	c.evidence.verifyApproval(t, request, approver.id, "executed")

	t.Run("an approver whose group is only in her ID token", func(t *testing.T) {
		lead := c.newPerson("sol", "safety")
		expect.NoError(t, c.directory.addUser(lead))
		c.directory.claimGroups(lead, "safety")
		lead.signIn(t)
		request := session.wantWaits(t, forcePush)
		lead.decide(t, request, "approve")
		session.wantRuns(t, forcePush)
		file := c.evidence.verifyApproval(t, request, lead.id, "executed")
		wantText(t, file, "access.person") // her sign-in, which names the team that she approves
	})
}
