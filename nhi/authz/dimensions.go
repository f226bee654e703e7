package authz

import (
	"net/url"
	"slices"

	"github.com/cedar-policy/cedar-go/types"
	"github.com/cedar-policy/cedar-go/x/exp/ast"
)

// KeyDims is the context key of a usage event's dimensions, a record of strings.
const KeyDims = "dims"

// DimensionReads says which dimensions of usage a set of policies reads.
type DimensionReads struct {
	Names []string // as events name them; it can have repeats
	Whole bool     // a policy uses the record or the context as a whole
}

// DimensionReads returns what the engine's policies and the guards read of usage events. The
// result must not be modified.
func (e *Engine) DimensionReads(guards []*Guard) DimensionReads {
	r := e.hard.dimensions() // soft policies do not apply to events
	for _, g := range guards {
		more := g.set.dimensions()
		r = DimensionReads{Names: slices.Concat(r.Names, more.Names), Whole: r.Whole || more.Whole}
	}
	return r
}

func (s *policySet) readDimensions() (r DimensionReads) {
	for i := range s.policies {
		tree := astOf(s.policies[i].compiled)
		applies := func(action string) bool {
			a := actionText{types.NewEntityUID(TypeAction, types.String(action)), action}
			return a.inScope(tree.Action) && a.conditions(tree.Conditions) != ternaryNo
		}
		if !applies("usage") && !applies("usage.external") {
			continue
		}
		for _, c := range tree.Conditions {
			ast.Inspect(ast.NewNode(c.Body), r.visit)
		}
	}
	slices.Sort(r.Names)
	r.Names = slices.Compact(r.Names)
	return r
}

func (r *DimensionReads) visit(n ast.IsNode) (descend bool) {
	switch n := n.(type) {
	case ast.NodeTypeAccess:
		r.Whole = r.Whole || isDimsKey(n.StrOpNode)
		return r.visitMember(n.StrOpNode)
	case ast.NodeTypeHas:
		return r.visitMember(n.StrOpNode)
	}
	r.Whole = r.Whole || isContextVariable(n)
	return true
}

// visitMember records a read of, or a test for, a member of a record.
func (r *DimensionReads) visitMember(n ast.StrOpNode) (descend bool) {
	if record, ok := n.Arg.(ast.NodeTypeAccess); !ok || !isDimsKey(record.StrOpNode) {
		return !isContextVariable(n.Arg)
	}
	key := string(n.Value)
	r.Names = append(r.Names, key)
	if name, err := url.PathUnescape(key); err == nil {
		if encoded, _ := ContextKey(name); encoded == key {
			r.Names = append(r.Names, name)
		}
	}
	return false
}

func isDimsKey(n ast.StrOpNode) bool { return n.Value == KeyDims && isContextVariable(n.Arg) }
