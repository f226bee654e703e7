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

// PoliciesBarringAuthors returns the IDs of the policies of a set that have @edits("second-person").
// Any other value counts too, so that a typing error does not weaken a rule.
func PoliciesBarringAuthors(set []byte) (ids []string) {
	for _, p := range parseSet(set, new(problems)) {
		if _, ok := p.Annotations()["edits"]; ok {
			ids = append(ids, idOf(p))
		}
	}
	return ids
}

// DecimalPaths returns the context paths, such as "fee.rate", in the value of a @decimals annotation.
func DecimalPaths(annotation string) []string {
	return strings.FieldsFunc(annotation, func(r rune) bool { return r == ',' || r == ' ' })
}

func decimalsOf(p *cedar.Policy) []string { return DecimalPaths(string(p.Annotations()["decimals"])) }
