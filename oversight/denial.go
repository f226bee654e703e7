package oversight

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/kind"
)

// failedRulePrefix marks a rule that could not be evaluated. No rule's ID contains a colon.
const failedRulePrefix = "error:"

// DecidingRules returns the sorted names for a verdict about an action. If rules could not be
// evaluated for an erasable action, it returns those, as "error:ID".
func DecidingRules(a *kind.Action, d *authz.Decision) []string {
	if !a.Erasable() || len(d.Errors) == 0 {
		return d.Policies
	}
	names := make([]string, len(d.Errors))
	for i, id := range d.Errors {
		names[i] = failedRulePrefix + id
	}
	return names
}

// DenialReason explains a denial to the agent, given the names in its verdict. It quotes the @reason
// of each rule, and never an argument. It parses the policy, so Apply must not call it.
func DenialReason(v ledger.View, policies []string) string {
	if hint := kind.TotalHint(policies); hint != "" {
		return hint
	}
	if hint := kind.KillSwitchHint(policies); hint != "" {
		return "a kill switch has stopped the agent; " + hint
	}
	return denialReason(authz.PolicyReasons(CurrentPolicy(v).Bundle.Hard), policies)
}

func denialReason(reasons map[string]string, policies []string) string {
	const maxRules = 4
	var parts []string
	for _, id := range policies[:min(len(policies), maxRules)] {
		if id, failed := strings.CutPrefix(id, failedRulePrefix); failed {
			parts = append(parts, fmt.Sprintf("rule %s reads an argument that is missing, has another type, is too large or has no exact value", id))
		} else if reason := reasons[id]; reason != "" {
			parts = append(parts, fmt.Sprintf("forbidden by rule %s: %.500s", id, reason))
		} else {
			parts = append(parts, "forbidden by rule "+id)
		}
	}
	if n := len(policies) - maxRules; n > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", n))
	}
	return cmp.Or(strings.Join(parts, "; "), "no rule permits this action")
}
