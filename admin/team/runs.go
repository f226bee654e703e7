package team

import (
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/callerteam"
)

const (
	runGroup = `Group::"` + authz.GroupSandbox + `"`
	// exceptRuns is the last clause of the starter's rules that do not apply in a run.
	exceptRuns = "\nunless { principal in " + runGroup + " }"
	// pushRule is the starter's rule about the pushes of a run.
	pushRule = "run-push"
)

// withoutRuns returns a starter rule as it was before runs existed.
func (r rule) withoutRuns() rule { return parseRule(strings.Replace(r.text, exceptRuns, "", 1)) }

// adaptToRuns exempts runs from the unedited shared rules that the starter skips there, and adds the
// rule about pushes. It exempts them only once, so that a company can remove an exemption.
func (s *sharing) adaptToRuns(soft string, hasSandboxes bool) string {
	source := releasedStarter()
	originals, list := splitRules(source.Soft), splitRules(soft)
	adapted := list.index(pushRule) >= 0 || slices.ContainsFunc(list, func(r rule) bool {
		return r.id != "" && originals.index(r.id) >= 0 && strings.Contains(r.formatted, runGroup)
	})
	needsPushRule := hasSandboxes
	for _, original := range originals {
		i := list.index(original.id)
		if i < 0 || !strings.Contains(original.text, exceptRuns) || strings.Contains(list[i].formatted, runGroup) {
			continue
		}
		unedited := original.withoutRuns().asking(Chain).restricted(callerteam.EnforceCondition)
		if !adapted && list[i].formatted == unedited.formatted {
			list[i] = parseRule(strings.TrimSuffix(list[i].text, ";") + exceptRuns + ";")
			s.exempted = append(s.exempted, original.id)
			needsPushRule = true
		} else if hasSandboxes {
			s.kept = append(s.kept, fmt.Sprintf("the rule %s was edited, so it also holds tool calls in runs; to skip it there, add `%s`",
				original.id, strings.TrimSpace(exceptRuns)))
		}
	}
	if !needsPushRule || list.index(pushRule) >= 0 {
		return list.String()
	}
	// Unlike the rules about tool calls, this one applies whatever the team's supervision is.
	s.added = append(s.added, pushRule)
	return list.String() + "\n" + strings.TrimLeft(originals[originals.index(pushRule)].asking(Chain).text, "\n") + "\n"
}
