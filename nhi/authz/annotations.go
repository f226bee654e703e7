package authz

import (
	"strings"

	"github.com/cedar-policy/cedar-go"
)

// PolicyReasons returns the @reason of each policy of a set that has one, by @id.
func PolicyReasons(set []byte) map[string]string {
	reasons := make(map[string]string)
	for _, p := range parseSet(set, new(problems)) {
		if reason := p.Annotations()["reason"]; reason != "" {
			reasons[idOf(p)] = string(reason)
		}
	}
	return reasons
}

// DecimalPaths returns the context paths, such as "fee.rate", in the value of a @decimals annotation.
func DecimalPaths(annotation string) []string {
	return strings.FieldsFunc(annotation, func(r rune) bool { return r == ',' || r == ' ' })
}

func decimalsOf(p *cedar.Policy) []string { return DecimalPaths(string(p.Annotations()["decimals"])) }
