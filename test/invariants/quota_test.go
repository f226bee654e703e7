package invariants

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	okind "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/test/lane"
)

// Whatever is done to quotas and to the tree, the leaves give the counters.
func TestGovernedQuotasHold(t *testing.T) {
	lane.Volume(t)
	w := newWorldAt(t, 2, nil)
	admit := func(name string, body any) {
		t.Helper()
		w.Accepted(w.submit(w.Event(w.Authority, name, body)))
	}
	set := func(b kind.QuotaBody) {
		t.Helper()
		b.Meter = "tok"
		if b.Mode == 0 {
			b.Mode = kind.Block
		}
		admit(kind.Set, b)
	}
	boss := w.Register("boss", registry.Human)
	org, each := ledgertest.ID("org"), uint64(400)
	admit(kind.Account, kind.AccountBody{ID: org, Type: "org"})
	set(kind.QuotaBody{Account: w.account, Period: kind.Total, Limit: 50})
	w.Want(verify.OutcomeQuotaExhausted, w.use(60, 0, 0))
	admit(kind.Raise, kind.RaiseBody{Account: w.account, Meter: "tok", Period: kind.Total, By: 300, Until: w.Now + int64(time.Hour), Reason: "r"})
	w.Accepted(w.use(60, 0, 0))
	w.approvedRaise(boss, kind.RaiseParams{Meter: "tok", Period: kind.Total, By: 10, For: time.Hour, Reason: "r"})
	lease := w.Accepted(w.submit(w.Under(w.link, w.agent, kind.Reserve, w.account, kind.ReserveBody{Meter: "tok", Want: 100}))).Index

	set(kind.QuotaBody{Account: org, Period: kind.Day, Limit: 500, Each: &each})
	admit(kind.MoveAccount, kind.MoveAccountBody{Account: w.account, Parent: org})
	admit(kind.Share, kind.ShareBody{Account: org, Meter: "tok", Period: kind.Day, For: w.account, Amount: 50})
	w.Accepted(w.use(30, 0, 0))
	w.Accepted(w.use(120, lease, 0)) // of before the move, and a little more than granted
	admit(kind.CloseAccount, kind.CloseAccountBody{Account: org})
	w.Want(verify.OutcomeClosed, w.use(1, 0, 0))
	w.Accepted(w.use(1, lease, 1))
	admit(kind.CloseAccount, kind.CloseAccountBody{Account: org, Reopen: true})

	// These depend on more than one counter: what they add up to is held.
	set(kind.QuotaBody{Account: org, Period: kind.Hours, Last: 3, Limit: 90})
	set(kind.QuotaBody{Account: org, Period: kind.Hour, Limit: 100, Mode: kind.Throttle})
	set(kind.QuotaBody{Account: org, Period: kind.Week, Limit: 40, Carry: &kind.Carry{Max: 10}})
	admit(kind.Credit, kind.CreditBody{Account: org, Meter: "tok", Period: kind.Week, Amount: 30, Reason: "r"})
	w.Accepted(w.use(60, 0, 0))
	w.Want(verify.OutcomeQuotaExhausted, w.use(20, 0, 0))
	w.Advance(2 * time.Hour) // the raise is over
	w.Want(verify.OutcomeQuotaExhausted, w.use(1, 0, 0))
	w.Seal()
	w.checkpoint()
	if r, err := w.check(); err != nil || r.Counters < 6 {
		t.Errorf("got %s, %v", r, err)
	}
}

// approvedRaise lets the agent ask for a raise, the boss approve it, and the agent take it.
func (w *world) approvedRaise(boss *ledgertest.Identity, p kind.RaiseParams) {
	w.T.Helper()
	chains, err := okind.EncodeChains([]okind.Chain{{
		Name: "budget", Steps: []okind.Step{{Eligible: []nhi.ID{boss.ID}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}},
	}})
	if err != nil {
		w.T.Fatal(err)
	}
	w.Accepted(w.submit(w.Event(w.Authority, okind.Publish, okind.PublishBody{
		Hard: `@id("all") permit (principal, action, resource);`, Chains: chains,
		Soft: `@id("raises") @oversight("budget") forbid (principal, action == Action::"quota.raise", resource);`,
	})))
	a, err := okind.NewAction(w.agent.ID, kind.Raise, "account:"+w.account.String(), "", p.Map())
	if err != nil {
		w.T.Fatal(err)
	}
	w.Verdict = ledger.Verdict{Outcome: ledger.VerdictNeedsOversight, Chains: []string{"budget"}, Policies: []string{"raises"}}
	id := w.Accepted(w.submit(w.Under(w.link, w.agent, okind.Request, w.account, &okind.RequestBody{Action: *a, Rendered: a.Digest()}))).Index
	w.Verdict = ledger.Verdict{Outcome: ledger.VerdictAllow}
	var asked *oversight.Approval
	w.WithView(w.Tenant, func(v ledger.View) { asked, _ = oversight.GetApproval(v, id) })
	w.Accepted(w.submit(w.Event(boss, okind.Vote, &okind.VoteBody{
		Request: id, Choice: okind.Approve, ActionDigest: asked.ActionDigest, RequestDigest: asked.RequestDigest,
	})))
	w.Accepted(w.submit(w.Under(w.link, w.agent, okind.Claim, w.account, &okind.ClaimBody{Request: id, ActionDigest: asked.ActionDigest})))
}
