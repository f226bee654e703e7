package control

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/kind"
)

// policy is a published policy in the form in which two versions are compared.
type policy struct {
	rules         map[string]string // normalized texts by ID
	approvalRules []string          // sorted
	chains        []kind.Chain
	groups        []string // that the chains ask
	totals        []byte
	isDefault     bool
}

func defaultPolicy() *policy { return &policy{isDefault: true} }

func parsePolicy(payload []byte) (*policy, error) {
	ev, err := nhi.DecodeEvent(payload)
	if err != nil {
		return nil, err
	}
	return policyOf(ev.Body)
}

func policyOf(body []byte) (*policy, error) {
	b, err := kind.DecodePublishBody(body)
	if err != nil {
		return nil, err
	}
	soft := authz.PolicyTexts([]byte(b.Soft))
	p := &policy{rules: authz.PolicyTexts([]byte(b.Hard)), approvalRules: slices.Sorted(maps.Keys(soft)), totals: b.Totals}
	maps.Copy(p.rules, soft)
	if len(b.Chains) > 0 {
		if p.chains, err = kind.DecodeChains(b.Chains); err != nil {
			return nil, err
		}
	}
	for _, c := range p.chains {
		for _, step := range c.Steps {
			p.groups = append(p.groups, step.Groups...)
		}
	}
	return p, nil
}

// changeTo describes a publication. It cannot tell whether a changed rule is stricter, so it marks all.
func (p *policy) changeTo(next *policy) (c Change) {
	if p.isDefault {
		c.add("", "published the first policy, whose approval rules are %s", list(next.approvalRules))
		return c
	}
	c.add("", "published a policy")
	var removed, changed, permits, forbids []string
	for _, id := range slices.Sorted(maps.Keys(p.rules)) {
		if text, kept := next.rules[id]; !kept {
			removed = append(removed, id)
		} else if text != p.rules[id] {
			changed = append(changed, id)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(next.rules)) {
		switch _, existed := p.rules[id]; {
		case existed:
		case strings.Contains("\n"+next.rules[id], "\npermit"):
			permits = append(permits, id)
		default:
			forbids = append(forbids, id)
		}
	}
	for _, part := range []struct {
		ids           []string
		weakens, verb string
	}{
		{removed, ChangedRule, "removed the rules"}, {changed, ChangedRule, "changed the rules"},
		{permits, ChangedRule, "added the permits"}, {forbids, "", "added the rules"},
	} {
		if len(part.ids) > 0 {
			c.add(part.weakens, "%s %s", part.verb, list(part.ids))
		}
	}
	if len(p.totals) > 0 && !bytes.Equal(p.totals, next.totals) {
		c.add(ChangedRule, "changed the running totals")
	}
	for _, old := range p.chains {
		i := slices.IndexFunc(next.chains, func(c kind.Chain) bool { return c.Name == old.Name })
		switch {
		case i < 0:
			c.add("", "removed the chain %s", old.Name)
		case widens(&old, &next.chains[i]):
			c.add(WidenedApprovers, "made the chain %s easier to satisfy", old.Name)
		case !bytes.Equal(canon.MustMarshal(old), canon.MustMarshal(next.chains[i])):
			c.add("", "changed the chain %s", old.Name)
		}
	}
	return c
}

// widens reports whether a chain accepts an approval that its earlier version did not.
func widens(old, next *kind.Chain) bool {
	if len(next.Steps) > len(old.Steps) || without(next.BreakGlass, old.BreakGlass) != nil ||
		next.Minimum() < old.Minimum() || next.MaxStanding > old.MaxStanding {
		return true
	}
	for i, step := range next.Steps {
		was := &old.Steps[i]
		if step.Approve < was.Approve || step.Team && !was.Team || without(step.Eligible, was.Eligible) != nil || without(step.Groups, was.Groups) != nil {
			return true
		}
	}
	return false
}
