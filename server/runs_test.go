package server

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/accessapi"
	accesskind "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/ledger"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	approvalkind "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
	testcluster "github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/lane"
)

// findRunsTest has a CI job of ada's workload that sue started, and a plain run of bob's agent. Pushes to
// main ask the member finance and a person who has only the approver role.
type findRunsTest struct {
	*runNode
	tenant     *memberTenant
	sue, judge *person
	login      string // sue's
	job, plain *playedRun
	task, push uint64 // the job's requests; the push is pending
}

const (
	issueURL = "https://git.test/acme/app/issues/12"
	diffURL  = "https://git.test/acme/app/compare/main...agent/12"
	pullURL  = "https://git.test/acme/app/pulls/13"
)

func newFindRunsTest(t *testing.T) *findRunsTest {
	s := startMemberTenant(t)
	e := &findRunsTest{runNode: newRunNode(s.calls), tenant: s, judge: s.newPerson("judge", roles.Approver)}
	e.offerFor(kind.MaxNodeTTL, kind.MaxLease) // its runs stay open through the steps, however long those take
	e.service = e.Servers()[0].newApprovalService()
	e.byAuthority(approvalkind.Publish, &approvalkind.PublishBody{
		Hard: `@id("all") permit (principal, action, resource);`,
		Soft: `@id("push") @oversight("push") forbid (principal, action == Action::"git.push", resource) unless { context.own_branches };`,
		Chains: must(approvalkind.EncodeChains([]approvalkind.Chain{{
			Name: "push", MinAssurance: approvalkind.AssuranceSession,
			Steps: []approvalkind.Step{{
				Eligible: approvalkind.Union([]nhi.ID{s.finance.id}, []nhi.ID{e.judge.id}), Approve: 1, Deny: 1, Timeout: int64(time.Hour),
			}},
		}})),
	})
	e.signInSue()
	return e
}

func TestFindRuns(t *testing.T) {
	lane.Integration(t)
	e := newFindRunsTest(t)
	e.startRuns()
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{{"list", e.lists}, {"page", e.opensPages}, {"approval", e.showsApproval}, {"limits", e.saysLimits}, {"stop", e.stops}, {"history", e.keepsHistory}} {
		t.Run(step.name, func(t *testing.T) { e.t = t; step.run(t) })
		e.t = t
	}
}

func (e *findRunsTest) signInSue() {
	budget := accesskind.Budget{Meter: "cost_usd", Period: meterkind.Day, Limit: 1000e9, Group: "eng"}
	e.byAuthority(meterkind.Set, budget.Quota(e.tenant.team))
	e.byAuthority(accesskind.Rules, cborBody{&accesskind.RulesBody{
		Budgets: []accesskind.Budget{budget},
		Rules:   []accesskind.Rule{{Group: "eng", Account: e.tenant.team, Actions: []string{"inference.*"}, Roles: []roles.Role{roles.Member}}},
	}})
	grant := must(e.Servers()[0].newAccessService().SignIn(e.t.Context(), e.Tenant,
		accessapi.Person{Issuer: "https://idp.example.com", Subject: "1", Name: "sue", Groups: []string{"eng"}}))
	e.sue = e.tenant.signIn("sue", grant.Person, roles.Member)
	e.login = grant.Token
}

// startJob starts a run with the token of a CI job that sue started.
func (e *findRunsTest) startJob() *playedRun {
	a, ctx := e.tenant.me, e.t.Context()
	name := strings.ToLower(rand.Text())
	binding := e.send(e.authority(), workload.KindBind, &workload.BindBody{
		Name: name, Selector: workload.Selector{Issuer: "https://ci.test", Audience: "creto", Subject: name},
		Agent: a.id, Link: a.link, Account: a.account, Actions: []string{"inference.*", "sandbox.*"},
	}).GetIndex()
	token := must(registry.NewToken(rand.Reader, e.Tenant))
	digest := sha256.Sum256([]byte(token))
	must(e.service.SubmitAsNode(ctx, e.Tenant, workload.KindExchange, must((&workload.ExchangeBody{Name: name, Index: binding, Token: digest}).Encode())))
	claims, claimsDigest := approvalapi.NewAddendum([]byte(`{"user":"sue"}`))
	job := accesskind.JobBody{Name: name, Agent: a.id, Token: digest, Claims: claimsDigest, Starters: []nhi.ID{e.sue.id}}
	must(e.service.SubmitAsNode(ctx, e.Tenant, accesskind.Job, canon.MustMarshal(job), claims))
	return e.startWith(a, token)
}

