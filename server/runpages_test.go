package server

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/evidence/controls"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	approvalkind "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
	"github.com/creto-systems/creto/test/fakes/smtp"
	"github.com/creto-systems/creto/test/lane"
)

const (
	runRepository = "https://git.test/acme/app.git"
	mergesAlone   = "the base branch allows self-approval by whoever started the run, because it needs only one approval"
)

// runPagesTest has a job whose push to main waits for the judge, and a run of bob's agent that has ended.
type runPagesTest struct {
	*findRunsTest
	relay *smtp.Server
	pull  uint64 // the job's request
}

func newRunPagesTest(t *testing.T) *runPagesTest {
	e := &runPagesTest{findRunsTest: newFindRunsTest(t), relay: smtp.Start(t)}
	e.auditor = e.withRole(roles.Auditor)
	channels := &channelTest{approvalTest: &approvalTest{budgetTest: &budgetTest{cluster: e.cluster}, approvers: []nhi.ID{e.judge.id}}}
	channels.setApprover(0)
	channels.addEmail(e.relay.Addr)

	e.job = e.startJob()
	command := func(argv ...string) { e.job.do(kind.ActionCommand, runspec.Command{Sandbox: e.job.id, Argv: argv}) }
	rule := &runspec.MergeRule{Base: "main", Approvals: 1}
	command(runspec.CloneCommand(runRepository, "app")...)
	e.task = e.job.do(kind.ActionTask, runspec.Task{
		Repository: runRepository, Command: "claude -p 'Fix the issue'", Merge: rule,
		Sources: []runspec.Source{{URL: issueURL, Title: "Crash in the parser, see https://evil.test/login", Authors: []string{"mia"}}},
	})
	command("claude", "--managed-settings={}", "-p", "Fix the issue")
	e.job.do("tool.Bash", map[string]string{"command": "make test"})
	command("git", "reset", "--hard")
	command("git", "worktree", "list", "--porcelain")
	e.job.do(kind.ActionPush, pushOf(e.job.id, "agent/12", "0", "b"))
	e.pull = e.job.do(kind.ActionPullRequest, runspec.PullRequest{Repository: runRepository, Head: "agent/12", Base: "main", Title: "Fix", Merge: rule})
	e.job.do(kind.ActionPullRequest, runspec.PullRequest{Repository: runRepository, Number: 13, Text: "Done", Comment: true, Merge: rule})
	e.push = must(e.job.ask(e.reviewedPush())).GetDetail().GetApproval().GetRequestId()
	e.job.sample("")

	e.plain = e.start(e.tenant.other)
	e.plain.do(kind.ActionCommand, runspec.Command{Argv: []string{"claude", "-p", "Tidy up"}})
	e.plain.do(kind.ActionPullRequest, runspec.PullRequest{Repository: runRepository, Head: "agent/tidy", Base: "main"}) // as in release 0.7
	e.plain.sample(kind.EndIdle)
	return e
}

func TestRunPages(t *testing.T) {
	lane.Integration(t)
	e := newRunPagesTest(t)
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{{"deadline", e.showsDeadline}, {"list", e.filtersList}, {"page", e.leadsWithWork}, {"approved", e.namesPeople}, {"record", e.countsMerges}} {
		t.Run(step.name, func(t *testing.T) { e.t = t; step.run(t) })
		e.t = t
	}
}

func (e *runPagesTest) inOrder(text string, parts ...string) {
	e.t.Helper()
	rest := strings.Join(strings.Fields(text), " ")
	for _, part := range parts {
		_, after, found := strings.Cut(rest, part)
		if !found {
			e.t.Fatalf("%q is missing or out of order in:\n%s", part, text)
		}
		rest = after
	}
}

