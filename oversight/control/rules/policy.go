// Package rules explains a published policy: its text, how it differs from the one before, and what
// it requires of a fixed set of dangerous calls.
//
// The results are part of version 2 of the control record, so they are a file format. They depend
// only on the policies: not on a starter, the command classifier, a clock or map order.
package rules

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/cedar-policy/cedar-go"
	"github.com/cedar-policy/cedar-go/types"

	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/kind"
)

// Policy is a published policy. It is safe for concurrent use.
type Policy struct {
	hard, soft string
	rules      []*rule // sorted by ID
	chains     []kind.Chain
	totals     []kind.Total
	engine     *authz.Engine
	named      map[string]bool // the IDs of the entities in the rules

	mu    sync.Mutex
	needs map[caller][]Need
}

// Default returns the policy of a tenant that has published nothing.
func Default() *Policy {
	p, err := compile(&kind.PublishBody{Hard: authz.DefaultHard})
	if err != nil {
		panic(err) // the text is a constant
	}
	return p
}

// Parse returns the policy in the body of a policy.publish event.
func Parse(publishBody []byte) (*Policy, error) {
	b, err := kind.DecodePublishBody(publishBody)
	if err != nil {
		return nil, err
	}
	return compile(b)
}

func compile(b *kind.PublishBody) (p *Policy, err error) {
	p = &Policy{hard: b.Hard, soft: b.Soft, named: make(map[string]bool), needs: make(map[caller][]Need)}
	if p.chains, err = kind.DecodeChains(b.Chains); err != nil {
		return nil, err
	}
	if p.totals, err = kind.DecodeTotals(b.Totals); err != nil {
		return nil, err
	}
	// Compile bounds the texts, so it must run before Cedar's parser.
	if p.engine, err = authz.Compile(authz.Bundle{Hard: []byte(b.Hard), Soft: []byte(b.Soft)}); err != nil {
		return nil, fmt.Errorf("compile policy: %w", err)
	}
	for _, text := range []string{b.Hard, b.Soft} {
		list, err := cedar.NewPolicyListFromBytes("", []byte(text))
		if err != nil {
			return nil, fmt.Errorf("parse policy: %w", err)
		}
		for _, parsed := range list {
			r := newRule(parsed)
			r.asksOwner = p.isOwnerChain(r.chain)
			p.rules = append(p.rules, r)
			for _, id := range r.entities {
				p.named[id] = true
			}
		}
	}
	slices.SortFunc(p.rules, func(a, b *rule) int { return strings.Compare(a.id, b.id) })
	return p, nil
}

// rule returns the rule with an ID, or nil.
func (p *Policy) rule(id string) *rule {
	i, found := slices.BinarySearchFunc(p.rules, id, func(r *rule, id string) int { return strings.Compare(r.id, id) })
	if !found {
		return nil
	}
	return p.rules[i]
}

// AsksAnyone reports whether a rule asks for approval.
func (p *Policy) AsksAnyone() bool {
	return slices.ContainsFunc(p.rules, func(r *rule) bool { return r.chain != "" })
}

// Annotations returns the values of one annotation of some rules. It skips those that lack it.
func (p *Policy) Annotations(name string, ids []string) (values []string) {
	for _, id := range ids {
		if r := p.rule(id); r != nil && r.annotations[types.AnnotationKey(name)] != "" {
			values = append(values, string(r.annotations[types.AnnotationKey(name)]))
		}
	}
	return values
}

// chain returns the chain that the policy defines under a name, or nil.
func (p *Policy) chain(name string) *kind.Chain {
	i := slices.IndexFunc(p.chains, func(c kind.Chain) bool { return c.Name == name })
	if i < 0 {
		return nil
	}
	return &p.chains[i]
}

// total returns the running total with a name, or nil.
func (p *Policy) total(name string) *kind.Total {
	i := slices.IndexFunc(p.totals, func(t kind.Total) bool { return t.Name == name })
	if i < 0 {
		return nil
	}
	return &p.totals[i]
}

// isOwnerChain reports whether a name means the built-in chain that asks the agent's owner.
func (p *Policy) isOwnerChain(name string) bool {
	return name == kind.OwnerChain && p.chain(name) == nil
}

// uses reports whether a rule asks a chain.
func (p *Policy) uses(chain string) bool {
	return slices.ContainsFunc(p.rules, func(r *rule) bool { return r.chain == chain })
}