func pushOf(run uint64, branch, old, new string) runspec.Push {
	return runspec.Push{
		Sandbox: run, Host: "git.test", Repository: "/acme/app.git", OwnBranches: strings.HasPrefix(branch, "agent/"),
		Updates: []runspec.Update{{Ref: "refs/heads/" + branch, Old: strings.Repeat(old, 40), New: strings.Repeat(new, 40)}},
	}
}

func (e *findRunsTest) reviewedPush() *cretov1.ApprovalAction {
	push := pushOf(e.job.id, "main", "a", "b")
	push.Reviews = []runspec.Review{{Ref: "refs/heads/main", URL: diffURL, Added: 1, Discarded: 2, Subjects: []string{"Fix <i>it"}}}
	return runAction(kind.ActionPush, push)
}

func (e *findRunsTest) startRuns() {
	e.job = e.startJob()
	e.task = e.job.do(kind.ActionTask, runspec.Task{Command: "claude -p 'Fix the issue'", Sources: []runspec.Source{
		{URL: issueURL, Title: "Crash in <b>parser", Authors: []string{"mia"}},
		{URL: "javascript:alert(1)", Title: "Review"},
	}})
	e.push = must(e.job.ask(e.reviewedPush())).GetDetail().GetApproval().GetRequestId()
	e.job.do("tool.Bash", map[string]string{"command": "make test"})
	e.job.do(kind.ActionResult, runspec.Result{Branch: "agent/12", PullRequest: pullURL, Undelivered: []string{"The push to main is waiting."}})

	e.plain = e.start(e.tenant.other)
	e.plain.do(kind.ActionCommand, runspec.Command{Argv: []string{"claude", "--managed-settings={}", "-p", "Tidy up"}})
	e.plain.do(kind.ActionCommand, runspec.Command{Argv: []string{"git", "status"}})
	e.plain.do(kind.ActionPush, pushOf(e.plain.id, "agent/tidy", "0", "1"))
	e.plain.do(kind.ActionPush, pushOf(e.plain.id, "agent/gone", "0", "1"))
	e.plain.do(kind.ActionPush, pushOf(e.plain.id, "agent/gone", "1", "0"))
	must(e.plain.ask(runAction(kind.ActionPush, pushOf(e.plain.id, "agent/unreported", "0", "1"))))

	e.failAttempts(1)
	e.failWithoutGateway()
}

// failWithoutGateway has the node refuse a run of ada's agent, which no list must show.
func (e *findRunsTest) failWithoutGateway() {
	attempt := &kind.CreateBody{Template: e.template.Name, Timeout: 1e9, Wait: 60e9, Network: kind.NetworkPolicy, Secrets: []string{kind.RunSecret}}
	batch := e.tenant.me.NewBatch()
	e.check(batch.Add(kind.Create, must(attempt.Encode())))
	run := &playedRun{runNode: e.runNode, id: must(batch.Send(e.t.Context()))[0].Index, by: e.tenant.me}
	run.commit(kind.Sample, &kind.SampleBody{Claim: run.id, End: kind.EndStartFailed, Message: runspec.NoGateway})
}

// failAttempts makes ada's agent wait in vain for runs of a template that no node serves.
func (e *findRunsTest) failAttempts(n int) {
	unserved := *e.template
	unserved.Name = "unserved"
	e.byAuthority(kind.SetTemplate, &unserved)
	attempt := &kind.CreateBody{Template: unserved.Name, Timeout: 1e9, Wait: 1e9, Network: kind.NetworkPolicy, Secrets: []string{kind.RunSecret}}
	batch := e.tenant.me.NewBatch()
	for range n {
		e.check(batch.Add(kind.Create, must(attempt.Encode())))
	}
	last := must(batch.Send(e.t.Context()))[n-1].Index
	e.Clock.Advance(2 * time.Second)
	eventually(e.t, "the end of the attempts", func() bool { return e.state(&playedRun{id: last}) == "expired" })
}

