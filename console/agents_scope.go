package console

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/console/report"
)

// scopeGroups put the actions of a scope in words. Each phrase is followed by the actions that it covers.
var scopeGroups = []struct {
	label   string
	phrases [][]string
}{
	{"Everything", [][]string{{"any action", "*"}}},
	{"Models", [][]string{{"call models", "inference.*", "inference.reserve", "inference.settle"}, {"resolve calls", "inference.resolve"}}},
	{"Tools", [][]string{{"use any built-in tool", "tool.*"}, {"use any MCP tool", "mcp.*"}}},
	{"Usage", [][]string{{"record usage", "usage"}, {"reserve budget", "quota.reserve"}, {"settle reservations", "quota.settle", "quota.close"}, {"raise a limit", "quota.raise"}}},
	{"Approvals", [][]string{{"ask for approval", "approval.request"}, {"use approvals", "approval.claim"}, {"follow up on its requests", "approval.cancel", "approval.comment", "approval.report"}}},
	{"Sandboxes", [][]string{{"run commands", "sandbox.claim"}, {"manage its sandboxes", "sandbox.create", "sandbox.extend", "sandbox.kill"}, {"ask for network access", "egress.connect", "egress.request"}}},
	{"Messages", [][]string{{"send messages", "message.*", "message.send", "message.open"}, {"receive messages", "message.*", "mailbox.keys", "message.prekeys", "message.ack", "message.close"}}},
}

// groupActions describes a scope's actions. The tenant's own operations keep their names.
func groupActions(actions []string) (groups []report.Fact) {
	others := slices.Clone(actions)
	for _, group := range scopeGroups {
		var allowed []string
		for _, phrase := range group.phrases {
			covered := func(action string) bool { return slices.Contains(phrase[1:], action) }
			if others = slices.DeleteFunc(others, covered); slices.ContainsFunc(actions, covered) {
				allowed = append(allowed, phrase[0])
			}
		}
		if len(allowed) > 0 {
			groups = append(groups, report.Fact{Label: group.label, Value: sentence(strings.Join(allowed, ", "))})
		}
	}
	if len(others) > 0 {
		groups = append(groups, report.Fact{Label: "Operations", Value: strings.Join(others, ", ")})
	}
	return groups
}
