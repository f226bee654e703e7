package rules

import (
	"slices"

	"github.com/creto-systems/creto/nhi/authz"
)

// Limits of a comparison, in steps. What is not proved within them counts as a weakening, so they
// are part of the record's format.
const (
	maxProofSteps  = 200_000
	maxProverSteps = 2_000_000
	setupSteps     = 100 // charged for each pair of rules
)

// laterEgressKeys are the context keys that the first step of egress does not know.
var laterEgressKeys = []string{"port", "scheme", "method", "path", "websocket", "effect", "git_repository"}

// prover compares rules until its steps are used up.
type prover struct{ steps int }

func newProver() *prover { return &prover{steps: maxProverSteps} }

// atLeastAsStrict reports whether next was proved to match or fail on every request on which the
// forbid old does, or to match only requests that the permit old matches. It ignores the chains.
func (p *prover) atLeastAsStrict(next, old *rule) bool {
	if next.permit != old.permit {
		return false
	}
	if next.sameTest(old) {
		return true
	}
	if p.steps <= 0 {
		return false
	}
	p.steps -= setupSteps + len(next.keys) + len(next.actions)*(1+len(old.actions))
	if p.steps <= 0 || !next.sameDecimals(old) || grantsByName(next, old) || movesEgressStep(next, old) {
		return false
	}
	steps := min(p.steps, maxProofSteps)
	proof := newProof(steps)
	defer func() { p.steps -= steps - proof.steps }()
	before := proof.outcome(old.test)
	after := proof.outcome(next.test)
	if old.permit {
		return proof.implies(after.yes, before.yes)
	}
	return proof.implies(after.no, before.no)
}

// grantsByName reports whether a permit can allow more than an old one although it matches less. Only
// a permit that names them allows egress, ports, secrets, hosted tools and some of an admin's actions.
func grantsByName(next, old *rule) bool {
	if !next.permit {
		return false
	}
	newlyNamed := func(action string) bool {
		return !inActionGroup(action, "tool") && !inActionGroup(action, "mcp") && !slices.Contains(old.actions, action)
	}
	return next.namesEgress() || slices.ContainsFunc(next.actions, newlyNamed) ||
		next.reads("hosted_tools") && !slices.Contains(old.keys, "hosted_tools")
}

// movesEgressStep reports whether a forbid can wait for a later step of egress than an old one,
// or can let one approval of a connection replace those of its requests.
func movesEgressStep(next, old *rule) bool {
	if next.permit || len(old.actions) > 0 && !old.namesEgress() {
		return false
	}
	return next.reads(laterEgressKeys...) || next.chain != "" && next.names(authz.ActionConnect) && old.names(authz.ActionRequest)
}

// limitsRequests reports whether a rule can keep a permit for connections in a policy from covering
// all their requests. It then restricts, although it is a permit.
func limitsRequests(r *rule, in *Policy) bool {
	return r.permit && r.names(authz.ActionRequest) &&
		slices.ContainsFunc(in.rules, func(other *rule) bool { return other.permit && other.names(authz.ActionConnect) })
}

// chainEffect judges whom a forbid asks, compared with an old one.
func chainEffect(next, old *rule) Effect {
	switch {
	case next.chain == "" || old.asksOwner:
		return Neutral
	case old.chain == "" || next.asksOwner:
		return WeakensRule
	case next.chain != old.chain:
		return WidensApprovers
	}
	return Neutral
}

// annotationEffect judges a changed annotation. @edits bars an author from approving, and others,
// such as @summary and @amount, decide what an approver sees.
func annotationEffect(name string, next *rule) Effect {
	_, barsAuthors := next.annotations["edits"]
	switch {
	case name == "decimals":
		return WeakensRule
	case name == "id" || name == "reason" || name == "edits" && barsAuthors || next.chain == "":
		return Neutral
	}
	return WeakensRule
}

// replaces reports whether next is at least as strict as old in every respect.
func (p *prover) replaces(next, old *rule) bool {
	weakens := func(annotation string) bool { return annotationEffect(annotation, next) != Neutral }
	p.steps -= 1 + len(next.annotations) + len(old.annotations)
	return p.steps > 0 && chainEffect(next, old) == Neutral && p.atLeastAsStrict(next, old) &&
		!slices.ContainsFunc(old.changedAnnotations(next), weakens)
}
