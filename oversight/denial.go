package oversight

import (
	"fmt"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/kind"
)

// DecidingRules returns the sorted names for a verdict about an action. If rules could not be
// evaluated for an erasable action, it returns those, as "error:ID".
func DecidingRules(a *kind.Action, d *authz.Decision) []string {
	if !a.Erasable() || len(d.Errors) == 0 {
		return d.Policies
	}
	names := make([]string, len(d.Errors))
	for i, id := range d.Errors {
		names[i] = kind.FailedRule(id)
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

// denialReason starts with the message of a plain action's denial, which released clients match.
func denialReason(reasons map[string]string, policies []string) string {
	const maxDetails = 4
	var names, details []string
	for _, id := range policies {
		if hint := kind.FailedRuleHint(id); hint != "" {
			details = append(details, hint)
			continue
		}
		names = append(names, id)
		if reason := reasons[id]; reason != "" {
			details = append(details, fmt.Sprintf("%.500s", reason))
		}
	}
	text := "no policy permits this action"
	if len(names) > 0 {
		text = "forbidden by policies " + strings.Join(names, ", ")
	}
	if len(details) > 0 {
		text += ": " + strings.Join(details[:min(len(details), maxDetails)], "; ")
	}
	return text
}
