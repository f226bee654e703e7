package rules

import (
	"fmt"
	"slices"

	"github.com/creto-systems/creto/oversight/kind"
)

func (c *comparison) chains() {
	for i := range c.old.chains {
		old := &c.old.chains[i]
		if next := c.next.chain(old.Name); next != nil {
			c.changedChain(old, next)
		} else {
			c.add(weakensIf(c.old.uses(old.Name) || c.next.uses(old.Name), WidensApprovers), "removed the chain %s", old.Name)
		}
	}
	// If no rule asked anybody, the new approvers replace nobody.
	asked := len(c.old.engine.Chains()) > 0
	for i := range c.next.chains {
		if next := &c.next.chains[i]; c.old.chain(next.Name) == nil {
			everybody := approvers(c.name, next.Asked(len(next.Steps)), next.Groups(len(next.Steps)))
			c.add(weakensIf(asked && c.next.uses(next.Name), WidensApprovers), "added the chain %s, which asks %s", next.Name, everybody)
		}
	}
}

// changedValue adds a difference if two values differ.
func (c *comparison) changedValue(what, of string, before, after any, widens bool) {
	if before != after {
		c.add(weakensIf(widens, WidensApprovers), "changed the %s of %s from %v to %v", what, of, before, after)
	}
}

func (c *comparison) changedChain(old, next *kind.Chain) {
	chain := "the chain " + old.Name
	c.changedValue("hold", chain, duration(old.Hold), duration(next.Hold), next.Hold < old.Hold)
	c.changedValue("minimum assurance", chain, old.Minimum(), next.Minimum(), next.Minimum() < old.Minimum())
	c.changedValue("longest standing grant", chain, duration(old.MaxStanding), duration(next.MaxStanding), next.MaxStanding > old.MaxStanding)
	if !slices.Equal(old.Channels, next.Channels) { // those who would deny may no longer be notified
		c.add(WidensApprovers, "changed the channels of %s from %s to %s", chain, channels(old), channels(next))
	}
	if added := without(next.BreakGlass, old.BreakGlass); len(added) > 0 {
		c.add(WidensApprovers, "gave %s break-glass approval in %s", approvers(c.name, added, nil), chain)
	}
	if removed := without(old.BreakGlass, next.BreakGlass); len(removed) > 0 {
		c.add(Neutral, "took break-glass approval in %s from %s", chain, approvers(c.name, removed, nil))
	}
	for i := range max(len(old.Steps), len(next.Steps)) {
		step := fmt.Sprintf("step %d of %s", i+1, chain)
		switch {
		case i >= len(next.Steps):
			c.add(Neutral, "removed %s", step)
		case i >= len(old.Steps):
			s := &next.Steps[i]
			c.add(WidensApprovers, "added %s, which asks %s and needs %s", step, approvers(c.name, s.Eligible, s.Groups), count(s.Approve, "approval"))
		default:
			c.changedStep(step, &old.Steps[i], &next.Steps[i], easierAfter(next, i))
		}
	}
}

// changedStep judges a step. A request skips a step whose quorum is out of reach, so before an easier
// step, even a higher quorum or fewer approvers can widen the chain.
func (c *comparison) changedStep(step string, old, next *kind.Step, easierFollows bool) {
	people, groups := without(next.Eligible, old.Eligible), without(next.Groups, old.Groups)
	if len(people)+len(groups) > 0 {
		c.add(WidensApprovers, "added %s to %s", approvers(c.name, people, groups), step)
	}
	people, groups = without(old.Eligible, next.Eligible), without(old.Groups, next.Groups)
	if len(people)+len(groups) > 0 {
		c.add(weakensIf(easierFollows, WidensApprovers), "removed %s from %s", approvers(c.name, people, groups), step)
	}
	c.changedValue("required approvals", step, old.Approve, next.Approve, next.Approve < old.Approve || easierFollows)
	c.changedValue("required denials", step, old.Deny, next.Deny, next.Deny > old.Deny)
	c.changedValue("timeout", step, duration(old.Timeout), duration(next.Timeout), next.Timeout < old.Timeout && easierFollows)
	c.changedValue("reminder interval", step, duration(old.Remind), duration(next.Remind), false)
}

// easierAfter reports whether a later step asks more people, needs fewer approvals or is harder to deny.
func easierAfter(c *kind.Chain, step int) bool {
	last := len(c.Steps) - 1
	if len(c.Asked(last)) > len(c.Asked(step)) || len(c.Groups(last)) > len(c.Groups(step)) {
		return true
	}
	return slices.ContainsFunc(c.Steps[step+1:], func(later kind.Step) bool {
		return later.Approve < c.Steps[step].Approve || later.Deny > c.Steps[step].Deny
	})
}

// without returns the elements of all that are not in some.
func without[T comparable](all, some []T) []T {
	return slices.DeleteFunc(slices.Clone(all), func(v T) bool { return slices.Contains(some, v) })
}
