package rules

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/creto-systems/creto/nhi"
)

// Effect says how a difference bears on the control.
type Effect int

// The effects.
const (
	Neutral         Effect = iota // proved to be at least as strict
	WeakensRule                   // a call may need less than before
	WidensApprovers               // an approval may be easier to get
)

// Difference is one change from a policy to the next.
type Difference struct {
	Text   string // a phrase whose subject is the author, such as "removed the rule destructive-git"
	Effect Effect
}

// maxNumbers limits the changed numbers in the text about one rule.
const maxNumbers = 4

// comparison collects the differences between two policies.
type comparison struct {
	old, next *Policy
	name      func(nhi.ID) string
	found     []Difference

	removedServers []string

	// The search among other IDs is quadratic, so it must not use the steps for rules that keep theirs.
	sameID, otherID *prover
}

// Compare returns the changes from p to next: those of the rules, the chains and the running totals,
// each ordered by name. It returns none for equal policies. name resolves people's IDs. The rule
// of an MCP server in removedServers can move to another server, as it does in a rename.
//
// A change is Neutral only if that is proved. A rule that fails to evaluate denies the call, and two
// neutral changes can end such a denial: a forbid now matches the call and asks for its approval, or
// the permit that failed is narrowed or removed.
func (p *Policy) Compare(next *Policy, name func(nhi.ID) string, removedServers ...string) []Difference {
	c := &comparison{old: p, next: next, name: name, removedServers: removedServers, sameID: newProver(), otherID: newProver()}
	for _, old := range p.rules {
		if kept := next.rule(old.id); kept != nil {
			c.changedRule(old, kept)
		} else {
			c.removedRule(old)
		}
	}
	for _, r := range next.rules {
		if p.rule(r.id) == nil {
			c.addedRule(r)
		}
	}
	if len(c.found) == 0 && (p.hard != next.hard || p.soft != next.soft) {
		c.add(Neutral, "changed only the comments or layout of the rules")
	}
	c.chains()
	c.totals()
	return c.found
}

func (c *comparison) add(effect Effect, format string, args ...any) {
	c.found = append(c.found, Difference{fmt.Sprintf(format, args...), effect})
}

func (c *comparison) removedRule(old *rule) {
	if limitsRequests(old, c.next) {
		c.add(WeakensRule, "removed the permit %s, which can open all requests to its hosts", old.id)
		return
	}
	if old.permit {
		c.add(Neutral, "removed the permit %s", old.id)
		return
	}
	if i := slices.IndexFunc(c.next.rules, func(r *rule) bool { return c.movesToServer(old, r) }); i >= 0 {
		c.add(Neutral, "replaced the rule %s, whose MCP server was removed, with the rule %s", old.id, c.next.rules[i].id)
		return
	}
	i := slices.IndexFunc(c.next.rules, func(r *rule) bool { return c.otherID.replaces(r, old) })
	if i < 0 {
		c.add(WeakensRule, "removed the rule %s", old.id)
		return
	}
	c.add(Neutral, "removed the rule %s, whose calls the rule %s covers", old.id, c.next.rules[i].id)
}

// movesToServer reports whether a new rule demands of an MCP server what old demanded of a removed one.
func (c *comparison) movesToServer(old, next *rule) bool {
	return old.server != "" && slices.Contains(c.removedServers, old.server) && next.server != "" && c.old.rule(next.id) == nil &&
		!next.permit && next.chain == old.chain && slices.Equal(old.changedAnnotations(next), []string{"id"})
}

func (c *comparison) addedRule(r *rule) {
	if !r.permit {
		c.add(Neutral, "added the rule %s", r.id)
		return
	}
	i := slices.IndexFunc(c.old.rules, func(old *rule) bool { return c.otherID.replaces(r, old) })
	if i < 0 {
		c.add(WeakensRule, "added the permit %s", r.id)
		return
	}
	c.add(Neutral, "added the permit %s, whose calls the permit %s already allowed", r.id, c.old.rules[i].id)
}

func (c *comparison) changedRule(old, next *rule) {
	switch {
	case next.permit && !old.permit:
		c.add(WeakensRule, "turned the rule %s into a permit", old.id)
		return
	case old.permit && !next.permit:
		c.add(weakensIf(limitsRequests(old, c.next), WeakensRule), "turned the permit %s into a forbid", old.id)
		return
	}
	if !old.sameTest(next) {
		c.changedTest(old, next)
	}
	if old.chain != next.chain {
		c.add(chainEffect(next, old), "changed the rule %s from %s to %s", old.id, demand(old), demand(next))
	}
	for _, name := range old.changedAnnotations(next) {
		c.add(annotationEffect(name, next), "changed @%s of the rule %s", name, old.id)
	}
}

func (c *comparison) changedTest(old, next *rule) {
	stricter := !limitsRequests(old, c.next) && c.sameID.atLeastAsStrict(next, old)
	looser := c.sameID.atLeastAsStrict(old, next)
	verb := "changed"
	switch {
	case stricter && looser:
		verb = "reworded"
	case stricter:
		verb = "tightened"
	case looser:
		verb = "loosened"
	}
	noun := "rule"
	if old.permit {
		noun = "permit"
	}
	c.add(weakensIf(!stricter, WeakensRule), "%s the %s %s%s", verb, noun, old.id, changedNumbers(old, next))
}

// changedNumbers returns a text such as " (100 to 500)" if the rules' numbers correspond, or "".
func changedNumbers(old, next *rule) string {
	if len(old.numbers) != len(next.numbers) {
		return ""
	}
	var changes []string
	for i, before := range old.numbers {
		if after := next.numbers[i]; before != after {
			changes = append(changes, fmt.Sprintf("%d to %d", before, after))
		}
	}
	if len(changes) == 0 || len(changes) > maxNumbers {
		return ""
	}
	return " (" + list(changes) + ")"
}

// demand says what a forbid does with the calls that it matches.
func demand(r *rule) string {
	switch {
	case r.chain == "":
		return "refusing"
	case r.asksOwner:
		return "asking the owner"
	}
	return "asking the chain " + r.chain
}

func weakensIf(weaker bool, effect Effect) Effect {
	if weaker {
		return effect
	}
	return Neutral
}

// totals marks every change of a total, because a changed total can start again at zero.
func (c *comparison) totals() {
	for i := range c.old.totals {
		old := &c.old.totals[i]
		switch next := c.next.total(old.Name); {
		case next == nil:
			c.add(WeakensRule, "removed the running total %s", old.Name)
		case !reflect.DeepEqual(old, next):
			c.add(WeakensRule, "changed the running total %s from (%s) to (%s)", old.Name, totalText(old), totalText(next))
		}
	}
	// Without totals, context.totals is an argument of the call.
	hidesArgument := len(c.old.totals) == 0 && c.old.engine.ReadsTotals()
	for i := range c.next.totals {
		if t := &c.next.totals[i]; c.old.total(t.Name) == nil {
			c.add(weakensIf(hidesArgument, WeakensRule), "added the running total %s", t.Name)
		}
	}
}