func (e *findRunsTest) list(token, cursor string) *cretov1.ListRunsResponse {
	req := &cretov1.ListRunsRequest{Tenant: e.Tenant[:], PageSize: 1, Cursor: cursor}
	return must(cretov1.NewRunServiceClient(e.dial(0, token, false)).ListRuns(e.t.Context(), req))
}

func (e *findRunsTest) listAll(token string) (ids []uint64) {
	for page := e.list(token, ""); ; page = e.list(token, page.GetNextCursor()) {
		for _, run := range page.GetRuns() {
			ids = append(ids, run.GetSandbox().GetClaim())
		}
		if page.GetNextCursor() == "" {
			return ids
		}
	}
}

// cli runs a command with a token, and returns all its output.
func (e *findRunsTest) cli(token string, args ...string) (string, error) {
	cmd := exec.CommandContext(e.t.Context(), must(testcluster.Binary(e.Dir)), args...)
	cmd.Env = []string{"HOME=" + e.Dir, "CRETO_ADDR=" + e.Servers()[0].GRPCAddr(), "CRETO_CA=" + e.AdminSVID.Bundle, "CRETO_TOKEN=" + token, "CRETO_TENANT=" + e.Tenant.String()}
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%w: %s", err, out)
	}
	return string(out), err
}

func (e *findRunsTest) lacks(text string, unwanted ...string) {
	e.t.Helper()
	for _, word := range unwanted {
		if strings.Contains(text, word) {
			e.t.Errorf("got %q in:\n%s", word, text)
		}
	}
}

func (e *findRunsTest) lists(t *testing.T) {
	s := e.tenant
	for name, c := range map[string]struct {
		token string
		want  []uint64
	}{
		"the owner":            {s.ada.session, []uint64{e.job.id}},
		"the starter":          {e.sue.session, []uint64{e.job.id}},
		"the starter's login":  {e.login, []uint64{e.job.id}},
		"another member":       {s.bob.session, []uint64{e.plain.id}},
		"that member's agent":  {s.other.token, []uint64{e.plain.id}},
		"an approver":          {s.finance.session, nil},
		"a role for sandboxes": {s.ReadToken, []uint64{e.plain.id, e.job.id}},
	} {
		if got := e.listAll(c.token); !slices.Equal(got, c.want) {
			t.Errorf("%s: got runs %v, want %v", name, got, c.want)
		}
	}
	plain := e.list(s.bob.session, "").GetRuns()[0]
	if plain.GetTask().GetCommand() != "claude -p 'Tidy up'" || !slices.Equal(plain.GetBranches(), []string{"agent/tidy"}) || plain.GetPartial() {
		t.Errorf("got %v, want the last command that is not git, and the branch that exists", plain)
	}
	byOperator := must(cretov1.NewRunServiceClient(e.dial(0, "", true)).ListRuns(t.Context(), &cretov1.ListRunsRequest{Tenant: e.Tenant[:]}))
	if len(byOperator.GetRuns()) != 2 {
		t.Errorf("an operator got %v, want both runs", byOperator)
	}
	e.lacks(byOperator.String(), "Tidy", "agent/", "parser", "-agent")

	ada := s.console(t, s.ada)
	e.contains(ada(200, "overview", nil), `/runs"`)
	page := ada(200, "runs", nil)
	e.contains(page, "Crash in &lt;b&gt;parser", "waiting for approval", "agent/12", `href="`+pullURL, "leaves out 1 attempt")
	e.lacks(page, "Tidy", "unserved")
	e.contains(must(e.cli(e.login, "sandbox", "runs")), "Crash in <b>parser", "agent/12", pullURL, "The push to main is waiting.")
}

