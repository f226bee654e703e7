package runapi

import (
	"slices"
	"strings"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Waiting is the Filter.State of the running runs that have a pending request.
const Waiting = "waiting"

// Filter selects runs. The zero value selects all.
type Filter struct {
	State string // a run's state, or Waiting
	Text  string // a part of its task, repository, branch, agent or starter, in any case
}

// admitsState is the part of the filter that needs no description of the run.
func (f Filter) admitsState(state string) bool {
	if f.State == Waiting {
		return state == "running"
	}
	return f.State == "" || f.State == state
}

// matches sees only the texts that the viewer may read.
func (f Filter) matches(p *cretov1.Run) bool {
	if f.State == Waiting && !p.GetWaiting() {
		return false
	}
	task := p.GetTask()
	texts := slices.Concat([]string{task.GetCommand(), task.GetRepository(), p.GetAgentName()}, p.GetStarters(), p.GetBranches())
	for _, source := range task.GetSources() {
		texts = append(texts, source.GetTitle())
	}
	return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(strings.ToLower(text), strings.ToLower(f.Text)) })
}
