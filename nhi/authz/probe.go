package authz

import (
	"fmt"

	"github.com/cedar-policy/cedar-go/types"
	"github.com/cedar-policy/cedar-go/x/exp/ast"
	"github.com/cedar-policy/cedar-go/x/exp/eval"
)

// A probe evaluates policies against a request of which a part is not known.
type probe struct {
	env   eval.Env
	scope scope
	// unknown reports whether a context key, or "principal", is not known. Nil means that all are.
	unknown func(name string) bool
}

func newProbe(req *Request, unknown func(name string) bool) *probe {
	ents, r, sc := req.build()
	env := eval.Env{Entities: ents, Principal: r.Principal, Action: r.Action, Resource: r.Resource, Context: r.Context}
	return &probe{env: env, scope: sc, unknown: unknown}
}

// policies returns the policies whose scope can match, except permits for every action.
func (q *probe) policies(set *policySet) (list []*policy) {
	for _, n := range set.candidates(q.scope).at {
		p := &set.policies[n]
		if _, all := astOf(p.compiled).Action.(ast.ScopeTypeAll); !all || isForbid(p) {
			list = append(list, p)
		}
	}
	return list
}

// match returns ternaryMaybe if the result depends on what is not known, and with any error.
func (q *probe) match(p *policy) (ternary, error) {
	return q.eval(eval.PolicyToNode(astOf(p.compiled)).AsIsNode())
}

func (q *probe) matches(p *policy) bool {
	m, _ := q.match(p)
	return m == ternaryYes
}

func (q *probe) mayMatch(p *policy) bool {
	m, _ := q.match(p)
	return m != ternaryNo
}

// eval handles the boolean operators and leaves each test to Cedar. Recursion is bounded by scanBounds.
func (q *probe) eval(n ast.IsNode) (ternary, error) {
	switch n := n.(type) {
	case ast.NodeTypeNot:
		t, err := q.eval(n.Arg)
		return t.not(), err
	case ast.NodeTypeAnd:
		return q.branch(n.Left, n.Right, ast.False().AsIsNode())
	case ast.NodeTypeOr:
		return q.branch(n.Left, ast.True().AsIsNode(), n.Right)
	case ast.NodeTypeIfThenElse:
		return q.branch(n.If, n.Then, n.Else)
	}
	if q.unknown != nil && reads(n, q.unknown) {
		return ternaryMaybe, nil
	}
	v, err := eval.Eval(n, q.env)
	if err != nil {
		return ternaryMaybe, err
	}
	b, ok := v.(types.Boolean)
	if !ok {
		return ternaryMaybe, fmt.Errorf("%w: expected bool, got %s", eval.ErrType, eval.TypeName(v))
	}
	return ternaryOf(bool(b)), nil
}

func (q *probe) branch(test, then, otherwise ast.IsNode) (ternary, error) {
	switch t, err := q.eval(test); {
	case err != nil:
		return ternaryMaybe, err
	case t == ternaryYes:
		return q.eval(then)
	case t == ternaryNo:
		return q.eval(otherwise)
	}
	a, err := q.eval(then)
	if err != nil {
		return ternaryMaybe, err
	}
	b, err := q.eval(otherwise)
	if a != b {
		return ternaryMaybe, err
	}
	return b, err
}

// eachTest calls fn with the operands of an expression's boolean operators.
func eachTest(n ast.IsNode, fn func(ast.IsNode)) {
	ast.Inspect(ast.NewNode(n), func(n ast.IsNode) bool {
		switch n.(type) {
		case ast.NodeTypeNot, ast.NodeTypeAnd, ast.NodeTypeOr, ast.NodeTypeIfThenElse:
			return true
		}
		fn(n)
		return false
	})
}

// reads reports whether an expression can depend on a context key, or "principal", that has selects.
func reads(n ast.IsNode, has func(name string) bool) (found bool) {
	field := func(n ast.StrOpNode) (descend bool) {
		if v, ok := n.Arg.(ast.NodeTypeVariable); !ok || v.Name != "context" {
			return true
		}
		found = found || has(string(n.Value))
		return false
	}
	ast.Inspect(ast.NewNode(n), func(n ast.IsNode) bool {
		switch n := n.(type) {
		case ast.NodeTypeAccess:
			return field(n.StrOpNode)
		case ast.NodeTypeHas:
			return field(n.StrOpNode)
		case ast.NodeTypeVariable:
			// The context as a whole can reach any key. "path" is the last to become known.
			found = found || n.Name == "context" && has("path") || n.Name == "principal" && has("principal")
		}
		return true
	})
	return found
}
