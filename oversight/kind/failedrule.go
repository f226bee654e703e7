package kind

import "strings"

// failedRulePrefix marks a rule that could not be evaluated. No rule's ID contains a colon.
const failedRulePrefix = "error:"

// FailedRule returns the name under which a denial lists a rule that could not be evaluated.
func FailedRule(id string) string { return failedRulePrefix + id }

// FailedRuleHint explains a name from FailedRule. It is empty for any other.
func FailedRuleHint(name string) string {
	id, ok := strings.CutPrefix(name, failedRulePrefix)
	if !ok {
		return ""
	}
	return "rule " + id + " reads an argument that is missing, has another type, is too large, has no exact value or appears twice"
}