func (e *findRunsTest) opensPages(t *testing.T) {
	s, path := e.tenant, fmt.Sprint("sandboxes/", e.job.id)
	for p, stops := range map[*person]bool{s.ada: true, e.sue: true, s.finance: false, e.judge: false} {
		page := s.console(t, p)(200, path, nil)
		e.contains(page, `href="`+issueURL, "Crash in &lt;b&gt;parser", "agent/12", `href="`+pullURL, "make test", "The push to main is waiting.", "Job started by</dt><dd><div><bdi>sue")
		e.lacks(page, `href="javascript`, "ZgotmplZ")
		if strings.Contains(page, "Stop run") != stops {
			t.Errorf("%s: got a stop button = %t", p.name, !stops)
		}
	}
	s.console(t, s.bob)(403, path, nil)
	for _, p := range []*person{e.sue, s.finance, e.judge} {
		s.console(t, p)(403, fmt.Sprint("sandboxes/", e.plain.id), nil)
	}
	e.contains(must(e.cli(e.login, "sandbox", "show", fmt.Sprint(e.job.id))), "Crash in <b>parser", "agent/12", "receipt not verified")
	e.contains(must(e.cli(s.other.token, "sandbox", "show", fmt.Sprint(e.plain.id))), "Tidy up", "agent/tidy", "receipt verified")
	if out, err := e.cli(e.login, "sandbox", "show", fmt.Sprint(e.plain.id)); err == nil {
		t.Errorf("a login shows another person's run:\n%s", out)
	}
}

func (e *findRunsTest) showsApproval(t *testing.T) {
	s := e.tenant
	page := s.console(t, s.finance)(200, fmt.Sprint("approvals/", e.push), nil)
	e.contains(page, `href="`+issueURL, "Crash in &lt;b&gt;parser", "mia", `href="`+diffURL, "Fix &lt;i&gt;it", "This push discards 2 commits",
		fmt.Sprint("/sandboxes/", e.job.id))
	e.lacks(page, "can be a force-push")
	e.contains(must(e.cli(s.ReadToken, "approval", "show", fmt.Sprint(e.push))), issueURL, "diff "+diffURL, "This push discards 2 commits")

	// The same agent makes the same request outside the run.
	token := e.newToken(registry.TokenCreateBody{Agent: s.me.id, Link: s.me.link, Account: s.me.account, Actions: []string{"approval.*"}})
	forged := must(cretov1.NewApprovalServiceClient(e.dial(0, token, false)).RequestApproval(t.Context(), &cretov1.RequestApprovalRequest{
		Tenant: e.Tenant[:], Action: e.reviewedPush(), IdempotencyKey: rand.Text(),
	})).GetDetail().GetApproval().GetRequestId()
	page = s.console(t, s.finance)(200, fmt.Sprint("approvals/", forged), nil)
	e.contains(page, "can be a force-push")
	e.lacks(page, `href="https://git.test`, "Crash in", "This push discards", "/sandboxes/")
	e.lacks(must(e.cli(s.ReadToken, "approval", "show", fmt.Sprint(forged))), issueURL, "This push discards")
}

// saysLimits buries the pushes of bob's run under requests.
func (e *findRunsTest) saysLimits(t *testing.T) {
	s := e.tenant
	for range 400 {
		must(e.plain.ask(runAction("tool.Read", map[string]string{"file_path": "a"})))
	}
	if got := e.list(s.bob.session, "").GetRuns()[0]; !got.GetPartial() || len(got.GetBranches()) > 0 || got.GetTask() == nil {
		t.Errorf("got %v, want the task and a partial result", got)
	}
	e.contains(s.console(t, s.bob)(200, fmt.Sprint("sandboxes/", e.plain.id), nil), "agent/tidy</bdi></div>")
}

func (e *findRunsTest) state(r *playedRun) string {
	req := &cretov1.GetRunRequest{Tenant: e.Tenant[:], Claim: r.id}
	resp := must(cretov1.NewRunServiceClient(e.admin).GetRun(e.t.Context(), req))
	if resp.GetRead().GetTimeNs() == 0 {
		e.t.Error("the answer does not say as of when it was read")
	}
	return resp.GetRun().GetState()
}

