package authz

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/cedar-policy/cedar-go/types"
	"github.com/cedar-policy/cedar-go/x/exp/ast"
	"github.com/cedar-policy/cedar-go/x/exp/eval"
)

// An evaluation evaluates policies against a context that it converts on demand. It resolves paths
// of the context and decides which operands to evaluate. Cedar applies the operators.
type evaluation struct {
	req      *Request
	env      eval.Env // has no context
	context  datum
	work     int64
	decimals []string // of the current policy
}

func newEvaluation(r *Request) *evaluation {
	return &evaluation{req: r, context: datum{value: Record(nil)}}
}

func (e *evaluation) match(p *policy) (bool, error) {
	if e.env.Entities == nil {
		bare := *e.req
		bare.Context = nil
		ents, r, _ := bare.build()
		e.env = eval.Env{Entities: ents, Principal: r.Principal, Action: r.Action, Resource: r.Resource}
	}
	e.decimals = p.decimals
	return e.test(eval.PolicyToNode(astOf(p.compiled)).AsIsNode())
}

func (e *evaluation) test(n ast.IsNode) (bool, error) {
	v, err := e.eval(n)
	if err != nil {
		return false, err
	}
	b, ok := v.(types.Boolean)
	if !ok {
		return false, fmt.Errorf("%w: expected bool, got %s", eval.ErrType, eval.TypeName(v))
	}
	return bool(b), nil
}

// eval returns the value of an expression. Recursion is bounded by scanBounds.
func (e *evaluation) eval(n ast.IsNode) (types.Value, error) {
	if path, ok := contextPath(n); ok {
		return e.readPath(path)
	}
	switch n := n.(type) {
	case ast.NodeValue:
		return n.Value, nil
	case ast.NodeTypeAnd:
		return e.logical(n.BinaryNode, false)
	case ast.NodeTypeOr:
		return e.logical(n.BinaryNode, true)
	case ast.NodeTypeIfThenElse:
		switch yes, err := e.test(n.If); {
		case err != nil:
			return nil, err
		case yes:
			return e.eval(n.Then)
		}
		return e.eval(n.Else)
	case ast.NodeTypeHas:
		if path, ok := contextPath(n.Arg); ok {
			return e.has(path, string(n.Value))
		}
	case ast.NodeTypeIsIn: // the right side counts only if the type matches
		in := ast.NodeTypeIn{BinaryNode: ast.BinaryNode{Right: n.Entity}}
		left, err := e.eval(n.Left)
		if err != nil {
			return nil, err
		}
		n.Left, in.Left = ast.NodeValue{Value: left}, ast.NodeValue{Value: left}
		return e.logical(ast.BinaryNode{Left: n.NodeTypeIs, Right: in}, false)
	case ast.NodeTypeLike:
		return e.like(n)
	}
	var failed error
	n = mapOperands(n, func(operand ast.IsNode) ast.IsNode {
		if _, literal := operand.(ast.NodeValue); literal || failed != nil {
			return operand
		}
		var v types.Value
		v, failed = e.eval(operand)
		return ast.NodeValue{Value: v}
	})
	if failed != nil {
		return nil, failed
	}
	if n == nil {
		return nil, fmt.Errorf("%w: the expression is not supported", eval.ErrType)
	}
	return eval.Eval(n, e.env)
}

// logical evaluates the right operand unless the left one is stop.
func (e *evaluation) logical(n ast.BinaryNode, stop bool) (types.Value, error) {
	b, err := e.test(n.Left)
	if err == nil && b != stop {
		b, err = e.test(n.Right)
	}
	return types.Boolean(b), err
}

// contextPath returns the names in an expression of the form context.a.b.
func contextPath(n ast.IsNode) (path []string, ok bool) {
	for {
		access, ok := n.(ast.NodeTypeAccess)
		if !ok {
			slices.Reverse(path)
			return path, isContext(n)
		}
		path, n = append(path, string(access.Value)), access.Arg
	}
}

func pathText(path []string) string { return strings.Join(append([]string{"context"}, path...), ".") }

func (e *evaluation) locate(path []string) (*datum, error) {
	d := &e.context
	for i, name := range path {
		var err error
		if d, err = e.unambiguousMember(d, name); err != nil {
			return nil, err
		} else if d == nil {
			return nil, fmt.Errorf("%s does not have the attribute `%s`", pathText(path[:i]), name)
		}
	}
	return d, nil
}

func (e *evaluation) readPath(path []string) (v types.Value, err error) {
	d, err := e.locate(path)
	if err != nil {
		return nil, err
	}
	if len(e.decimals) > 0 && slices.Contains(e.decimals, strings.Join(path, ".")) {
		v, err = e.readDecimal(d)
	} else {
		v, err = e.read(d)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", pathText(path), err)
	}
	return v, nil
}

func (e *evaluation) has(path []string, name string) (types.Value, error) {
	d, err := e.locate(path)
	if err != nil {
		return nil, err
	}
	if !d.isRecord() {
		return nil, fmt.Errorf("%w: %s is not a record", eval.ErrType, pathText(path))
	}
	d, err = e.member(d, name)
	return types.Boolean(d != nil), err
}

