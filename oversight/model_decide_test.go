package oversight

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/test/lane"
)

var modelAssurances = rapid.SampledFrom([]kind.Assurance{kind.AssuranceEmail, kind.AssuranceSlack, kind.AssuranceSession})

// TestModelWithDecisions adds bulk decisions, assurances, edits, feedback and comments to TestModel.
func TestModelWithDecisions(t *testing.T) {
	lane.Volume(t)
	checkModel(t, level.Oversight)
}

// TestModelWithAllowedActions also records actions that need no approval.
func TestModelWithAllowedActions(t *testing.T) {
	lane.Volume(t)
	checkModel(t, level.ToolControl)
}

func modelDecideStep(rt *rapid.T, w *world, first, second *model) {
	who := rapid.SampledFrom(modelHumans).Draw(rt, "who")
	how := max(modelAssurances.Draw(rt, "assurance"), modelAssurances.Draw(rt, "or"))
	choice := rapid.SampledFrom([]kind.Choice{kind.Approve, kind.Approve, kind.Approve, kind.Approve, kind.Deny, kind.Edit, kind.Respond}).Draw(rt, "choice")
	requests := []*model{first}
	if second.id > first.id && choice != kind.Edit {
		requests = append(requests, second)
	}
	body := &kind.DecideBody{Choice: choice, Reason: text}
	for _, m := range requests {
		body.Ballots = append(body.Ballots, w.get(m.id).Ballot())
	}
	if choice == kind.Edit {
		body.Parameters = []byte(`{"amount":1}`)
	}
	r := w.relay(who, how, body)
	got := make([]kind.BallotResult, len(requests))
	if r.Outcome.Accepted() {
		got = detail(w.t, kind.DecodeDecided, r).Results
	}
	for i, m := range requests {
		accepted, counted := m.vote(who, min(choice, kind.Deny), how, r.Time) // edits and feedback deny
		if (got[i].State != 0) != accepted || got[i].Counted != counted || accepted && got[i].State != m.state {
			rt.Fatalf("%s by %s with %s: got %+v (%v), want accepted %t, counted %t, state %v", choice, who, how, got[i], r.Outcome, accepted, counted, m.state)
		}
	}
}

func modelCommentStep(rt *rapid.T, w *world, m *model) {
	who := rapid.SampledFrom([]string{"bot", "bot", "alice", "bob"}).Draw(rt, "who")
	r := w.sign(who, &kind.CommentBody{Request: m.id, Text: text})
	m.advance(r.Time)
	asked := slices.ContainsFunc(m.chains, func(c modelChain) bool { return c.asks(who) })
	accepted := m.state == kind.StatePending && (who == "bot" || asked)
	if r.Outcome.Accepted() != accepted {
		rt.Fatalf("comment by %s: got %v, want accepted %t", who, r.Outcome, accepted)
	}
	if accepted && who == "bot" {
		m.revised = true
		for _, v := range m.votes {
			v.outdated = v.choice == kind.Approve && !v.withdrawn
		}
		m.advance(r.Time)
	}
}