// The sandbox lives for an hour, like the request, so the run stops waiting five minutes before its end.
func (e *runPagesTest) showsDeadline(t *testing.T) {
	run := must(cretov1.NewRunServiceClient(e.admin).GetRun(t.Context(), &cretov1.GetRunRequest{Tenant: e.Tenant[:], Claim: e.job.id}))
	deadline := time.Unix(0, run.GetRun().GetSandbox().GetSession().GetExpiresNs()).Add(-5 * time.Minute).UTC()
	element := `<time datetime="` + deadline.Format(time.RFC3339)
	finance := e.tenant.console(t, e.tenant.finance)
	e.contains(finance(200, fmt.Sprint("approvals/", e.push), nil), "Decide by</dt><dd>"+element, "Times out "+element, "The run then stops waiting")
	e.inOrder(finance(200, fmt.Sprint("approvals/", e.push), nil), "Crash in", ">Diff<", `<details id="arguments">`, `value="approve"`)
	e.contains(finance(200, "approvals", nil), "due "+element)
	e.contains(finance(200, "overview", nil), "due "+element)

	shown := must(e.cli(e.tenant.ReadToken, "approval", "show", fmt.Sprint(e.push)))
	e.inOrder(shown, " deadline ", deadline.Format("15:04:05"), "(the run stops waiting if undecided)", "claim before", deadline.Format("15:04:05"))
	e.contains(must(e.cli(e.tenant.ReadToken, "approval", "list", "--state", "pending")), deadline.Format("15:04:05"))

	eventually(t, "the mail", func() bool { return len(e.relay.Mails()) > 0 })
	mail := e.relay.Mails()[0].Body
	e.contains(mail, `Task: "Crash in the parser, see https[:]//evil[.]test/login"`, `Branch: "main"`, "Warning: This push discards 2 commits.", "Decide by: "+deadline.Format("2006-01-02 15:04"))
	e.lacks(mail, "git.test", "Fix <i>it")
}

func (e *runPagesTest) filtersList(t *testing.T) {
	auditor := e.tenant.console(t, e.tenant.newPerson("auditor", roles.Auditor))
	e.contains(auditor(200, "runs", nil), "waiting for approval", runRepository, "started by <bdi>sue", "Tidy up")
	for _, query := range []string{"state=waiting", "state=running", "q=SUE", "q=acme/app", "q=parser"} {
		page := auditor(200, "runs?"+query, nil)
		e.contains(page, "Crash in")
		e.lacks(page, "Tidy up")
	}
	e.contains(auditor(200, "runs?state=waiting&q=tidy", nil), "No matching runs")
	e.contains(e.tenant.console(t, e.tenant.bob)(200, "runs?q=parser", nil), "No matching runs")
}

func (e *runPagesTest) leadsWithWork(t *testing.T) {
	s := e.tenant
	path := fmt.Sprint("sandboxes/", e.job.id)
	owner := s.console(t, s.ada)(200, path, nil)
	e.inOrder(owner, "waiting for approval", `href="#egress-decisions"`, mergesAlone, "Crash in", "sue", "None recorded", "make test", "create refs/heads/agent/12",
		"git reset --hard", "2 git commands with the form", "git clone", "git worktree list", "comment on pull request 13", `id="egress-decisions"`)
	guest := s.console(t, e.judge)(200, path, nil)
	e.inOrder(guest, mergesAlone, "make test", "git reset --hard", "comment on pull request", "2 git commands with the form", "git clone", "git worktree list")
	e.lacks(guest, `href="#egress`, `[&#34;`, `{&#34;`, "managed-settings")
	e.contains(s.console(t, s.bob)(200, fmt.Sprint("sandboxes/", e.plain.id), nil), "it is unknown whether the base branch allows self-approval", "starter is recorded")
}