// longText is the length from which like avoids Cedar's matcher, whose time is the product of the
// lengths of the text and the pattern.
const longText = 256

func (e *evaluation) like(n ast.NodeTypeLike) (types.Value, error) {
	v, err := e.eval(n.Arg)
	if err != nil {
		return nil, err
	}
	text, ok := v.(types.String)
	if !ok {
		return nil, fmt.Errorf("%w: expected string, got %s", eval.ErrType, eval.TypeName(v))
	}
	if len(text) < longText {
		return types.Boolean(n.Value.Match(text)), nil
	}
	literals, err := patternLiterals(n.Value)
	return types.Boolean(err == nil && matchLiterals(string(text), literals)), err
}

// patternLiterals splits a pattern at its wildcards.
func patternLiterals(p types.Pattern) ([]string, error) {
	text, err := p.MarshalJSON()
	if err != nil {
		return nil, err
	}
	var components []any // "Wildcard" or {"Literal": text}
	if err := json.Unmarshal(text, &components); err != nil {
		return nil, err
	}
	literals := []string{""}
	for _, c := range components {
		if literal, ok := c.(map[string]any); ok {
			literals[len(literals)-1] += fmt.Sprint(literal["Literal"])
		} else {
			literals = append(literals, "")
		}
	}
	return literals, nil
}

func matchLiterals(text string, literals []string) bool {
	last := len(literals) - 1
	if last == 0 {
		return text == literals[0]
	}
	text, ok := strings.CutPrefix(text, literals[0])
	for i := 1; ok && i < last; i++ {
		_, text, ok = strings.Cut(text, literals[i])
	}
	return ok && strings.HasSuffix(text, literals[last])
}

// mapOperands returns a copy of an operator with f applied to each operand, or nil for an operator
// that it does not know.
func mapOperands(n ast.IsNode, f func(ast.IsNode) ast.IsNode) ast.IsNode {
	both := func(n ast.BinaryNode) ast.BinaryNode { return ast.BinaryNode{Left: f(n.Left), Right: f(n.Right)} }
	switch n := n.(type) {
	case ast.NodeTypeVariable:
		return n
	case ast.NodeTypeEquals:
		return ast.NodeTypeEquals{BinaryNode: both(n.BinaryNode)}
	case ast.NodeTypeNotEquals:
		return ast.NodeTypeNotEquals{BinaryNode: both(n.BinaryNode)}
	case ast.NodeTypeLessThan:
		return ast.NodeTypeLessThan{BinaryNode: both(n.BinaryNode)}
	case ast.NodeTypeLessThanOrEqual:
		return ast.NodeTypeLessThanOrEqual{BinaryNode: both(n.BinaryNode)}
	case ast.NodeTypeGreaterThan:
		return ast.NodeTypeGreaterThan{BinaryNode: both(n.BinaryNode)}
	case ast.NodeTypeGreaterThanOrEqual:
		return ast.NodeTypeGreaterThanOrEqual{BinaryNode: both(n.BinaryNode)}
	case ast.NodeTypeAdd:
		return ast.NodeTypeAdd{BinaryNode: both(n.BinaryNode)}
	case ast.NodeTypeSub:
		return ast.NodeTypeSub{BinaryNode: both(n.BinaryNode)}
	case ast.NodeTypeMult:
		return ast.NodeTypeMult{BinaryNode: both(n.BinaryNode)}
	case ast.NodeTypeIn:
		return ast.NodeTypeIn{BinaryNode: both(n.BinaryNode)}
	case ast.NodeTypeContains:
		return ast.NodeTypeContains{BinaryNode: both(n.BinaryNode)}
	case ast.NodeTypeContainsAll:
		return ast.NodeTypeContainsAll{BinaryNode: both(n.BinaryNode)}
	case ast.NodeTypeContainsAny:
		return ast.NodeTypeContainsAny{BinaryNode: both(n.BinaryNode)}
	case ast.NodeTypeNot:
		n.Arg = f(n.Arg)
		return n
	case ast.NodeTypeNegate:
		n.Arg = f(n.Arg)
		return n
	case ast.NodeTypeIsEmpty:
		n.Arg = f(n.Arg)
		return n
	case ast.NodeTypeHas:
		n.Arg = f(n.Arg)
		return n
	case ast.NodeTypeAccess:
		n.Arg = f(n.Arg)
		return n
	case ast.NodeTypeIs:
		n.Left = f(n.Left)
		return n
	case ast.NodeTypeSet:
		return ast.NodeTypeSet{Elements: mapNodes(n.Elements, f)}
	case ast.NodeTypeExtensionCall:
		return ast.NodeTypeExtensionCall{Name: n.Name, Args: mapNodes(n.Args, f)}
	case ast.NodeTypeRecord:
		n.Elements = slices.Clone(n.Elements)
		for i := range n.Elements {
			n.Elements[i].Value = f(n.Elements[i].Value)
		}
		return n
	}
	return nil
}

func mapNodes(nodes []ast.IsNode, f func(ast.IsNode) ast.IsNode) []ast.IsNode {
	mapped := make([]ast.IsNode, len(nodes))
	for i, n := range nodes {
		mapped[i] = f(n)
	}
	return mapped
}
