package rules

import (
	"github.com/cedar-policy/cedar-go/types"
	"github.com/cedar-policy/cedar-go/x/exp/ast"
)

func isEntityVariable(n ast.IsNode) bool {
	name := variableName(n)
	return name != "" && name != "context"
}

// literal returns the value of a literal that can be a map key.
func literal(n ast.IsNode) (types.Value, bool) {
	value, _ := n.(ast.NodeValue)
	switch value.Value.(type) {
	case types.Boolean, types.Long, types.String, types.EntityUID:
		return value.Value, true
	}
	return nil, false
}

func integer(n ast.IsNode) (types.Long, bool) {
	value, _ := literal(n)
	long, ok := value.(types.Long)
	return long, ok
}

// literals returns the elements of a list that has only literals.
func literals(n ast.IsNode) (values []types.Value, ok bool) {
	list, ok := n.(ast.NodeTypeSet)
	for _, element := range list.Elements {
		v, isLiteral := literal(element)
		if !isLiteral {
			return nil, false
		}
		values = append(values, v)
	}
	return values, ok
}

// entityLiterals returns the entities of a literal entity, or of a list of them.
func entityLiterals(n ast.IsNode) ([]types.Value, bool) {
	if _, isList := n.(ast.NodeTypeSet); !isList {
		n = ast.NodeTypeSet{Elements: []ast.IsNode{n}}
	}
	values, ok := literals(n)
	for _, v := range values {
		if _, isEntity := v.(types.EntityUID); !isEntity {
			return nil, false
		}
	}
	return values, ok
}
