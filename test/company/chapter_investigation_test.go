//go:build linux

package company

import (
	"errors"
	"net/http"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
)

// investigation: Ada fetches the evidence of her own force-push. Dan is an engineer who also works
// for security, and looks into it with a role that ends when he leaves that group.
func investigation(t *testing.T, c *company) {
	ada, ben, dan := c.people["ada"], c.people["ben"], c.people["dan"]
	ada.login(t)
	session := ada.runClaude(t)
	request := session.wantWaits(t, forcePush)
	ben.decide(t, request, "approve")
	session.wantRuns(t, forcePush)

	fetch := func(p *person, file string) result {
		return p.try(t, "approval", "evidence", request, "--out", c.evidence.auditor.path(file))
	}
	wantEvidence := func(p *person, file string) {
		t.Helper()
		if r := fetch(p, file); r.code != 0 {
			t.Fatal(r)
		}
		c.evidence.verify(t, file, forcePush, "executed")
	}
	wantEvidence(ada, "own.creto-approval")

	// Dan's agent can use his login, so it lacks the role.
	secops := c.directory.addGroup(t, "secops", dan)
	dan.login(t)
	if r := fetch(dan, "denied.creto-approval"); r.code == 0 {
		t.Fatalf("want his agent refused:\n%s", r)
	}
	if r := dan.tryLogin(t, "--role", "auditor"); r.code == 0 {
		t.Fatalf("want a role that he lacks refused:\n%s", r)
	}
	if r := dan.tryLogin(t, "--role", "investigator"); r.code != 0 {
		t.Fatal(r)
	}
	wantEvidence(dan, "investigated.creto-approval")
	wantText(t, dan.creto(t, "approval", "show", request), forcePush)
	dan.runClaude(t).wantRuns(t, "git status")
	wantText(t, dan.browser.Get(t, c.console("/approvals/"+request)).Body, forcePush)
	wantText(t, c.admin.browser.Get(t, c.console("/people?role=investigator")).Body, address("dan"), "investigator (from a group)")

	c.directory.removeMember(t, secops, dan)
	expect.Eventually(t, "the end of his role", func() error {
		if r := dan.try(t, "policy", "show"); r.code == 0 {
			return errors.New(r.String())
		}
		return nil
	})
	if r := fetch(dan, "late.creto-approval"); r.code == 0 {
		t.Fatalf("want him refused:\n%s", r)
	}
	dan.login(t)
}

// hireInto adds somebody who is in no team to the identity provider, in a group that may be new.
func (c *company) hireInto(t testing.TB, name, group string) *person {
	t.Helper()
	p := c.newPerson(name, "")
	if c.directory.groups[group] == "" {
		c.directory.groups[group] = c.directory.addGroup(t, group, p)
		return p
	}
	expect.NoError(t, c.directory.addUser(p))
	c.changeGroup(t, "add", group, p)
	return p
}

func (d *directory) removeMember(t testing.TB, group string, p *person) {
	t.Helper()
	_, err := d.scim(http.MethodPatch, "/Groups/"+group, object{
		"schemas":    []string{"urn:ietf:params:scim:api:messages:2.0:PatchOp"},
		"Operations": []object{{"op": "remove", "path": "members", "value": []object{{"value": p.id}}}},
	})
	expect.NoError(t, err)
}
