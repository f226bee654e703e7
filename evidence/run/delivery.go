package run

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/mergerule"
	"github.com/creto-systems/creto/sandbox/runspec"
)

// deliveryLabels has the operations with which a node records a run's task and its result.
var deliveryLabels = map[string]string{kind.ActionTask: "task", kind.ActionPullRequest: "pull", kind.ActionResult: "result"}

// deliverySubject describes the arguments of one of deliveryLabels. It returns "" for any others.
func (a *Action) deliverySubject() string {
	var task runspec.Task
	var pull runspec.PullRequest
	var result runspec.Result
	switch {
	case a.Operation == kind.ActionTask && json.Unmarshal(a.Arguments, &task) == nil:
		return taskText(task)
	case a.Operation == kind.ActionPullRequest && json.Unmarshal(a.Arguments, &pull) == nil:
		if pull.OnIssue {
			return fmt.Sprintf("%s: comment on issue %d", quote(pull.Repository), pull.Number)
		}
		if pull.Comment {
			return fmt.Sprintf("%s: comment on pull request %d", quote(pull.Repository), pull.Number)
		}
		if pull.Number != 0 {
			return fmt.Sprintf("%s: update pull request %d", quote(pull.Repository), pull.Number)
		}
		return fmt.Sprintf("%s: open a draft pull request from %s to %s, %q", quote(pull.Repository), quote(pull.Head), quote(pull.Base), excerpt(pull.Title))
	case a.Operation == kind.ActionResult && json.Unmarshal(a.Arguments, &result) == nil:
		return resultText(result)
	}
	return ""
}

func taskText(t runspec.Task) string {
	text := fmt.Sprintf("%q in %s", excerpt(t.Command), quote(t.Repository))
	if t.Continues != "" {
		text += "; continues " + quote(t.Continues)
	}
	for _, s := range t.Sources {
		text += fmt.Sprintf("; given %s, %q, with text by %s", quote(s.URL), excerpt(s.Title), cmp.Or(quote(s.Authors...), "nobody"))
		if s.Omitted > 0 {
			text += fmt.Sprintf(" (comments left out: %d)", s.Omitted)
		}
		if len(s.Unverified) > 0 {
			text += fmt.Sprintf(" (write access not verified: %s)", quote(s.Unverified...))
		}
	}
	return text
}

func resultText(r runspec.Result) string {
	parts := []string{"no branch"}
	if r.Branch != "" {
		parts[0] = "branch " + quote(r.Branch)
	}
	if r.PullRequest != "" {
		parts = append(parts, "pull request "+quote(r.PullRequest))
	}
	for _, why := range r.Undelivered {
		parts = append(parts, fmt.Sprintf("not delivered: %q", excerpt(why)))
	}
	for _, what := range r.Withheld {
		parts = append(parts, fmt.Sprintf("withheld: %q", excerpt(what)))
	}
	if r.Answer != "" {
		parts = append(parts, fmt.Sprintf("answer (unverified): %q", excerpt(r.Answer)))
	}
	return strings.Join(parts, "; ")
}

// mergeWarning says that the run's starter can merge its pull request alone, or that this is unknown.
func (s *Activity) mergeWarning() string {
	var latest mergerule.Latest
	for _, a := range s.OtherActions {
		latest.Add(a.ID, a.Operation, a.Arguments)
		var result runspec.Result
		if a.Operation == kind.ActionResult && json.Unmarshal(a.Arguments, &result) == nil && result.PullRequest != "" {
			latest.AddUnrecorded()
		}
	}
	return latest.Warning()
}
