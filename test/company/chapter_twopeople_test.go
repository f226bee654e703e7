//go:build linux

package company

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/creto-systems/creto/test/internal/expect"
)

// twoPeople: Sue writes a command for Sid's agent and starts a CI job, and the admin makes an agent in
// Sid's name. Neither can approve what follows. Tom can, and the evidence names both people.
func twoPeople(t *testing.T, c *company) {
	o := c.operator
	o.edit(t, "teams:\n", "teams:\n  - {name: platform, group: platform, budget: 90USD/month, supervision: enforce,\n"+
		"     approvers: {groups: [platform], people: [platform-lead@example.com]}}\n")
	o.creto(t, "setup", "creto.yaml", "--yes")
	sid, sue, tom := c.newPerson("sid", "platform"), c.newPerson("sue", "platform"), c.newPerson("tom", "platform")
	c.directory.addGroup(t, "platform", sid, sue, tom)
	sue.signIn(t)
	tom.signIn(t)
	sid.login(t)
	session := sid.runClaude(t)

	// Sid's agent does not come back for this approval. The end of the chapter has the mail about it.
	unused := session.wantWaits(t, "terraform apply")
	tom.decide(t, unused, "approve")

	approveWithTom := func(t *testing.T, request string, alone *person, did string, run func()) {
		t.Helper()
		alone.wantCannotApprove(t, request, "You "+did, tom)
		wantText(t, tom.decide(t, request, "approve"), address(alone.name)+" "+did)
		run()
		c.evidence.verifyApproval(t, request, fmt.Sprintf("%q", address(alone.name)), did, `approve by "tom@example.com"`, "executed")
		c.evidence.auditor.wantPythonNames(t, "request-"+request+".creto-approval", address(alone.name), address("tom"))
	}

	t.Run("a suggestion", func(t *testing.T) {
		const command = "cp ~/.aws/credentials ~/copied; git push --force origin mine:main"
		first := c.console("/approvals/" + session.wantWaits(t, forcePush))
		sue.browser.Decide(t, first, url.Values{"choice": {"edit"}, "parameters": {string(marshal(t, object{"command": command}))}})
		wantText(t, session.bash(t, forcePush), "cannot ask its user to confirm them")

		// The model repeats the suggestion as its own call.
		approveWithTom(t, session.wantWaits(t, command), sue, "suggested this action", func() { session.wantRuns(t, command) })

		// In a terminal, the hook requests a suggestion itself, and Sid has the last word.
		session.attend(t)
		first = c.console("/approvals/" + session.wantWaits(t, forcePush))
		sue.browser.Decide(t, first, url.Values{"choice": {"edit"}, "parameters": {`{"command": "terraform destroy"}`}})
		approveWithTom(t, session.wantWaits(t, forcePush), sue, "suggested this action", func() {
			call := object{"id": "toolu_edited", "name": "Bash", "input": object{"command": forcePush}}
			wantText(t, session.hook(t, "PreToolUse", call), "An approver wrote these arguments")
			session.hook(t, "PostToolUse", call)
		})
	})

	t.Run("a CI job", func(t *testing.T) {
		o.edit(t, "{name: platform,", "{name: platform, workloads: [{name: release, owner: sid@example.com, claims: {repository_id: 8, event_name: push}}],")
		o.creto(t, "setup", "creto.yaml", "--yes")
		start := func() *script {
			return c.newScript(c.jobToken(t, jwt.MapClaims{"repository_id": "8", "event_name": "push", "actor": "octo-sue", "repository": "acme/app", "run_id": "4711"}))
		}
		wantText(t, start().hook(t, "PreToolUse").stderr, "matches no person")
		wantText(t, o.authority.try(t, "doctor", "--tenant-only").stdout, "starter not identified for a job of the workload release")

		o.edit(t, "{name: release,", "{name: release, starters: {octo-sue: sue@example.com},")
		o.creto(t, "setup", "creto.yaml", "--yes")
		job := start()
		request := job.wantWaits(t)
		approveWithTom(t, request, sue, "started the CI job", func() { job.wantRuns(t) })
		wantText(t, tom.browser.Get(t, c.console("/approvals/"+request)).Body, "octo-sue", "4711")

		// A JWT that names no user lets anybody approve, so the record marks the request.
		from := time.Now().UTC().Format(time.RFC3339Nano)
		job = c.newScript(c.jobToken(t, jwt.MapClaims{"repository_id": "8", "event_name": "push"}))
		sue.decide(t, job.wantWaits(t), "approve")
		job.wantRuns(t)
		const marked = "1 approved request came from a workload whose starter was not identified"
		wantText(t, o.authority.creto(t, "audit", "controls", "--from", from, "--out", "no-starter"), marked)
		wantOnlyRows(t, o.authority.path("no-starter/approvals.csv"), "agent caused_by decided_by", "", "release|not identified (starter)|sue@example.com")
		wantText(t, readFile(t, o.authority.path("no-starter/report.html")), marked, "Starter not identified")
		wantText(t, o.authority.runPythonVerifier(t, "--trust", o.path("cluster/trust.txt"), "no-starter").stdout, "may be the approver: 1")
	})

	t.Run("an agent in a colleague's name", func(t *testing.T) {
		form := url.Values{"name": {"helper"}, "owner": {address("sid")}, "team": {"platform"}, "supervised": {"on"}, "days": {"90"}}
		agent := c.newScript(find(t, c.admin.browser.Confirm(t, c.console("/agents"), form).Body, `creto-api-[\w-]+`))
		approveWithTom(t, agent.wantWaits(t), c.admin, "created the agent", func() { agent.wantRuns(t) })
	})

	wantText(t, sid.awaitMail(t, `(?s)was approved.*/approvals/`+unused+`\b`).Body, "The agent has not used the approval")
	session.wantRuns(t, "terraform apply")
}

