package server

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// callWithArguments requests an erasable action. The fencing token is set if policy allowed it.
func (e *evidenceTest) callWithArguments(operation, arguments string, supersedes uint64) (id uint64, token string) {
	e.t.Helper()
	r, err := e.agent.RequestApproval(e.t.Context(), &cretov1.RequestApprovalRequest{
		Tenant: e.Tenant[:], IdempotencyKey: rand.Text(), ExecutionId: rand.Text(), Supersedes: supersedes,
		Action: &cretov1.ApprovalAction{Operation: operation, Resource: "invoice:7", Parameters: arguments, Erasable: true},
	})
	e.check(err)
	return r.GetDetail().GetApproval().GetRequestId(), r.GetClaim().GetFencingToken()
}

func (e *evidenceTest) suggestArguments(id uint64, arguments string) {
	e.t.Helper()
	body, reason := e.decision(kind.Edit, id)
	suggestion, digest := approvalapi.NewAddendum([]byte(arguments))
	body.Arguments = digest
	e.act(e.bob, kind.AssuranceSession, body, reason, suggestion)
}

// expectErased waits for the erasure of a request's arguments, and checks a new evidence file.
func (e *evidenceTest) expectErased(id uint64, outcome string, want ...string) {
	e.t.Helper()
	eventually(e.t, "the erasure", func() bool { return e.detail(id).GetArgumentsErased() })
	e.expect(id, outcome, append(want, "The arguments were erased.", "parameters erased; their salted digest", "what the arguments were")...)
	if bytes.Contains(e.fetch(id), []byte("MARKER")) {
		e.t.Errorf("the evidence of request %d still has its arguments", id)
	}
}

// expectFailure changes a request's evidence, which must then fail at a step.
func (e *evidenceTest) expectFailure(id uint64, step string, change func(*approval.Evidence)) {
	e.t.Helper()
	ev, err := approval.Decode(e.fetch(id))
	e.check(err)
	change(ev)
	file, err := ev.Encode()
	e.check(err)
	report, _, err := approval.Verify(bytes.NewReader(file), e.keys, verify.Options{})
	if failure, ok := errors.AsType[*verify.Failure](err); !ok || failure.Step != step || report.OK {
		e.t.Errorf("request %d: got %v, want a failure at step %s", id, err, step)
	}
}

func changeArguments(to func(nhi.Addendum) []nhi.Addendum) func(*approval.Evidence) {
	return func(ev *approval.Evidence) {
		for i, entry := range ev.Entries {
			if len(entry.Addenda) > 0 && bytes.Contains(entry.Addenda[0].Data, []byte("MARKER")) {
				ev.Entries[i].Addenda = to(entry.Addenda[0])
			}
		}
	}
}

func withoutKind(names ...string) func(*approval.Evidence) {
	return func(ev *approval.Evidence) {
		ev.Entries = slices.DeleteFunc(ev.Entries, func(entry approval.Entry) bool {
			proof, _ := verify.DecodeEventProof(entry.Proof)
			leaf, _ := verify.DecodeLeaf(proof.Leaf)
			return slices.Contains(names, leaf.Kind) && leaf.Index != ev.Request
		})
	}
}

