package authz

import (
	"iter"
	"math/bits"
	"slices"
	"sync"

	"github.com/cedar-policy/cedar-go"
	"github.com/cedar-policy/cedar-go/types"
)

// policySet is an ordered set of compiled policies with an index over their
// scopes. Cedar evaluates every policy it is given; most of a large set
// cannot match a request because of action, principal or resource, and a
// scope never errs, so leaving those out changes neither decision nor errors.
type policySet struct {
	policies                       []policy
	principals, actions, resources index
	dimensions                     func() DimensionReads
}

type policy struct {
	id                          cedar.PolicyID
	compiled                    *cedar.Policy
	forbid                      bool
	principal, action, resource target
	conditions                  matcher
	decimals                    []string // context paths that it reads as decimals
}

// All makes a single policy a cedar.PolicyIterator.
func (p *policy) All() iter.Seq2[cedar.PolicyID, *cedar.Policy] {
	return func(yield func(cedar.PolicyID, *cedar.Policy) bool) { yield(p.id, p.compiled) }
}

func newPolicySet(list []*cedar.Policy, id func(*cedar.Policy) string) *policySet {
	s := &policySet{policies: make([]policy, len(list))}
	s.dimensions = sync.OnceValue(s.readDimensions)
	for n, compiled := range list {
		tree, p := astOf(compiled), &s.policies[n]
		*p = policy{
			id: cedar.PolicyID(id(compiled)), compiled: compiled, forbid: compiled.Effect() == cedar.Forbid, conditions: matchConditions(tree.Conditions),
			principal: newTarget(tree.Principal), action: newTarget(tree.Action), resource: newTarget(tree.Resource), decimals: decimalsOf(compiled),
		}
		s.principals.add(n, &p.principal)
		s.actions.add(n, &p.action)
		s.resources.add(n, &p.resource)
	}
	return s
}

// positions is a bit set of positions in policySet.policies.
type positions [(MaxPolicies + 63) / 64]uint64

func (p *positions) add(n int) { p[n/64] |= 1 << (n % 64) }

func (p *positions) intersect(other *positions) {
	for i := range p {
		p[i] &= other[i]
	}
}

// all yields the positions in ascending order.
func (p *positions) all(yield func(int) bool) {
	for i, word := range p {
		for ; word != 0; word &= word - 1 {
			if !yield(i*64 + bits.TrailingZeros64(word)) {
				return
			}
		}
	}
}

// index finds policies by one part of their scope. It ignores types, and treats `==` as `in`.
type index struct {
	any  positions // name no entity
	byID map[types.String]*positions
}

func (x *index) add(n int, t *target) {
	if t.any {
		x.any.add(n)
	}
	for _, e := range t.within {
		if x.byID == nil {
			x.byID = make(map[types.String]*positions)
		}
		if x.byID[e.ID] == nil {
			x.byID[e.ID] = new(positions)
		}
		x.byID[e.ID].add(n)
	}
}

// narrow removes from at the policies that cannot cover an entity with these ancestors.
func (x *index) narrow(at *positions, family []types.EntityUID) {
	found := x.any
	for _, e := range family {
		if named := x.byID[e.ID]; named != nil {
			for i := range found {
				found[i] |= named[i]
			}
		}
	}
	at.intersect(&found)
}

// scope is what of a request the index looks at. Each list holds the entity
// itself, followed by all its ancestors.
type scope struct {
	principals, actions, resources []types.EntityUID
}

// byActionAndResource returns a superset of the policies that cover the action and the resource.
func (s *policySet) byActionAndResource(sc scope) positions {
	var at positions
	for i := range at {
		at[i] = ^uint64(0)
	}
	s.actions.narrow(&at, sc.actions)
	s.resources.narrow(&at, sc.resources)
	return at
}

// slice is the part of a set that can match a request. It is a
// cedar.PolicyIterator.
type slice struct {
	set *policySet
	at  []int32
}

func (s slice) All() iter.Seq2[cedar.PolicyID, *cedar.Policy] {
	return func(yield func(cedar.PolicyID, *cedar.Policy) bool) {
		for _, n := range s.at {
			p := &s.set.policies[n]
			if !yield(p.id, p.compiled) {
				return
			}
		}
	}
}

// candidates returns the policies whose scope can match, each once, in order. It does not look at
// the principal's groups.
func (s *policySet) candidates(sc scope) slice {
	part, at := slice{set: s}, s.byActionAndResource(sc)
	for n := range at.all {
		p := &s.policies[n]
		if !p.principal.hasType(sc.principals[0]) || p.principal.exact && !slices.Contains(p.principal.within, sc.principals[0]) {
			continue
		}
		if p.action.names(sc.actions) && p.resource.hasType(sc.resources[0]) && p.resource.names(sc.resources) {
			part.at = append(part.at, int32(n))
		}
	}
	return part
}
