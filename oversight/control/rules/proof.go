package rules

import (
	"math"

	"github.com/cedar-policy/cedar-go/types"
	"github.com/cedar-policy/cedar-go/x/exp/ast"
)

// outcome says for which requests a condition is true, and for which it is false. For all others its
// evaluation fails, which denies the request. So a new "has" check can weaken a rule.
type outcome struct{ yes, no formula }

func (o outcome) negated() outcome { return outcome{o.no, o.yes} }

// A predicate is something that can be true of an expression.
type predicate int

const (
	evaluates predicate = iota // without an error
	isBool
	isLong
	isString
	isSet
	isTrue
	equals   // a literal
	isIn     // an entity
	contains // a literal
	exceeds  // an integer
	isWithin // a list of literals, identified by its term
)

// A fact is a variable of a proof.
type fact struct {
	predicate predicate
	term      int
	operand   any // a comparable Cedar value, or a term
}

// proof translates conditions into formulas over facts. It treats what it does not understand as
// independent facts, so it can miss an implication but cannot invent one.
type proof struct {
	*diagram
	terms   []ast.IsNode // the distinct expressions
	facts   map[fact]formula
	ordered []fact // those that can imply each other
}

func newProof(steps int) *proof {
	return &proof{diagram: newDiagram(steps), facts: make(map[fact]formula)}
}

// implies reports whether the conclusion was shown to hold wherever the premise does.
func (p *proof) implies(premise, conclusion formula) bool {
	counterexamples := p.and(premise, p.not(conclusion))
	for _, a := range p.ordered {
		if counterexamples == never || !p.spend(len(p.ordered)) {
			break
		}
		for _, b := range p.ordered {
			if a != b && a.term == b.term && p.entails(a, b) {
				counterexamples = p.and(counterexamples, p.choose(p.facts[a], p.facts[b], always))
			}
		}
	}
	return counterexamples == never && p.steps >= 0
}

// entails reports whether one fact about a term implies another.
func (p *proof) entails(a, b fact) bool {
	switch {
	case a.predicate == exceeds && b.predicate == exceeds:
		return a.operand.(types.Long) >= b.operand.(types.Long)
	case a.predicate == isWithin && b.predicate == isWithin:
		return p.isSubset(p.terms[a.operand.(int)], p.terms[b.operand.(int)])
	case (a.predicate == equals || a.predicate == isIn) && b.predicate == isIn:
		member, _ := a.operand.(types.EntityUID)
		group := b.operand.(types.EntityUID)
		ofAction := variableName(p.terms[a.term]) == "action" && member.Type == group.Type
		return member == group || ofAction && inActionGroup(string(member.ID), string(group.ID))
	}
	return false
}

func (p *proof) isSubset(list, of ast.IsNode) bool {
	members, _ := literals(list)
	all, _ := literals(of)
	if !p.spend(len(members) + len(all)) {
		return false
	}
	missing := make(map[types.Value]bool)
	for _, v := range members {
		missing[v] = true
	}
	for _, v := range all {
		delete(missing, v)
	}
	return len(missing) == 0
}

// term returns the same number for equal expressions.
func (p *proof) term(n ast.IsNode) int {
	size := 0
	ast.Inspect(ast.NewNode(n), func(ast.IsNode) bool {
		size++
		return true
	})
	for i, known := range p.terms {
		if !p.spend(size) {
			break
		}
		if ast.Equal(ast.NewNode(known), ast.NewNode(n)) {
			return i
		}
	}
	p.terms = append(p.terms, n)
	return len(p.terms) - 1
}

func (p *proof) fact(what predicate, term int, operand any) formula {
	ofVariable := variableName(p.terms[term]) != ""
	if what == evaluates && ofVariable && variableName(p.terms[term]) != "context" {
		return always
	}
	key := fact{what, term, operand}
	f, known := p.facts[key]
	if !known {
		f = p.newVariable()
		p.facts[key] = f
		if what == exceeds || what == isWithin || what == isIn || what == equals && ofVariable {
			p.ordered = append(p.ordered, key)
		}
	}
	return f
}

// guarded returns the outcome of a test that fails unless it is valid.
func (p *proof) guarded(valid, holds formula) outcome {
	return outcome{p.and(valid, holds), p.and(valid, p.not(holds))}
}

// conditional is Cedar's if-then-else, which evaluates only one of its branches.
func (p *proof) conditional(test, then, otherwise outcome) outcome {
	return outcome{
		yes: p.choose(test.yes, then.yes, p.and(test.no, otherwise.yes)),
		no:  p.choose(test.yes, then.no, p.and(test.no, otherwise.no)),
	}
}

