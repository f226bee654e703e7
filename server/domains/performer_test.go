package domains

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
)

// An agent asks for a higher limit, a human approves, and the claim raises it, for a time that begins then.
func TestApprovedRaise(t *testing.T) {
	d := New()
	f := ledgertest.NewWith(t, ledgertest.Options{Level: 2, Kinds: d.Kinds(), Config: func(c *ledger.Config) { c.Tree = Tree }})
	boss, human, agent := f.Register("boss", registry.Human), f.Register("human", registry.Human), f.Register("agent", registry.Agent)
	link := f.Delegate(nil, human, agent, nil)
	chains, err := oversightkind.EncodeChains([]oversightkind.Chain{{
		Name: "budget", Steps: []oversightkind.Step{{Eligible: []nhi.ID{boss.ID}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	policy := oversightkind.PublishBody{
		Hard:   `@id("all") permit (principal, action, resource);`,
		Soft:   `@id("raises") @oversight("budget") forbid (principal, action == Action::"quota.raise", resource);`,
		Chains: chains,
	}
	if err := oversight.CheckPolicy(&policy); err != nil {
		t.Fatalf("the policy is refused at the edge: %v", err)
	}
	f.Accepted(f.Submit(f.Event(f.Authority, oversightkind.Publish, policy))...)
	f.Accepted(f.Submit(f.Event(f.Authority, meterkind.Set, meterkind.QuotaBody{
		Account: f.Tenant, Meter: "tok", Period: meterkind.Total, Limit: 100, Mode: meterkind.Block,
	}))...)

	outcome := ledger.VerdictNeedsOversight
	ask := func(p meterkind.RaiseParams, policies ...string) ledger.EventResult {
		t.Helper()
		a, err := oversightkind.NewAction(agent.ID, meterkind.Raise, "account:"+f.Tenant.String(), "", p.Map())
		if err != nil {
			t.Fatal(err)
		}
		f.Verdict = ledger.Verdict{Outcome: outcome, Chains: []string{"budget"}, Policies: policies}
		defer func() { f.Verdict = ledger.Verdict{Outcome: ledger.VerdictAllow} }()
		return f.Submit(f.Under(link, agent, oversightkind.Request, f.Tenant, &oversightkind.RequestBody{Action: *a, Rendered: a.Digest()}))[0]
	}
	refused := func(r ledger.EventResult, code verify.OutcomeCode) {
		t.Helper()
		f.Want(code, r)
		if why, err := oversightkind.DecodeRefusal(r.Detail); err != nil || why.Reason != oversightkind.ReasonOperation {
			t.Errorf("got %+v (%v), want the reason %q", why, err, oversightkind.ReasonOperation)
		}
	}
	raise := meterkind.RaiseParams{Meter: "tok", Period: meterkind.Total, By: 50, For: 4 * time.Hour, Reason: "launch"}

	// Nobody is asked about what could not be done, nor whom only a link names.
	other := raise
	other.Meter = "calls"
	refused(ask(other, "raises"), verify.OutcomeNotFound)
	refused(ask(raise, "link:budget"), verify.OutcomeUnauthorized)
	// That no policy holds a raise back does not make it anybody's.
	outcome = ledger.VerdictAllow
	refused(ask(raise, "all"), verify.OutcomeUnauthorized)
	outcome = ledger.VerdictNeedsOversight

	id := f.Accepted(ask(raise, "raises")).Index
	var a *oversight.Approval
	look := func() {
		t.Helper()
		f.WithView(f.Tenant, func(v ledger.View) { a, _ = oversight.GetApproval(v, id) })
	}
	look()
	f.Accepted(f.Submit(f.Event(boss, oversightkind.Vote, &oversightkind.VoteBody{
		Request: id, Choice: oversightkind.Approve, ActionDigest: a.ActionDigest, RequestDigest: a.RequestDigest,
	}))...)
	limit := func() (c meter.Counter) {
		t.Helper()
		f.WithView(f.Tenant, func(v ledger.View) {
			cs, err := d.Meter.QueryQuota(v, f.Tenant, "tok", nhi.LinkID{}, f.Now)
			if err != nil || len(cs) != 1 {
				t.Fatalf("got counters %+v (%v), want one", cs, err)
			}
			c = cs[0]
		})
		return c
	}
	if got := limit().Limit; got != 100 {
		t.Errorf("got a limit of %d before the claim, want 100", got)
	}
	f.Advance(30 * time.Minute) // the raise lasts from the claim on
	claim := f.Accepted(f.Submit(f.Under(link, agent, oversightkind.Claim, f.Tenant, &oversightkind.ClaimBody{Request: id, ActionDigest: a.ActionDigest}))...)
	c := limit()
	if c.Limit != 150 || len(c.Quota.Raises) != 1 {
		t.Fatalf("got counter %+v, want a limit of 150 by one raise", c)
	}
	if r := c.Quota.Raises[0]; r.Approval != id || r.Who != agent.ID || r.Index != claim.Index || r.Until != claim.Time+int64(4*time.Hour) || r.Reason != "launch" {
		t.Errorf("got raise %+v, want it to name request %d, claim %d and its end", r, id, claim.Index)
	}
	if look(); a.State != oversightkind.StateExecuted {
		t.Errorf("got state %v, want executed: the claim is the deed", a.State)
	}
	f.Want(verify.OutcomeClosed, f.Submit(f.Under(link, agent, oversightkind.Claim, f.Tenant, &oversightkind.ClaimBody{Request: id, ActionDigest: a.ActionDigest}))...)
	f.Advance(4 * time.Hour)
	if got := limit().Limit; got != 100 {
		t.Errorf("got a limit of %d after the raise, want 100", got)
	}
}
