package team

import (
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/oversight/policy"
)

// A ruleUpdate is how a rule of the engineering starter has changed since release 0.6.
type ruleUpdate struct {
	id     string
	effect string   // that the rule has gained; empty if only its reason has changed
	undo   []string // pairs of a part of the current rule, and its released form
}

var ruleUpdates = []ruleUpdate{
	{"infrastructure-and-data", "destructive-verb", []string{
		`action in [Action::"tool", Action::"mcp"]`, `action in Action::"tool"`,
		`{
  context has parsed && action in Action::"tool" &&
  context.parsed.effects.containsAny(["data-destroy", "destructive-verb", "infrastructure-destroy"]) ||
  context has mcp_parsed && action in Action::"mcp" && context.mcp_parsed.effects.contains("destructive-verb")
}`, `{ context has parsed && context.parsed.effects.containsAny(["data-destroy", "infrastructure-destroy"]) }`,
	}},
	{"local-loss", "local-delete", []string{" or data files", "", `, "local-delete"`, ""}},
	{"unlisted-command", "other-remote", []string{
		`containsAny(["other-remote", "other-task"]) &&
  (context.parsed has directory || !context.parsed.commands.contains("git fetch"))`, `contains("other-task")`,
		`Local git, fetching from a named remote, and reading GitHub.
    "git count-objects", "git fetch",`, "Git without the network, and reading GitHub.",
	}},
	{"destructive-git", "", []string{" changes or bypasses branch protection,", ""}},
	{"publishing", "", []string{", or makes code public", ""}},
	{pushRule, "", []string{", or it may publish a credential or other private data", ""}},
}

func (u ruleUpdate) released(current rule) rule {
	return parseRule(strings.NewReplacer(u.undo...).Replace(current.text))
}

// releasedStarter returns the engineering starter as release 0.6 had it. Clusters have published those
// rules, and updateRules brings them up to date.
func releasedStarter() *policy.Source {
	source, _ := policy.Starter("engineering") // embedded, so it exists
	list := splitRules(source.Soft)
	for _, u := range ruleUpdates {
		i := list.index(u.id)
		list[i] = u.released(list[i])
	}
	released := *source
	released.Soft = list.String()
	return &released
}

// replacedBy returns another rule below the comments of r.
func (r rule) replacedBy(other rule) rule {
	comments, _, _ := strings.Cut(r.text, "@id(")
	_, rest, _ := strings.Cut(other.text, "@id(")
	return parseRule(comments + "@id(" + rest)
}

// countComments counts the comments within a rule, which replacedBy would drop.
func (r rule) countComments() int {
	_, body, _ := strings.Cut(r.text, "@id(")
	return strings.Count(body, "//")
}

// updateRules replaces the shared rules that the company has not edited with the starter's current ones.
func (s *sharing) updateRules(soft string) string {
	source, _ := policy.Starter("engineering") // embedded, so it exists
	starter, list := splitRules(source.Soft), splitRules(soft)
	for _, u := range ruleUpdates {
		i := list.index(u.id)
		if i < 0 || u.effect != "" && strings.Contains(list[i].formatted, u.effect) {
			continue
		}
		current := starter[starter.index(u.id)].asking(Chain)
		if u.id != pushRule { // which applies whatever the team's supervision is
			current = current.restricted(callerteam.EnforceCondition)
		}
		if !strings.Contains(list[i].formatted, runGroup) {
			current = current.withoutRuns()
		}
		released := u.released(current)
		if list[i].formatted != released.formatted || list[i].countComments() > released.countComments() {
			if u.effect != "" {
				s.kept = append(s.kept, fmt.Sprintf("the rule %s was edited, so it lacks the starter's new effect %s; "+
					"`creto policy init engineering --dir DIR` writes the current rule", u.id, u.effect))
			}
			continue
		}
		list[i] = list[i].replacedBy(current)
		if !slices.Contains(s.added, u.id) {
			s.updated = append(s.updated, u.id)
		}
	}
	return list.String()
}
