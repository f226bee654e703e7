package server

import (
	"bytes"
	"crypto/rand"
	"testing"
	"time"

	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

func TestOwnerEvidence(t *testing.T) {
	lane.Volume(t)
	e := newEvidenceTest(t)
	e.byAuthority(kind.Publish, &kind.PublishBody{
		Hard: `@id("all") permit (principal, action, resource);`,
		Soft: `@id("unlisted") @oversight("owner") forbid (principal, action in [Action::"tool.Fetch", Action::"tool.Push"], resource);
@id("force") @oversight("one") forbid (principal, action == Action::"tool.Push", resource);`,
		Chains: must(kind.EncodeChains([]kind.Chain{{
			Name: "one", Steps: []kind.Step{{Eligible: []nhi.ID{e.bob.id}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}}, MinAssurance: kind.AssuranceSession,
		}})),
	})
	prompt := func(id uint64) string {
		r, err := e.agent.ClaimApproval(t.Context(), &cretov1.ClaimApprovalRequest{
			Tenant: e.Tenant[:], RequestId: id, Action: e.detail(id).GetAction(), ExecutionId: rand.Text(), Prompted: true,
		})
		e.check(err)
		return r.GetFencingToken()
	}
	expect := func(id uint64, outcome, by string, want ...string) *approval.Evidence {
		t.Helper()
		file := e.fetch(id)
		_, s, err := approval.Verify(bytes.NewReader(file), e.keys, verify.Options{})
		e.check(err)
		if s.Outcome != outcome || s.DecidedBy != by || (s.Owner == nil) != (by == approval.ByApprovers) {
			t.Errorf("got %s, decided by %q, owner %v; want %s by %q", s.Outcome, s.DecidedBy, s.Owner, outcome, by)
		}
		e.contains(e.text(file), want...)
		return must(approval.Decode(file))
	}
	wantForged := func(what string, ev *approval.Evidence) {
		t.Helper()
		if report, _, err := approval.Verify(bytes.NewReader(must(ev.Encode())), e.keys, verify.Options{}); err == nil || report.Failure.Class != verify.ClassTampering {
			t.Errorf("%s: got %v, want tampering", what, err)
		}
	}

	ran, confirmed, denied, pushed := e.open("tool.Fetch"), e.open("tool.Fetch"), e.open("tool.Fetch"), e.open("tool.Push")
	ignored, declined := e.open("tool.Fetch"), e.open("tool.Fetch")
	e.report(ran, prompt(ran), "executed")
	prompt(declined)
	e.decide(e.ada, kind.AssuranceSession, kind.Approve, confirmed)
	e.report(confirmed, e.claim(confirmed), "executed")
	e.decide(e.ada, kind.AssuranceSession, kind.Deny, denied)
	e.act(e.ada, kind.AssuranceSession, &kind.StandingBody{Agent: e.ada.id, Operation: "tool.Fetch", Always: true})
	always := e.open("tool.Fetch")
	prompt(always)
	e.decide(e.bob, kind.AssuranceSession, kind.Approve, pushed)
	e.claim(pushed)

	expect(ran, "executed", approval.ByOwnerPrompt, `the agent's owner, "ada"`, "the client's report, not a signature. The agent reported that it ran.")
	expect(confirmed, "executed", approval.ByOwner, "The owner confirmed it.", "confirmed by the owner at", "as the agent's owner, not as a second person")
	expect(denied, "denied", approval.ByOwner, "The owner denied it.")
	ev := expect(always, "claimed", approval.ByOwnerAlways, "The owner always allows it.", "tool.Fetch, always, for the owner's agents")
	ev.Entries = append(ev.Entries[:len(ev.Entries)-2], ev.Entries[len(ev.Entries)-1])
	wantForged("a prompted claim without the grant before it", ev)
	ev = expect(pushed, "claimed", approval.ByApprovers, `"bob" approved tool.Push`)
	ev.Owner = e.ada.id
	wantForged("an approval with an owner", ev)
	ev.Chains, ev.Policies = []approval.Chain{{Name: kind.OwnerChain, Steps: [][]nhi.ID{{e.ada.id}}}}, []string{"unlisted"}
	wantForged("an approval as a confirmation", ev)

	e.advance(3*time.Hour, declined, func(a *cretov1.Approval) bool { return a.GetState() == "unknown" })
	expect(declined, "unknown", approval.ByOwnerPrompt, "the owner may have declined, or the call may have run")
	expect(ignored, "expired", "", "no second person was asked. The request expired")
}
