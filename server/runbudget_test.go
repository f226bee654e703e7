package server

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/evidence/modelcall"
	runproof "github.com/creto-systems/creto/evidence/run"
	"github.com/creto-systems/creto/gateway/calls"
	"github.com/creto-systems/creto/ledger"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
	"github.com/creto-systems/creto/test/lane"
)

type runBudgetTest struct {
	*runNode
	agent *strictAgent
}

func TestRunBudget(t *testing.T) {
	lane.Integration(t)
	s := newStrictTenant(t, DevConfig{Nodes: 3})
	s.me, s.other = s.newAgent(t, 7), s.newAgent(t, 100)
	e := &runBudgetTest{newRunNode(s.newCallSigner()), s.me}
	// The steps share connections, which a subtest would close.
	e.countsWithoutBudget()
	e.namesOverruns()
	e.holdsUnresolvedCalls()
	e.reportsOpenCallsAtTheEnd()
	e.followsTemplate()
	e.survivesKilledLeader()
}

// startWithBudget uses a token that does not name sandbox.budget, like the tokens of release 0.6.
func (e *runBudgetTest) startWithBudget(budget string) *playedRun {
	e.budget = budget
	return e.startWith(e.agent, e.newToken(registry.TokenCreateBody{
		Agent: e.agent.id, Link: e.agent.link, Account: e.agent.account, Actions: []string{"inference.*", kind.Create, kind.Kill},
	}))
}

func (r *playedRun) wantMoney(budget, cost string) {
	r.t.Helper()
	box := must(cretov1.NewSandboxServiceClient(r.admin).GetSandbox(r.t.Context(), &cretov1.GetSandboxRequest{Tenant: r.Tenant[:], Claim: r.id}))
	if run := box.GetSandbox().GetSession().GetRun(); run.GetBudget() != budget || run.GetCost() != cost {
		r.t.Errorf("got the budget %q and the cost %q, want %q and %q", run.GetBudget(), run.GetCost(), budget, cost)
	}
}

// wantUnresolved checks the unresolved cost in the list of runs.
func (r *playedRun) wantUnresolved(want string) {
	r.t.Helper()
	newest := must(cretov1.NewRunServiceClient(r.admin).ListRuns(r.t.Context(), &cretov1.ListRunsRequest{Tenant: r.Tenant[:]})).GetRuns()[0].GetSandbox()
	if got := newest.GetSession().GetRun().GetUnresolvedCost(); newest.GetClaim() != r.id || got != want {
		r.t.Errorf("run %d has the unresolved cost %q, want %q for run %d", newest.GetClaim(), got, want, r.id)
	}
}

func (r *playedRun) wantRefused(hint string, remaining uint64) {
	r.t.Helper()
	result := r.try(r.admin, r.gateway.key, r.modelEvent(meterkind.CallReserve, r.gateway.reservation("main", "", time.Hour)))
	if got, err := meterkind.DecodeRefusal(result.GetDetail()); err != nil || got.Hint != hint || got.Remaining != remaining {
		r.t.Errorf("got %s with %+v, want %q with %d left", result.GetOutcome(), got, hint, remaining)
	}
}

// finish ends the run, and returns the file that its creator gets.
func (r *playedRun) finish() []byte {
	r.sample(kind.EndIdle)
	return must(r.tryDownload(r.dial(0, r.creator, false)))
}

func (e *runBudgetTest) countsWithoutBudget() {
	r := e.startWithBudget("")
	r.wantMoney("", "0")
	r.do(kind.ActionTask, runspec.Task{Repository: "https://git.test/app.git", Command: "claude -p\nx", Continues: "agent/a", Sources: []runspec.Source{
		{URL: "https://git.test/app/issues/12", Title: "It fails", Authors: []string{"ada", "ben"}, Omitted: 2},
	}})
	r.settle(r.reserve())
	r.do(kind.ActionPullRequest, runspec.PullRequest{Repository: "/app.git", Head: "agent/a", Base: "main", Title: "Fix it"})
	r.do(kind.ActionPullRequest, runspec.PullRequest{Repository: "/app.git", Number: 13})
	r.do(kind.ActionResult, runspec.Result{Branch: "agent/a", PullRequest: "https://git.test/app/pulls/13", Undelivered: []string{"main was denied"}})
	r.wantMoney("", "0.003 USD")
	file := r.finish()
	text := e.text(file)
	if must(e.verified(file)).Run.Budget != nil || strings.Contains(text, " fit ") {
		e.t.Errorf("a run without a budget has one:\n%s", text)
	}
	e.contains(text,
		`task "claude -p\nx" in https://git.test/app.git; continues agent/a; given https://git.test/app/issues/12, "It fails", with text by ada ben (comments left out: 2)`,
		`pull /app.git: open a draft pull request from agent/a to main, "Fix it"`, "pull /app.git: update pull request 13",
		`result branch agent/a; pull request https://git.test/app/pulls/13; not delivered: "main was denied"`)
}

