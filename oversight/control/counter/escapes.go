package counter

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/origin"
)

// countEscape links a request or a claim that the edge found to escape, if its action may now run.
func (u *update) countEscape(e ledger.Effect) {
	encoded := oversight.EscapeOf(e.Event)
	if encoded == nil || !permitsAction(e) {
		return
	}
	request := ledger.Recorded{Leaf: e.Leaf, Event: e.Event.Payload}
	if e.Leaf.Kind == kind.Claim {
		request, _ = u.view.Leaf(unmarshal[kind.ClaimBody](e.Event.Body).Request) // an open request keeps its leaf
	}
	finding := unmarshal[control.Finding](encoded)
	action := bodyOf[kind.RequestBody](request.Event).Action
	team := oversight.CallerTeam(u.view, e.Event.Chain, request.Account, meter.Ancestors)
	facts := &control.Escape{
		Leaf: e.Hash, Payload: request.Payload, Requested: request.Time, Agent: e.Leaf.Agent, Person: e.Leaf.Agent, Team: team.Account,
		Cause: control.PolicyAllows, Operation: action.Operation, Resource: action.Resource, Rules: finding.Rules, Effects: finding.Effects,
	}
	if e.Event.Chain != nil {
		facts.Person = e.Event.Chain.Root
	}
	switch {
	case action.Operation == origin.UnobservedPush && u.view.Active() >= level.PushRefs:
		facts.Cause = control.PushUnobserved
	case finding.Unenforced && team.Supervision != callerteam.Enforce:
		facts.Cause = control.ReasonOf(team)
	case e.Leaf.Kind == kind.Claim:
		facts.Cause = control.OwnerConfirmed
		if verdict, _ := oversight.VerdictOf(u.view, request.Index); verdict.Prompted {
			facts.Cause = control.OwnerPrompted
		}
	}
	u.append(control.Escapes, request.Index, facts)
}

// permitsAction reports whether the answer to a request or a claim lets its caller act. A request
// that asks for no record is refused as not needed, which is such an answer too.
func permitsAction(e ledger.Effect) bool {
	code := e.Leaf.Outcome.Code
	return code.Accepted() || code == verify.OutcomeNotFound && unmarshal[kind.Refusal](e.Detail).Reason == kind.ReasonNotNeeded
}