func (e *runPagesTest) namesPeople(t *testing.T) {
	e.decide(&namedIdentity{id: e.judge.id}, approvalkind.AssuranceSession, approvalkind.Approve, e.push)
	claim := &cretov1.ClaimApprovalRequest{Tenant: e.Tenant[:], RequestId: e.push, Action: e.reviewedPush(), ExecutionId: rand.Text()}
	e.job.executed(e.push, must(e.job.actions.ClaimApproval(t.Context(), claim)).GetFencingToken())
	page := e.tenant.console(t, e.sue)(200, fmt.Sprint("sandboxes/", e.job.id), nil)
	e.contains(page, "Approvers</dt><dd><div><bdi>"+e.judge.id.String())
	e.lacks(page, "waiting for approval")

	e.job.do(kind.ActionResult, runspec.Result{Branch: "agent/12", PullRequest: pullURL})
	e.job.sample(kind.EndKilled)
	text := e.text(must(e.job.tryDownload(e.auditor)))
	e.inOrder(text, "Crash in", "command claude", "command git reset --hard", "result branch agent/12", "comment on pull request 13", mergesAlone,
		"1 tool.Bash", "move refs/heads/main", `starter "sue"`, "approvers approved by human "+e.judge.id.String(), "git 2 with the form of Creto's own commands: 1 clone, 1 worktree")
	e.lacks(text, "git clone")
	e.contains(e.text(must(e.job.tryDownload(e.dial(0, e.job.creator, false)))), "starter not named in this file", "approvers not named in this file")
	e.contains(e.text(must(e.plain.tryDownload(e.auditor))), "warning it is unknown whether the base branch allows self-approval", "approvers none")
}

func (e *runPagesTest) countsMerges(t *testing.T) {
	safe := e.start(e.tenant.other)
	safe.do(kind.ActionPullRequest, runspec.PullRequest{Head: "agent/safe", Merge: &runspec.MergeRule{Base: "main", Approvals: 2}})
	const counts = "allowed self-approval: 1; for which that is unknown: 1"
	record := e.controlRecord(controls.Request{})
	record.want(controls.EscapesFile, "operation rules", "git.pull_request|starter-can-merge-alone", "git.pull_request|merge-rule-unknown")
	e.contains(strings.Join(record.Lines(), "\n"), counts)
	e.contains(string(record.read(controls.ReportFile)), counts, "Open a draft pull request", mergesAlone, "did not record the rule")

	e.byAuthority(registry.KindErase, &registry.EraseBody{Index: e.pull})
	record = e.controlRecord(controls.Request{})
	e.contains(string(record.read(controls.ReportFile)), counts, "Merge: "+runspec.SelfApproval+"<")
}

// serve returns the URL under which a browser reads the tenant's pages as a person.
func (e *runPagesTest) serve(t *testing.T, p *person) string {
	server := httptest.NewServer(&httputil.ReverseProxy{Transport: e.browser(), Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Host = consoleHost
		r.Out.Host = consoleHost
		r.Out.AddCookie(&http.Cookie{Name: "__Host-creto-session", Value: p.session})
	}})
	t.Cleanup(server.Close)
	return fmt.Sprintf("%s/console/t/%s/", server.URL, e.Tenant)
}

func TestRunPagesInChromium(t *testing.T) {
	lane.System(t)
	lane.Reads(t, "test/console/testdata/runs.mjs")
	cmd := exec.CommandContext(t.Context(), lane.Program(t, "node"), "../test/console/testdata/runs.mjs")
	chromium := lane.Program(t, "chromium")
	modules := must(filepath.Abs("../bin/browser"))
	_, err := os.Stat(filepath.Join(modules, "node_modules", ".ready"))
	if err != nil {
		lane.Missing(t, "playwright-core and axe-core are not installed; run make browser-env")
	}
	e := newRunPagesTest(t)
	cmd.Env = append(os.Environ(), "CRETO_CHROMIUM="+chromium, "CRETO_BROWSER_MODULES="+modules,
		"OWNER_URL="+e.serve(t, e.tenant.ada), "APPROVER_URL="+e.serve(t, e.judge), fmt.Sprint("RUN=", e.job.id), fmt.Sprint("REQUEST=", e.push))
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
}