func (e *findRunsTest) stops(t *testing.T) {
	s := e.tenant
	stop := func(p *person, r *playedRun, want int) {
		t.Helper()
		s.console(t, p)(want, fmt.Sprint("runs/", r.id, "/stop"), url.Values{})
	}
	for _, p := range []*person{s.finance, e.judge, s.bob, s.newPerson("auditor", roles.Auditor)} {
		stop(p, e.job, 403)
	}
	_, err := cretov1.NewRunServiceClient(e.dial(0, e.login, false)).StopRun(t.Context(), &cretov1.StopRunRequest{Tenant: e.Tenant[:], Claim: e.plain.id})
	if status.Code(err) != codes.PermissionDenied {
		t.Errorf("a login stops another person's run: got %v, want permission denied", err)
	}
	// The ledger checks again: the person, and that a voter signs.
	if _, err := e.service.SubmitAsNode(t.Context(), e.Tenant, kind.Stop, must((&kind.StopBody{Claim: e.job.id, Human: s.finance.id}).Encode())); err == nil {
		t.Error("the ledger stops a run for its approver")
	}
	e.try(e.admin, e.node.key, e.event(e.Tenant, e.node.id, kind.Stop, &kind.StopBody{Claim: e.job.id, Human: s.ada.id}))
	if got := e.state(e.job); got != "running" {
		t.Fatalf("got %s after the refusals, want running", got)
	}

	second := e.startJob()
	stop(e.sue, e.job, 303)
	stop(s.ada, e.job, 303) // a repetition is no error
	if got := []string{e.state(e.job), e.state(second)}; !slices.Equal(got, []string{"stopping", "running"}) {
		t.Errorf("got %v, want only the first run to stop", got)
	}
	e.job.sample(kind.EndKilled)
	e.contains(s.console(t, s.ada)(200, fmt.Sprint("sandboxes/", e.job.id), nil), ">stopped<", "Stopped by <bdi>sue")
	stop(s.bob, e.plain, 303)
	e.plain.sample(kind.EndKilled)

	for code, want := range []string{"finished", "failed"} {
		r := e.startJob()
		r.commit(kind.Sample, &kind.SampleBody{Claim: r.id, Sequence: r.samples + 1, End: kind.EndKilled, Message: runspec.ExitMessage(int32(code))})
		if got := e.state(r); got != want {
			t.Errorf("got %s after exit code %d, want %s", got, code, want)
		}
	}

	killed := make(chan string, 1)
	go func() {
		out, err := e.cli(e.login, "sandbox", "kill", fmt.Sprint(second.id))
		killed <- fmt.Sprint(out, err)
	}()
	eventually(t, "the stop", func() bool { return len(killed) > 0 || e.state(second) == "stopping" })
	second.sample(kind.EndKilled)
	e.contains(<-killed, "stopped", "killed", "<nil>")
}

// keepsHistory: the registry forgets a job's starters with its token.
func (e *findRunsTest) keepsHistory(t *testing.T) {
	e.Clock.Advance(8 * 24 * time.Hour)
	eventually(t, "the deletion of the job's token", func() (deleted bool) {
		e.check(e.service.Current(t.Context(), e.Tenant, func(state *approvalapi.State) error {
			deleted = registry.TokenProvenance(ledger.RegistryView(state.View), sha256.Sum256([]byte(e.job.creator))).Job == 0
			return nil
		}))
		return deleted
	})
	sue := e.tenant.console(t, e.tenant.signIn("sue", e.sue.id, roles.Member))
	e.contains(sue(200, "runs", nil), "Crash in &lt;b&gt;parser", "stopped")

	e.byAuthority(registry.KindErase, &registry.EraseBody{Index: e.task})
	e.lacks(sue(200, fmt.Sprint("sandboxes/", e.job.id), nil), "Crash in", issueURL)
}

// A page of runs examines 10,000 sandboxes, and then says that it stopped.
func TestFindRunsAmongManySandboxes(t *testing.T) {
	lane.Long(t)
	s := startMemberTenant(t)
	e := &findRunsTest{runNode: newRunNode(s.calls), tenant: s}
	run := e.start(s.me)
	run.sample(kind.EndIdle)
	for range 101 {
		e.failAttempts(100)
	}
	started := time.Now()
	first := e.list(s.ada.session, "")
	t.Logf("a page took %v", time.Since(started))
	if len(first.GetRuns()) > 0 || !first.GetSearchLimited() || first.GetOmittedAttempts() != 10_000 {
		t.Errorf("got %v, want an empty page at the limit", first)
	}
	if got := e.listAll(s.ada.session); !slices.Equal(got, []uint64{run.id}) {
		t.Errorf("got runs %v, want %d", got, run.id)
	}
}
