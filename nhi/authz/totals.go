package authz

import (
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/cedar-policy/cedar-go/types"
	"github.com/cedar-policy/cedar-go/x/exp/ast"
)

// KeyTotals is the context key of the running totals, a record of integers. It is reserved only
// under a policy that declares totals.
const KeyTotals = "totals"

// totalReads is how a rule reads the running totals.
type totalReads struct {
	thresholds []threshold
	other      bool // it uses context.totals outside a comparison with an integer literal
	whole      bool // it uses the context as a whole
}

// threshold says that a comparison can differ between a total of value-1 and one of value.
type threshold struct {
	name  string
	value int64
}

func totalReadsOf(p *policy) (r totalReads) {
	for _, c := range astOf(p.compiled).Conditions {
		ast.Inspect(ast.NewNode(c.Body), r.visit)
	}
	return r
}

func (r *totalReads) visit(n ast.IsNode) (descend bool) {
	switch n := n.(type) {
	case ast.NodeTypeLessThan:
		return !r.compare(n.BinaryNode, true, false)
	case ast.NodeTypeGreaterThanOrEqual:
		return !r.compare(n.BinaryNode, true, false)
	case ast.NodeTypeLessThanOrEqual:
		return !r.compare(n.BinaryNode, false, true)
	case ast.NodeTypeGreaterThan:
		return !r.compare(n.BinaryNode, false, true)
	case ast.NodeTypeEquals:
		return !r.compare(n.BinaryNode, true, true)
	case ast.NodeTypeNotEquals:
		return !r.compare(n.BinaryNode, true, true)
	case ast.NodeTypeAccess:
		r.other = r.other || isTotalsKey(n.StrOpNode)
		return !isContextVariable(n.Arg)
	case ast.NodeTypeHas:
		r.other = r.other || isTotalsKey(n.StrOpNode)
		return !isContextVariable(n.Arg)
	}
	r.whole = r.whole || isContextVariable(n)
	return true
}

// compare records a comparison of a total with a literal, and reports whether n is one. With the
// total on the left, the operator's result changes at the literal, after it, or both.
func (r *totalReads) compare(n ast.BinaryNode, at, after bool) bool {
	if _, reversed := n.Left.(ast.NodeValue); reversed {
		n.Left, n.Right, at, after = n.Right, n.Left, after, at
	}
	total, _ := n.Left.(ast.NodeTypeAccess)
	totals, _ := total.Arg.(ast.NodeTypeAccess)
	value, _ := n.Right.(ast.NodeValue)
	limit, ok := value.Value.(types.Long)
	if !ok || !isTotalsKey(totals.StrOpNode) {
		return false
	}
	if at {
		r.thresholds = append(r.thresholds, threshold{string(total.Value), int64(limit)})
	}
	if after {
		r.thresholds = append(r.thresholds, threshold{string(total.Value), min(int64(limit), math.MaxInt64-1) + 1})
	}
	return true
}

func isTotalsKey(n ast.StrOpNode) bool { return n.Value == KeyTotals && isContextVariable(n.Arg) }

func isContextVariable(n ast.IsNode) bool {
	v, ok := n.(ast.NodeTypeVariable)
	return ok && v.Name == "context"
}

// TotalRange returns an inclusive range around the value of a running total in which every rule
// gives the same result for a request. The ranges of several totals hold together.
func (e *Engine) TotalRange(req *Request, guards []*Guard, name string, value int64) (low, high int64) {
	low, high = 0, math.MaxInt64
	sc := newScope(req, nil)
	for _, s := range e.sets(guards) {
		for _, n := range s.set.candidates(sc).at {
			reads := totalReadsOf(&s.set.policies[n])
			if reads.other || reads.whole { // CheckTotals does not see guards
				return value, value
			}
			for _, t := range reads.thresholds {
				if t.name == name && t.value <= value {
					low = max(low, t.value)
				} else if t.name == name {
					high = min(high, t.value-1)
				}
			}
		}
	}
	return low, high
}

// ReadsTotals reports whether a rule mentions context.totals.
func (e *Engine) ReadsTotals() bool {
	return slices.ContainsFunc(slices.Concat(e.hard.policies, e.soft.policies), func(p policy) bool {
		reads := totalReadsOf(&p)
		return reads.other || len(reads.thresholds) > 0
	})
}

// CheckTotals reports, as PolicyErrors, the rules that misuse running totals. operations has the
// operations that each declared total counts.
func (e *Engine) CheckTotals(operations map[string][]string) error {
	var all PolicyErrors
	for _, s := range e.sets(nil) {
		found := problems{set: s.name}
		for i := range s.set.policies {
			checkTotalReads(&s.set.policies[i], operations, &found)
		}
		all = append(all, found.list...)
	}
	if len(all) > 0 {
		return all
	}
	return nil
}

func checkTotalReads(p *policy, operations map[string][]string, found *problems) {
	reads, id, line := totalReadsOf(p), string(p.id), p.compiled.Position().Line
	if reads.other {
		found.add(id, line, "a total can only be compared with an integer literal, as in context.totals.NAME > 1000")
	}
	var checked []string
	for _, t := range reads.thresholds {
		if slices.Contains(checked, t.name) {
			continue
		}
		checked = append(checked, t.name)
		counted, declared := operations[t.name]
		if !declared {
			found.add(id, line, "total %q is not declared; use one of %s", t.name, strings.Join(slices.Sorted(maps.Keys(operations)), ", "))
		} else if !namesOnly(astOf(p.compiled).Action, counted) {
			found.add(id, line, "total %q counts only %s; the rule's scope must name those actions and no others", t.name, strings.Join(counted, ", "))
		}
	}
}

// namesOnly reports whether an action scope names at least one action, and only the given ones.
func namesOnly(scope ast.IsActionScopeNode, actions []string) bool {
	var named []types.EntityUID
	switch s := scope.(type) {
	case ast.ScopeTypeEq:
		named = append(named, s.Entity)
	case ast.ScopeTypeIn:
		named = append(named, s.Entity)
	case ast.ScopeTypeInSet:
		named = s.Entities
	}
	return len(named) > 0 && !slices.ContainsFunc(named, func(e types.EntityUID) bool { return !slices.Contains(actions, string(e.ID)) })
}
