package server

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/toolcheck"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/lane"
)

// holdAbove makes one approver decide the payments above an amount.
func (a *approvalTest) holdAbove(amount int) {
	step := kind.Step{Eligible: a.approvers[:1], Approve: 1, Deny: 1, Timeout: int64(time.Hour)}
	a.byAuthority(kind.Publish, &kind.PublishBody{
		Hard:   `@id("all") permit (principal, action, resource);`,
		Soft:   fmt.Sprintf(`@id("large") @oversight("finance") forbid (principal, action == Action::"pay", resource) when { context.amount > %d };`, amount),
		Chains: must(kind.EncodeChains([]kind.Chain{{Name: "finance", MinAssurance: kind.AssuranceSession, Steps: []kind.Step{step}}})),
	})
}

// onlyPendingAfter waits until exactly one request is pending, which is newer than another.
func (a *approvalTest) onlyPendingAfter(earlier uint64) (id uint64) {
	a.t.Helper()
	eventually(a.t, "one new pending request", func() bool {
		var list []*oversight.Approval
		_ = a.Servers()[0].newApprovalService().Current(a.t.Context(), a.Tenant, func(s *approvalapi.State) error {
			list, _ = oversight.ListApprovals(s.View, oversight.ListQuery{State: kind.StatePending, Limit: 2})
			return nil
		})
		if len(list) == 1 {
			id = list[0].ID
		}
		return id > earlier
	})
	return id
}

func TestVoidRequestStaysVoid(t *testing.T) {
	lane.Integration(t)
	a := newApprovalTest(t, 3)
	a.holdAbove(100)
	_, pending := a.open(`"idempotency_key": "pending"`)
	id, approved := a.open(`"idempotency_key": "approved"`)
	a.approve(0, 0, id)
	_, cancelled := a.open(`"idempotency_key": "cancelled"`)

	a.holdAbove(200)
	a.want(a.bot.token, "POST "+cancelled+"/cancel", "{}", 200)
	for _, path := range []string{pending, approved} {
		eventually(t, "the leader to void "+path, func() bool {
			return a.want(a.bot.token, "GET "+path+"/detail", "", 200)["detail.outcome"] == "cancelled"
		})
	}

	a.holdAbove(100)
	_, restoredAtOnce := a.open(`"idempotency_key": "restored at once"`)
	a.holdAbove(200)
	a.holdAbove(100)
	for _, path := range []string{pending, approved, cancelled, restoredAtOnce} {
		a.want(a.bot.token, "GET "+path+"/detail", "", 200, "detail.outcome=cancelled", "detail.voided=true")
	}
	a.want(a.bot.token, "POST "+approved+"/claim", a.payment("500", `"execution_id": "0123456789abcdef"`), 409, "kind=over")
	a.want(a.bot.token, "POST "+pending+"/cancel", "{}", 200)
	a.want(a.bot.token, "GET "+pending+"/detail", "", 200, "detail.approval.state=expired")
	a.want(a.bot.token, "GET "+approved+"/detail", "", 200, "detail.approval.state=lapsed")
	a.want(a.bot.token, "POST /approvals", a.payment("500", `"idempotency_key": "pending"`), 200, "detail.outcome=cancelled")
}

func TestCallRunsOnceThroughRuleEdits(t *testing.T) {
	lane.Integration(t)
	a := newApprovalTestOn(t, DevConfig{Nodes: 1})
	client := must(creto.Dial(t.Context(), creto.Options{Addrs: []string{a.Servers()[0].GRPCAddr()}, CA: a.AdminSVID.Bundle, Token: a.bot.token}))
	t.Cleanup(func() { client.Close() })
	checker := &toolcheck.Checker{Cluster: client, Tenant: a.Tenant, StateDir: t.TempDir(), Timeout: time.Minute}
	var runs int
	callers := map[string]func() error{
		"Go SDK": func() error {
			r := creto.Request{Operation: "pay", Resource: "account:" + a.bot.account.String(), Parameters: map[string]int{"amount": 500}, Key: "call"}
			return must(client.Approvals()).Run(t.Context(), r, nil, func(context.Context, *creto.Execution) error {
				runs++
				return nil
			})
		},
		"hook and MCP gateway": func() error {
			e, err := checker.Authorize(t.Context(), toolcheck.Call{Operation: "pay", Arguments: []byte(`{"amount":500}`), ID: "call", Wait: time.Minute})
			if err != nil {
				return err
			}
			runs++
			return checker.Report(t.Context(), e, true)
		},
	}
	for name, call := range callers {
		runs = 0
		a.holdAbove(100)
		done := make(chan error, 1)
		go func() { done <- call() }()
		id := a.onlyPendingAfter(0)
		for _, amount := range []int{200, 100} {
			a.holdAbove(amount)
			id = a.onlyPendingAfter(id)
		}
		a.approve(0, 0, id)
		if err := <-done; err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if err := call(); err == nil || runs != 1 {
			t.Errorf("%s: got %d runs and %v after a restart, want 1 and a refusal", name, runs, err)
		}
	}
}

