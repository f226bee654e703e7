package control

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/nhi"
)

// describeMove gives the old and the new place of an account that an admin has moved.
func (c *Coverage) describeMove(old, account *State) {
	c.change.Replaces = true
	c.change.add("", "moved the account %s from %s to %s", c.name(account.Subject), c.parentName(old.Parent), c.parentName(account.Parent))
}

func (c *Coverage) parentName(account nhi.ID) string {
	if c.last[stateKey{AccountState, account, ""}] == nil {
		return "the top level"
	}
	return c.name(account)
}

// describeSignIn marks the rules by which people leave the rule at their next sign-in.
func (c *Coverage) describeSignIn(old, s *State) {
	if old == nil {
		return
	}
	c.change.Replaces = true
	covers := func(r SignInRule) bool { return r.Supervised && ReasonOf(c.directory().Find(nil, r.Account)) == "" }
	position := func(rules []SignInRule, group string) int {
		return slices.IndexFunc(rules, func(r SignInRule) bool { return r.Group == group })
	}
	weakens := map[bool]string{true: OpenedExit}
	for _, was := range old.Rules {
		if position(s.Rules, was.Group) < 0 {
			fallsThrough := covers(was) && slices.ContainsFunc(s.Rules, func(r SignInRule) bool { return !covers(r) })
			c.change.add(weakens[fallsThrough], "removed the sign-in rule of the group %s, which led to %s", was.Group, c.ruleText(was))
		}
	}
	for i, rule := range s.Rules {
		before := position(old.Rules, rule.Group)
		if before < 0 {
			c.change.add("", "sent the group %s to %s", rule.Group, c.ruleText(rule))
		} else if was := old.Rules[before]; was != rule {
			c.change.add(weakens[covers(was) && !covers(rule)], "changed the sign-in rule of the group %s from %s to %s", rule.Group, c.ruleText(was), c.ruleText(rule))
		}
		var overtaken []string
		var exposes bool
		for _, later := range s.Rules[i+1:] {
			if was := position(old.Rules, later.Group); was >= 0 && (was < before || before < 0 && !covers(rule)) {
				overtaken = append(overtaken, later.Group)
				exposes = exposes || covers(later) && !covers(rule)
			}
		}
		if len(overtaken) > 0 {
			c.change.add(weakens[exposes], "put the group %s before %s", rule.Group, someOf(overtaken))
		}
	}
}

func (c *Coverage) ruleText(r SignInRule) string {
	if r.Supervised {
		return c.parentName(r.Account)
	}
	return c.parentName(r.Account) + " (unsupervised)"
}

// describeValues gives each old and new value. format takes the key and those two.
func (c *Coverage) describeValues(old, s *State, format string) {
	if old == nil {
		return
	}
	c.change.Replaces = true
	for _, key := range keysOfBoth(old.Values, s.Values) {
		if was, is := old.Values[key], s.Values[key]; was != is {
			c.change.add("", format, key, cmp.Or(was, "none"), cmp.Or(is, "none"))
		}
	}
}

func keysOfBoth[V any](a, b map[string]V) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}

// describeStarters marks what can let a job's starter approve it.
func (c *Coverage) describeStarters(old, s *State) {
	c.change.Replaces = true
	was := cmp.Or(old, &State{Required: true, Claims: s.Claims})
	switch {
	case was.Required && !s.Required:
		c.change.add(ChangedCaller, "let jobs of the workload %s ask for approval without a known starter", s.Name)
	case s.Required && (old == nil || !old.Required) && len(s.Claims) == 0:
		c.change.add("", "required a known starter for the jobs of the workload %s, unless their JWT names none", s.Name)
	case s.Required && (old == nil || !old.Required):
		c.change.add("", "required a known starter for the jobs of the workload %s", s.Name)
	}
	if !slices.Equal(was.Claims, s.Claims) {
		c.change.add(ChangedCaller, "changed the claims that name the starter of %s from %s to %s", s.Name, list(was.Claims), list(s.Claims))
	}
	if was.Users != s.Users || !slices.Equal(was.People, s.People) {
		c.change.add(ChangedCaller, "changed whom the CI users of the workload %s stand for, from %s to %s", s.Name, c.names(was.People), c.names(s.People))
	}
}

// describeRetention marks a shorter life of requests or their arguments, once the tenant has had an agent.
func (c *Coverage) describeRetention(old, s *State) {
	c.change.Replaces = true
	var before map[string]uint64
	if old != nil {
		before = old.Days
	}
	for _, class := range keysOfBoth(before, s.Days) {
		was, is := before[class], s.Days[class]
		var weakens string
		if len(c.places) > 0 && is != 0 && (was == 0 || is < was) && (class == "approvals" || class == "arguments") {
			weakens = ShortenedRetention
		}
		switch {
		case old == nil:
			c.change.add(weakens, "set the retention of %s to %s", class, daysText(is))
		case was != is:
			c.change.add(weakens, "changed the retention of %s from %s to %s", class, daysText(was), daysText(is))
		}
	}
}

func daysText(days uint64) string {
	switch days {
	case 0:
		return "no limit"
	case 1:
		return "1 day"
	}
	return fmt.Sprintf("%d days", days)
}
