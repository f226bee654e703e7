//go:build linux

package company

import (
	"net/http"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
)

// changeOfTeam: Ivy has a raise from her manager, asks for another, and has a force-push waiting. She
// then moves from research to engineering. All three end, and the evidence names her and her manager.
func changeOfTeam(t *testing.T, c *company) {
	ivy, mia, auditor := c.people["ivy"], c.people["mia"], c.evidence.auditor
	ivy.login(t)
	ask := func(amount string) (request string) {
		ivy.creto(t, "budget", "request", "+"+amount+"USD")
		return find(t, mia.awaitMail(t, "ivy@example.com asks for "+amount+".00 USD more").Body, `/approvals/(\d+)`)
	}
	approved := ask("30")
	mia.decide(t, approved, "approve")
	find(t, ivy.creto(t, "budget", "get"), `(?m)^ivy-agent .* 35\.00 `)
	pending := ask("900")
	push := c.newScript(ivy.token).wantWaits(t)

	c.directory.move(t, ivy, "engineering")

	wantText(t, ivy.awaitMail(t, "Your request for 900.00 USD more has ended").Body, "moved to another team")
	ivy.awaitMail(t, "Request "+push+" .* has expired")
	ivy.login(t)
	find(t, ivy.creto(t, "budget", "get"), `(?m)^ivy-agent .* 5\.00 `)

	for request, facts := range map[string][]string{
		approved: {`"ivy@example.com"`, `approve by "mia@example.com"`, "executed"},
		pending:  {`"ivy@example.com"`, "cancelled"},
		push:     {forcePush, "expired"},
	} {
		name := request + ".creto-approval"
		file := auditor.browser.Get(t, c.console("/approvals/"+request+"/evidence")).Body
		auditor.write(t, name, file)
		c.evidence.verify(t, name, facts...)
		if strings.Contains(file, subject("ivy")) || strings.Contains(file, subject("mia")) {
			t.Errorf("%s has SCIM attributes, want only names", name)
		}
	}
}

// move takes a person out of their team's group, and then adds them to another.
func (d *directory) move(t *testing.T, p *person, team string) {
	t.Helper()
	patch := func(group, op string) {
		_, err := d.scim(http.MethodPatch, "/Groups/"+d.groups[group], object{
			"schemas":    []string{"urn:ietf:params:scim:api:messages:2.0:PatchOp"},
			"Operations": []object{{"op": op, "path": "members", "value": []object{{"value": p.id}}}},
		})
		expect.NoError(t, err)
	}
	patch(p.team, "remove")
	patch(team, "add")
	p.team = team
}
