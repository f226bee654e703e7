package run

import (
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/evidence/approval"
	approvalkind "github.com/creto-systems/creto/oversight/kind"
)

// asked returns the actions that needed approval.
func (s *Activity) asked() []*Action {
	all := slices.Concat(s.Commands, s.Pushes, s.ToolCalls, s.OtherActions)
	return slices.DeleteFunc(all, func(a *Action) bool { return a.Decision == Allowed })
}

// starterText names who started the run's CI job. Only the history of a request has that.
func (s *Activity) starterText() string {
	var starters []string
	for _, a := range s.asked() {
		if a.Approval == nil {
			continue
		}
		for _, c := range a.Approval.Causes {
			if c.Role == approvalkind.CauseStarter && !slices.Contains(starters, starterOf(c)) {
				starters = append(starters, starterOf(c))
			}
		}
	}
	if len(starters) == 0 {
		return "not named in this file, which has a CI job's starter only in the history of a request that needed approval"
	}
	return strings.Join(starters, "; ")
}

func starterOf(c approval.Cause) string {
	text := "not identified"
	if c.Person != nil {
		text = c.Person.String()
	}
	if c.Job != nil && c.Job.String() != "" {
		text += ", in the CI job: " + c.Job.String()
	}
	return text
}

// approverText names who approved the requests that the run used, and counts those without votes.
func (s *Activity) approverText() string {
	var parts []string
	unnamed := 0
	for _, a := range s.asked() {
		if a.Decision != Approved {
			continue
		}
		if text := a.DecisionText(); text == Approved {
			unnamed++
		} else if !slices.Contains(parts, text) {
			parts = append(parts, text)
		}
	}
	if unnamed > 0 {
		parts = append(parts, fmt.Sprintf("not named in this file (approved requests: %d); a download from the run's page or by an auditor has them", unnamed))
	}
	if len(parts) == 0 {
		return "none; the run used no approval"
	}
	return strings.Join(parts, "; ")
}