func (e *runBudgetTest) namesOverruns() {
	r := e.startWithBudget("usd 0.050")
	r.wantMoney("0.05 USD", "0 USD")
	estimate := r.gateway.reservation("guessing", "", time.Hour)
	estimate.Estimated = true
	call := r.submit(r.admin, r.gateway.key, r.modelEvent(meterkind.CallReserve, estimate)).GetIndex()
	r.submit(r.admin, r.gateway.key, r.modelEvent(meterkind.CallSettle, meterkind.CallSettleBody{
		Call: call, Quantities: map[string]uint64{meterkind.TokensInput: 20_000}, Dims: map[string]string{meterkind.DimModel: "large"}, Cost: 6e7,
	}))
	r.wantRefused(calls.HintRunBudget, 0)
	r.wantMoney("0.05 USD", "0.06 USD")
	file := r.finish()
	e.contains(e.text(file), "exceeds the budget by 0.01 USD", "cost more than they held: 1", "an estimate, not a bound: 1",
		"the holds of estimated calls (1)", "limit: the run's budget has too little left")
	e.contains(string(must(json.Marshal(must(e.verified(file)).Run))),
		`"budget":{"limit":"0.05","currency":"USD","reservations_within":true,"exceeded":"0.01","estimated_calls":"1","overrun_calls":"1"}`)
}

func (e *runBudgetTest) holdsUnresolvedCalls() {
	r := e.startWithBudget("0.015USD")
	call := r.reserve()
	r.wantRefused(calls.HintRunBudget, 5e6)
	r.wantUnresolved("") // the call is running
	r.submit(r.admin, r.gateway.key, r.modelEvent(meterkind.CallSettle, meterkind.CallSettleBody{
		Call: call, Unresolved: true, Reason: "the stream broke", HoldCost: 6e6,
	}))
	r.wantRefused(calls.HintRunBudget, 9e6)
	r.wantUnresolved("0.006 USD")
	open := must(cretov1.NewInferenceServiceClient(r.admin).ListCalls(r.t.Context(), &cretov1.ListCallsRequest{Tenant: r.Tenant[:]})).GetCalls()
	if len(open) != 1 || open[0].GetRun() != r.id {
		e.t.Errorf("got the open calls %v, want one of run %d", open, r.id)
	}
	r.gateway.resolveAll(modelcall.Filter{}, false, 1)
	r.settle(r.reserve())
	r.wantMoney("0.015 USD", "0.003 USD")
	r.wantUnresolved("")
	e.contains(e.text(r.finish()), "each of the 2 reservations fit in what was left of 0.015 USD")
}

// A gateway that has just died leaves calls that are open, and not yet unresolved.
func (e *runBudgetTest) reportsOpenCallsAtTheEnd() {
	r := e.startWithBudget("")
	call := r.reserve()
	r.sample(kind.EndIdle)
	r.wantUnresolved("0.01 USD")
	sessions := cretov1.NewSandboxSessionServiceClient(e.dial(0, r.creator, false))
	killed := must(sessions.KillSandbox(e.t.Context(), &cretov1.KillSandboxRequest{Tenant: e.Tenant[:], Claim: r.id}))
	if got := killed.GetSandbox().GetSession().GetRun().GetUnresolvedCost(); got != "0.01 USD" {
		e.t.Errorf("the run's summary has the unresolved cost %q, want 0.01 USD", got)
	}
	r.settle(call)
	r.wantUnresolved("")
}

func (e *runBudgetTest) followsTemplate() {
	admin, _ := e.register(e.admin, registry.Service)
	e.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: admin, Roles: []roles.Role{roles.TenantAdmin}})
	templates := cretov1.NewSandboxSessionServiceClient(e.dial(0, e.agentToken(admin, kind.SetTemplate), false))
	set := func(budget *cretov1.SandboxTemplateBudget) error {
		_, err := templates.SetSandboxTemplate(e.t.Context(), &cretov1.SetSandboxTemplateRequest{Tenant: e.Tenant[:], Template: &cretov1.SandboxTemplate{
			Name: "coder", Image: "host", Digest: fmt.Sprintf("sha256:%x", e.template.Digest[:]), Budget: budget,
		}})
		return err
	}
	if err := set(&cretov1.SandboxTemplateBudget{DefaultBudget: "2USD", MaxBudget: "1USD"}); status.Code(err) != codes.InvalidArgument {
		e.t.Errorf("a default above the maximum: got %v", err)
	}
	e.check(set(&cretov1.SandboxTemplateBudget{DefaultBudget: "0.002USD", MaxBudget: "0.005USD"}))
	e.check(set(nil)) // as a released client does

	r := e.startWithBudget("")
	r.wantRefused(calls.HintRunBudget, 2e6)
	e.contains(e.text(r.finish()), "budget 0.002 USD")
	r = e.startWithBudget("0.005USD")
	r.wantRefused(calls.HintRunMaximum, 5e6)
	r.finish()

	sessions := cretov1.NewSandboxSessionServiceClient(e.dial(0, r.creator, false))
	wantError := func(budget, secret, want string) {
		e.t.Helper()
		_, err := sessions.CreateSandbox(e.t.Context(), &cretov1.CreateSandboxRequest{
			Tenant: e.Tenant[:], Template: "coder", Secrets: []string{secret}, Budget: budget, IdempotencyKey: rand.Text(),
		})
		if status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), want) {
			e.t.Errorf("budget %q: got %v, want %q", budget, err, want)
		}
	}
	wantError("0.006USD", kind.RunSecret, "allows a budget of at most 0.005 USD")
	wantError("0.001EUR", kind.RunSecret, "allows a budget of at most 0.005 USD")
	wantError("0USD", kind.RunSecret, "above zero")
	wantError("5", kind.RunSecret, "not an amount with a currency")
	wantError("0.001USD", kind.InferenceSecret, "only a run can have a budget")
	wantError("", kind.InferenceSecret, "only its runs can call models")
	e.check(set(&cretov1.SandboxTemplateBudget{DefaultBudget: "1EUR"}))
	wantError("", kind.RunSecret, "priced in USD; ask a tenant admin")
	e.check(set(&cretov1.SandboxTemplateBudget{}))
	wantError("1EUR", kind.RunSecret, "priced in USD; give the budget in that currency")
}