func TestEvidenceOfErasableArguments(t *testing.T) {
	lane.Volume(t)
	e := newEvidenceTest(t)
	const arguments = `{"amount":500,"none":null,"note":"MARKER","rate":0.10}`
	e.enroll(e.bob)

	approved, _ := e.callWithArguments("one", arguments, 0)
	e.decide(e.bob, kind.AssurancePasskey, kind.Approve, approved)
	e.report(approved, e.claim(approved), "executed")
	e.expect(approved, "executed", `"bob" approved one`, "parameters "+arguments, `requester "ada"`, `rule "rule-one"`)
	e.expectFailure(approved, approval.StepArguments, changeArguments(func(nhi.Addendum) []nhi.Addendum { return nil }))
	e.expectFailure(approved, approval.StepTexts, changeArguments(func(a nhi.Addendum) []nhi.Addendum {
		return []nhi.Addendum{{Salt: a.Salt, Data: []byte(`{"amount":5}`)}}
	}))
	proof, err := cretov1.NewLedgerServiceClient(e.auditor).GetProof(t.Context(), &cretov1.GetProofRequest{Tenant: e.Tenant[:], Index: approved, Wait: true})
	e.check(err)
	e.contains(e.text(proof.GetFile()), "parameters not in this file; their salted digest")
	before := e.fetch(approved)
	e.byAuthority(registry.KindErase, &registry.EraseBody{Index: approved})
	e.expectErased(approved, "executed", `vote approve by "bob"`)
	e.expectFailure(approved, approval.StepTexts, withoutKind(ledger.KindErasedLeaves)) // which has the vote's reason
	e.expectFailure(approved, approval.StepTexts, withoutKind(registry.KindErase, ledger.KindErasedLeaves))
	e.contains(e.text(before), "parameters "+arguments)

	// Erasing any request of a series of edits erases the others and the suggestions.
	first, _ := e.callWithArguments("one", arguments, 0)
	e.suggestArguments(first, `{"note":"MARKER 2"}`)
	second, _ := e.callWithArguments("one", `{"note":"MARKER 2"}`, first)
	e.suggestArguments(second, `{"note":"MARKER 3"}`)
	third, _ := e.callWithArguments("one", `{"note":"MARKER 3"}`, second)
	e.expect(first, "edited", `suggested {"note":"MARKER 2"}`)
	e.byAuthority(registry.KindErase, &registry.EraseBody{Index: second})
	e.expectErased(first, "edited", "suggested erased")
	e.expectErased(third, "pending")
	e.expectFailure(third, approval.StepArguments, withoutKind(kind.Request))

	e.act(e.bob, kind.AssurancePasskey, &kind.StandingBody{
		Agent: e.bot.id, Operation: "one", Resource: "invoice:*", AtMost: []byte(`{"amount":900}`), Uses: 1, Duration: int64(time.Hour),
	})
	standing, _ := e.callWithArguments("one", arguments, 0)
	e.expect(standing, "approved", "a standing grant for one")
	e.byAuthority(ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: e.ada.id})
	e.expectErased(standing, "approved", "that the arguments met a standing grant's conditions")
}

func TestEvidenceOfAllowedActions(t *testing.T) {
	lane.Volume(t)
	e := newEvidenceTest(t)
	arguments := `{"content":"MARKER` + strings.Repeat("x", kind.MaxArguments-20) + `"}`
	id, token := e.callWithArguments("write", arguments, 0)
	e.expect(id, "claimed", "Policy allowed write on invoice:7 without approval. This file has no report.")
	e.report(id, token, "failed")
	e.expect(id, "failed", "allowed by policy at", `requester "ada"`, `rule "all"`, "permit ( principal", `the agent reported "failed"`)
	_, s, err := approval.Verify(bytes.NewReader(e.fetch(id)), e.keys, verify.Options{})
	e.check(err)
	if !s.Allowed || len(s.Votes) > 0 || !bytes.Equal(s.Action.Parameters, json.RawMessage(arguments)) {
		t.Errorf("got allowed %t, %d votes and %d bytes of arguments, want true, 0 and %d", s.Allowed, len(s.Votes), len(s.Action.Parameters), len(arguments))
	}
	e.expectFailure(id, approval.StepRequest, func(ev *approval.Evidence) { ev.Policies = []string{"another"} })
	e.expectFailure(id, approval.StepRequest, withoutKind(kind.Publish))
	e.expectFailure(id, approval.StepProposal, func(ev *approval.Evidence) { ev.Proposal = ev.Entries[0].Proof })
	e.byAuthority(registry.KindErase, &registry.EraseBody{Index: id})
	e.expectErased(id, "failed")

	unreported, _ := e.callWithArguments("write", `{"note":"MARKER"}`, 0)
	e.advance(20*time.Minute, unreported, func(a *cretov1.Approval) bool { return a.GetState() == "unknown" })
	e.expect(unreported, "unknown", "it may have run")
	e.byAuthority(ledger.KindRetentionSet, &ledger.RetentionBody{Classes: []ledger.ClassDays{{Class: ledger.RetainArguments, Days: 2}}})
	e.Clock.Advance(72 * time.Hour)
	e.expectErased(unreported, "unknown")
}
