//go:build linux

package company

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
)

// whereItRuns: Ada's agent force-pushes. Ben sees the repository and the branch, and his approval does
// not follow the agent to another repository. A path is judged from the directory of its call.
func whereItRuns(t *testing.T, c *company) {
	ada, ben := c.people["ada"], c.people["ben"]
	for _, name := range []string{"shop", "vault"} {
		expect.NoError(t, os.MkdirAll(ada.path(name+"/.git/objects"), 0o700))
		expect.NoError(t, os.MkdirAll(ada.path(name+"/.git/refs"), 0o700))
		ada.write(t, name+"/.git/HEAD", "ref: refs/heads/fix-cart\n")
		ada.write(t, name+"/.git/config", "[remote \"origin\"]\n\turl = https://ada:hunter2@git.example.com/acme/"+name+".git\n")
	}
	ada.login(t)
	ben.signIn(t)
	session := ada.runClaude(t)
	session.dir = ada.path("shop")
	request := session.wantWaits(t, forcePush)
	page := ben.browser.Get(t, c.console("/approvals/"+request)).Body
	wantText(t, page, "git.example.com/acme/shop", "fix-cart", session.dir, "claude 2.1.358")
	if strings.Contains(page, "hunter2") {
		t.Error("the page has the remote's password")
	}
	ben.decide(t, request, "approve")

	session.dir = ada.path("vault")
	ben.decide(t, session.wantWaits(t, forcePush), "deny")
	session.dir = ada.path("shop/src")
	session.wantRuns(t, forcePush)
	session.wantRuns(t, "rm -rf "+ada.path("shop/node_modules"))
	session.dir = "/home/ada"
	ben.decide(t, session.wantWaits(t, "rm -rf Documents"), "deny")

	var calls []struct{ Index, Where string }
	ada.cretoJSON(t, &calls, "activity", "push", "--where", "acme/shop")
	if len(calls) != 1 || calls[0].Index != request || calls[0].Where != "git.example.com/acme/shop fix-cart" {
		t.Errorf("got the calls %+v, want request %s with its repository and branch", calls, request)
	}
	name := request + ".creto-approval"
	c.evidence.auditor.write(t, name, c.evidence.auditor.browser.Get(t, c.console("/approvals/"+request+"/evidence")).Body)
	c.evidence.verify(t, name, forcePush)
}

// ownPrograms: Ada writes a program that calls a model with tools. It is refused until the operator
// allows that for her team. Then it runs on her budget, and the doctor says so.
func ownPrograms(t *testing.T, c *company) {
	ada := c.people["ada"]
	ada.login(t)
	wantText(t, ada.try(t, "run", "--", "/bin/true").stderr, "ask an admin to set other_programs")

	c.operator.edit(t, "name: engineering,", "name: engineering, other_programs: true,")
	c.operator.creto(t, "setup", "creto.yaml", "--yes")
	wantText(t, ada.creto(t, "run", "--", "/bin/true"), "runs without supervision")
	program := c.modelsAt(c.hosts[0], ada.token)
	program.claude(t, "", object{"messages": []object{
		{"role": "user", "content": "What time is it?"},
		{"role": "assistant", "content": []object{{"type": "tool_use", "id": "toolu_clock", "name": "clock", "input": object{}}}},
		{"role": "user", "content": []object{{"type": "tool_result", "tool_use_id": "toolu_clock", "content": "Noon."}}},
	}}).want(t, http.StatusOK)
	wantText(t, ada.try(t, "run", "--", "npx", "claude").stderr, "pass --client claude")
	wantText(t, c.operator.authority.creto(t, "doctor", "--tenant-only"), "a program ran without a hook", `agent "ada-agent" with "true"`)

	c.operator.edit(t, " other_programs: true,", "")
	c.operator.creto(t, "setup", "creto.yaml", "--yes")
	wantText(t, ada.try(t, "run", "--", "/bin/true").stderr, "ask an admin to set other_programs")
}

// missingHook is reported for a day, so later chapters leave it too.
var missingHook = fault{doctor: []string{`^hooks: .*ended a session that had no working hook.*"cleo-agent" with "claude"`}}

// hookStopsWorking: a new version of Cleo's client ignores hooks. Her session ends at the model's first
// answer, and the admins are told.
func hookStopsWorking(t *testing.T, c *company) {
	cleo := c.people["cleo"]
	cleo.login(t)
	session := cleo.startClaude(t)
	for _, dir := range []string{".claude/sessions", ".claude/projects/shop"} {
		expect.NoError(t, os.MkdirAll(cleo.path(dir), 0o700))
	}
	cleo.write(t, ".claude/sessions/client.json", fmt.Sprintf(`{"pid": %d, "sessionId": "new"}`, session.pid))
	cleo.write(t, ".claude/projects/shop/new.jsonl", `{"message":{"role":"assistant"}}`)
	expect.Until(t, "the client has ended", func() bool { return syscall.Kill(session.pid, 0) != nil })
	wantText(t, fmt.Sprint(session.exit()), "the session had no working hook")
	wantText(t, c.admin.awaitMail(t, "Alert: hooks").Body, "no working hook", "creto doctor --tenant-only")
}