// outcome translates a condition. authz.Compile has bounded its depth.
func (p *proof) outcome(n ast.IsNode) outcome {
	if !p.spend(1) {
		return outcome{}
	}
	yes := outcome{always, never}
	switch n := n.(type) {
	case ast.NodeValue:
		if n.Value.Equal(types.True) {
			return yes
		}
		if n.Value.Equal(types.False) {
			return yes.negated()
		}
	case ast.NodeTypeNot:
		return p.outcome(n.Arg).negated()
	case ast.NodeTypeAnd:
		return p.conditional(p.outcome(n.Left), p.outcome(n.Right), yes.negated())
	case ast.NodeTypeOr:
		return p.conditional(p.outcome(n.Left), yes, p.outcome(n.Right))
	case ast.NodeTypeIfThenElse:
		return p.conditional(p.outcome(n.If), p.outcome(n.Then), p.outcome(n.Else))
	case ast.NodeTypeIsIn:
		in := ast.NodeTypeIn{BinaryNode: ast.BinaryNode{Left: n.Left, Right: n.Entity}}
		return p.conditional(p.outcome(n.NodeTypeIs), p.outcome(in), yes.negated())
	case ast.NodeTypeNotEquals:
		return p.outcome(ast.NodeTypeEquals(n)).negated()
	}
	if o, understood := p.comparison(n); understood {
		return o
	}
	return p.guarded(p.validity(n), p.fact(isTrue, p.term(n), nil))
}

// validity says when any other test evaluates to a Boolean.
func (p *proof) validity(n ast.IsNode) formula {
	switch n := n.(type) {
	case ast.NodeTypeHas:
		if variableName(n.Arg) == "context" {
			return always
		}
	case ast.NodeTypeIs:
		if isEntityVariable(n.Left) {
			return always
		}
	case ast.NodeTypeLike:
		return p.fact(isString, p.term(n.Arg), nil)
	}
	return p.fact(isBool, p.term(n), nil)
}

// comparison translates a comparison of an expression with literals.
func (p *proof) comparison(n ast.IsNode) (o outcome, understood bool) {
	switch n := n.(type) {
	case ast.NodeTypeEquals:
		if v, ok := literal(n.Right); ok {
			return p.anyOf(n.Left, evaluates, equals, []types.Value{v}), true
		}
	case ast.NodeTypeIn:
		if groups, ok := entityLiterals(n.Right); ok && isEntityVariable(n.Left) {
			return p.anyOf(n.Left, evaluates, isIn, groups), true
		}
	case ast.NodeTypeContains:
		if list, ok := literals(n.Left); ok {
			return p.anyOf(n.Right, evaluates, equals, list), true
		}
		if v, ok := literal(n.Right); ok {
			return p.anyOf(n.Left, isSet, contains, []types.Value{v}), true
		}
	case ast.NodeTypeContainsAny:
		if list, ok := literals(n.Right); ok {
			return p.anyOf(n.Left, isSet, contains, list), true
		}
		if list, ok := literals(n.Left); ok {
			return p.anyOf(n.Right, isSet, contains, list), true
		}
	case ast.NodeTypeContainsAll:
		if list, ok := literals(n.Right); ok {
			return p.containsAll(n.Left, list), true
		}
		if _, ok := literals(n.Left); ok {
			set := p.term(n.Right)
			return p.guarded(p.fact(isSet, set, nil), p.fact(isWithin, set, p.term(n.Left))), true
		}
	case ast.NodeTypeGreaterThan:
		return p.greater(n.Left, n.Right)
	case ast.NodeTypeLessThan:
		return p.greater(n.Right, n.Left)
	case ast.NodeTypeLessThanOrEqual:
		o, understood = p.greater(n.Left, n.Right)
		return o.negated(), understood
	case ast.NodeTypeGreaterThanOrEqual:
		o, understood = p.greater(n.Right, n.Left)
		return o.negated(), understood
	}
	return outcome{}, false
}

// anyOf returns the outcome of a test that holds if a predicate does for one of the values.
func (p *proof) anyOf(subject ast.IsNode, valid, what predicate, values []types.Value) outcome {
	term := p.term(subject)
	guard := p.fact(valid, term, nil)
	holds := never
	for _, v := range values {
		holds = p.or(holds, p.fact(what, term, v))
	}
	return p.guarded(guard, holds)
}

func (p *proof) containsAll(set ast.IsNode, values []types.Value) outcome {
	term := p.term(set)
	guard := p.fact(isSet, term, nil)
	holds := always
	for _, v := range values {
		holds = p.and(holds, p.fact(contains, term, v))
	}
	return p.guarded(guard, holds)
}

// greater translates left > right if one of them is an integer literal.
func (p *proof) greater(left, right ast.IsNode) (o outcome, understood bool) {
	if limit, ok := integer(right); ok {
		return p.anyOf(left, isLong, exceeds, []types.Value{limit}), true
	}
	if limit, ok := integer(left); ok && limit > math.MinInt64 {
		return p.anyOf(right, isLong, exceeds, []types.Value{limit - 1}).negated(), true
	}
	return outcome{}, false
}