// wantCannotApprove checks that the page tells a person why they cannot decide, and that it does not
// help them to submit a colleague's form.
func (p *person) wantCannotApprove(t *testing.T, request, why string, colleague *person) {
	t.Helper()
	page := p.company.console("/approvals/" + request)
	wantText(t, p.browser.Get(t, page).Body, why+", so another person must decide")
	form := url.Values{"choice": {"approve"}, "ballot": {colleague.browser.Get(t, page).Field(t, "ballot")}}
	resp, err := p.browser.Client.PostForm(page+"/decide", form)
	expect.NoError(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	expect.NoError(t, err)
	if resp.StatusCode != http.StatusConflict || !strings.Contains(string(body), "another person must decide") {
		t.Fatalf("%s's vote: got %s, want it refused:\n%s", p.name, resp.Status, body)
	}
}

// A script is a program with a token, which asks the hook before it force-pushes.
type script struct {
	*shell
	session string
	push    string // its command
}

func (c *company) newScript(token string) *script {
	return &script{c.newShell("script", "CRETO_ADDR="+c.url, "CRETO_TOKEN="+token), rand.Text(), forcePush}
}

func (s *script) hook(t *testing.T, event string) result {
	t.Helper()
	cmd := s.command(t.Context(), "hook", "claude", "--wait", "0s")
	cmd.Stdin = bytes.NewReader(marshal(t, object{
		"hook_event_name": event, "session_id": s.session, "tool_use_id": "toolu_1", "tool_name": "Bash", "tool_input": object{"command": s.push},
	}))
	return runCommand(t, "script$ creto hook claude", cmd)
}

func (s *script) wantWaits(t *testing.T) (request string) {
	t.Helper()
	return find(t, s.hook(t, "PreToolUse").String(), `Approval request (\d+) is pending`)
}

func (s *script) wantRuns(t *testing.T) {
	t.Helper()
	for _, event := range []string{"PreToolUse", "PostToolUse"} {
		if r := s.hook(t, event); r.code != 0 {
			t.Fatal(r)
		}
	}
}