func TestEvidenceOfVoidRequest(t *testing.T) {
	lane.Integration(t)
	e := newEvidenceTest(t)
	pending, approved := e.open("one"), e.open("one")
	e.decide(e.bob, kind.AssuranceSession, kind.Approve, approved)
	e.byAuthority(kind.Publish, &kind.PublishBody{Hard: `@id("all") permit (principal, action, resource); @id("no") forbid (principal, action == Action::"one", resource);`})
	for _, id := range []uint64{pending, approved} {
		eventually(t, "the leader to void the request", func() bool { return e.detail(id).GetOutcome() == "cancelled" })
		e.expect(id, "cancelled", "a policy change voided the request")
	}
}

func TestPythonVerifiesAVoidRequest(t *testing.T) {
	lane.E2E(t)
	lane.Reads(t, "sdk/python")
	python, e, dir := lane.Python(t), newEvidenceTest(t), t.TempDir()
	id := e.open("one")
	e.decide(e.bob, kind.AssuranceSession, kind.Approve, id)
	e.byAuthority(kind.Publish, &kind.PublishBody{Hard: `@id("none") forbid (principal, action, resource);`})
	eventually(t, "the leader to void the request", func() bool { return e.detail(id).GetOutcome() == "cancelled" })
	e.check(os.WriteFile(filepath.Join(dir, "void.creto-approval"), e.fetch(id), 0o600))
	e.check(os.WriteFile(filepath.Join(dir, "trust.txt"), e.keys.Format(), 0o600))
	cmd := exec.CommandContext(t.Context(), python, "-B", "-m", "creto_verify", "--trust", "trust.txt", "void.creto-approval")
	cmd.Dir = dir
	cmd.Env = []string{"PYTHONPATH=" + must(filepath.Abs("../sdk/python"))}
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "cancelled; a policy change voided the request") {
		t.Errorf("got %v, want a pass that says voided:\n%s", err, out)
	}
}

func TestRequestOfRunOutlastsARuleThatExemptsRuns(t *testing.T) {
	lane.Integration(t)
	s := startMemberTenant(t)
	n := newRunNode(s.calls)
	step := kind.Step{Eligible: []nhi.ID{n.identity(registry.Human, `{"name":"cy"}`).id}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}
	policy := &kind.PublishBody{
		Hard:   `@id("all") permit (principal, action, resource);`,
		Soft:   `@id("push") @oversight("push") forbid (principal, action == Action::"git.push", resource);`,
		Chains: must(kind.EncodeChains([]kind.Chain{{Name: "push", Steps: []kind.Step{step}}})),
	}
	n.byAuthority(kind.Publish, policy)
	run := n.start(s.me)
	id := must(run.ask(runAction("git.push", map[string]string{"branch": "main"}))).GetDetail().GetApproval().GetRequestId()

	policy.Hard += `@id("runs") forbid (principal, action == Action::"git.push", resource) unless { principal in Group::"supervision/sandbox" };`
	n.byAuthority(kind.Publish, policy)
	d := must(run.actions.DescribeApproval(t.Context(), &cretov1.DescribeApprovalRequest{Tenant: n.Tenant[:], RequestId: id})).GetDetail()
	if d.GetVoided() || d.GetOutcome() != "pending" {
		t.Errorf("got %s, voided: %t; want a pending request", d.GetOutcome(), d.GetVoided())
	}
}

func TestPersonCannotPublishALockout(t *testing.T) {
	lane.Integration(t)
	const all = `@id("all") permit (principal, action, resource);`
	e := newEvidenceTest(t)
	for hard, locksOut := range map[string]bool{
		"// " + all: true,
		all + `@id("stop") forbid (principal, action, resource);`:                                  true,
		`@id("agents") permit (principal is Agent, action, resource);`:                             true,
		fmt.Sprintf(`@id("bob") permit (principal == Human::"%s", action, resource);`, e.bob.id):   false,
		all + `@id("authority") forbid (principal, action == Action::"policy.publish", resource);`: false,
	} {
		e.byAuthority(kind.Publish, &kind.PublishBody{Hard: all})
		event := e.event(e.Tenant, e.ada.id, kind.Publish, &kind.PublishBody{Hard: hard})
		r, err := cretov1.NewEventServiceClient(e.admin).Submit(t.Context(), &cretov1.SubmitRequest{Tenant: e.Tenant[:], Envelopes: []*cretov1.Envelope{e.sign(e.ada.key, event)}})
		e.check(err)
		result := r.GetResults()[0]
		if locksOut != strings.Contains(result.String(), "no person could publish again") || locksOut == (result.GetOutcome() == "accepted") {
			t.Errorf("%s: got %v, want a refusal: %t", hard, result, locksOut)
		}
	}
}
