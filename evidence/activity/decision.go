package activity

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight"
)

// The values of Call.Decision. Only the first three are those of a second person.
const (
	approved       = "approved"
	breakGlass     = "break-glass"
	denied         = "denied"
	ownerConfirmed = "owner-confirmed"
	ownerAlways    = "owner-always"
	ownerPrompted  = "owner-prompted" // the client's report that it would ask; the answer is unknown
	ownerDenied    = "owner-denied"
	policyAllowed  = "policy-allowed"
	policyDenied   = "policy-denied"
	undecided      = "none"
)

// Decisions are the values of the decision filter.
var Decisions = []string{
	approved, breakGlass, denied, ownerConfirmed, ownerAlways, ownerPrompted, ownerDenied, policyAllowed, policyDenied, undecided,
}

// decision says who decided a call, and under which rules.
type decision struct {
	name   string
	people []nhi.ID
	rules  []string
}

func (s *search) decisionOf(e *ledger.StoredEvent, outcome string) decision {
	verdict, stored := oversight.VerdictOf(s.state.View, e.Index)
	switch {
	case stored:
		return decision{decisionName(verdict, outcome), verdict.People, verdict.Rules}
	case outcome == "allowed":
		return decision{name: policyAllowed}
	case outcome == "denied":
		var refusal ledger.PolicyRefusal
		_ = canon.Unmarshal(e.Detail, &refusal) // a detail of another type names no rule
		return decision{name: policyDenied, rules: refusal.Policies}
	}
	return decision{name: undecided}
}

func decisionName(v oversight.Verdict, outcome string) string {
	switch {
	case v.Allowed:
		return policyAllowed
	case v.Prompted:
		return ownerPrompted
	case outcome == "denied" && v.Owner:
		return ownerDenied
	case outcome == "denied":
		return denied
	case !v.Approved:
		return undecided
	case v.Owner && v.Standing:
		return ownerAlways
	case v.Owner:
		return ownerConfirmed
	case v.BreakGlass:
		return breakGlass
	}
	return approved
}

// wants applies the filters that need no arguments. It loads a call's decision only if they ask for it.
func (s *search) wants(e *ledger.StoredEvent, outcome string) bool {
	wanted, name, rule := s.req.GetOutcome(), s.req.GetDecision(), s.req.GetRule()
	switch wanted {
	case "":
	case "allowed":
		if !e.Leaf.Outcome.Code.Accepted() || oversight.NeededApproval(s.state.View, e.Index) {
			return false
		}
	case approved:
		if !oversight.NeededApproval(s.state.View, e.Index) {
			return false
		}
	default:
		if wanted != outcome {
			return false
		}
	}
	if wanted != approved && name == "" && rule == "" && s.decider.IsZero() {
		return true
	}
	d := s.decisionOf(e, outcome)
	return (wanted != approved || d.name == approved || d.name == breakGlass) && (name == "" || name == d.name) &&
		(rule == "" || slices.Contains(d.rules, rule)) && (s.decider.IsZero() || slices.Contains(d.people, s.decider))
}