// submitAtOnce submits each event from its own goroutine, and repeats it until the ledger decides. It
// returns the indexes of the accepted events.
func (r *playedRun) submitAtOnce(conn *grpc.ClientConn, events []*nhi.Event, meanwhile func()) (accepted []uint64) {
	results := make([]*cretov1.Result, len(events))
	var group sync.WaitGroup
	for i, event := range events {
		req := &cretov1.SubmitRequest{Tenant: r.Tenant[:], Envelopes: []*cretov1.Envelope{r.sign(r.gateway.key, event)}}
		group.Go(func() {
			eventually(r.t, "a decision", func() bool {
				resp, err := cretov1.NewEventServiceClient(conn).Submit(r.t.Context(), req)
				if err == nil {
					results[i] = resp.GetResults()[0]
				}
				return results[i].GetOutcome() != ""
			})
		})
	}
	meanwhile()
	group.Wait()
	for _, result := range results {
		if result.GetOutcome() == "accepted" {
			accepted = append(accepted, result.GetIndex())
		}
	}
	return accepted
}

func (e *runBudgetTest) survivesKilledLeader() {
	r := e.startWithBudget("0.05USD")
	leader := e.Leader()
	follower := e.dial((leader+1)%3, e.ReadToken, false)
	// A call holds 0.01 USD and costs 0.003 USD, so fewer fit in each round.
	for round, want := range []int{5, 3, 2, 2, 1, 1, 0} {
		var reservations, settlements []*nhi.Event
		for range 8 {
			reservations = append(reservations, r.modelEvent(meterkind.CallReserve, r.gateway.reservation("main", "", time.Hour)))
		}
		calls := r.submitAtOnce(follower, reservations, func() {
			if round == 1 {
				e.check(e.StopNode(leader))
			}
		})
		if len(calls) != want {
			e.t.Fatalf("round %d: got %d accepted calls, want %d", round, len(calls), want)
		}
		for _, call := range calls {
			settlements = append(settlements, r.modelEvent(meterkind.CallSettle, meterkind.CallSettleBody{
				Call: call, Quantities: map[string]uint64{meterkind.TokensInput: 1000}, Dims: map[string]string{meterkind.DimModel: "large"}, Cost: 3e6,
			}))
		}
		r.submitAtOnce(follower, settlements, func() {})
	}
	e.check(e.StartNode(e.t.Context(), leader))
	e.admin = follower
	r.wantMoney("0.05 USD", "0.042 USD")
	r.sample(kind.EndIdle)
	file := must(r.tryDownload(follower))
	e.contains(e.text(file), "0.042 USD for settled", "budget 0.05 USD; every reservation fit", "each of the 14 reservations fit")
	e.detectsChangedBudget(r, file)
}

func (e *runBudgetTest) detectsChangedBudget(r *playedRun, file []byte) {
	fails := func(want string, change func(runFile)) {
		e.t.Helper()
		f := runFile{must(runproof.Decode(file))}
		change(f)
		if res, err := e.verified(must(f.Encode())); err == nil || !strings.Contains(err.Error(), want) || res.Run != nil {
			e.t.Errorf("got %v, want a failure with %q", err, want)
		}
	}
	for _, budget := range []kind.Amount{"", "0.09 USD"} {
		fails(`step "end"`, func(f runFile) {
			proof, leaf, err := container.DecodeProof(must(f.Open(f.End.Proof)))
			e.check(err)
			if !bytes.Equal(leaf.Cause.Ref, kind.RunEndRef(r.id, "0.05 USD")) {
				e.t.Fatalf("got the reference %q", leaf.Cause.Ref)
			}
			leaf.Cause.Ref = kind.RunEndRef(r.id, budget)
			proof.Leaf = must(leaf.Encode())
			f.End.Proof = f.nest(must(proof.Encode()))
		})
	}
	// Without the settlements, the file no longer shows that later calls had room.
	fails("the file lacks a settlement, or the budget was not enforced", func(f runFile) {
		f.remove(meterkind.CallSettle, meterkind.CallSettle, meterkind.CallSettle)
	})
}
