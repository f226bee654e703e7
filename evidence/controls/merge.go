package controls

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/oversight/control"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/mergerule"
	"github.com/creto-systems/creto/sandbox/runspec"
)

// Merges counts the requests that brought a run's code to a pull request whose merge may need no
// second person.
type Merges struct {
	Alone   int `json:"starter_alone"`
	Unknown int `json:"unknown"`
}

// describeMerge adds what a run's task or pull request says about the merge. arguments can be nil.
func describeMerge(c *Call, arguments []byte) {
	c.MergeWarning = visible(mergerule.Of(c.Operation, arguments).Warning())
	c.mergeRule = mergerule.Escape(c.Operation, arguments)
	if c.Operation != sandboxkind.ActionPullRequest {
		return
	}
	var pull runspec.PullRequest
	switch {
	case json.Unmarshal(arguments, &pull) != nil:
		c.Sentence = "Open, update or comment on a pull request"
	case pull.Comment:
		c.Sentence = "Comment on a pull request"
	case pull.Number != 0:
		c.Sentence = "Update a pull request"
	default:
		c.Sentence = "Open a draft pull request"
	}
}

// recordedMerge returns the rule of package mergerule in an escape's facts, or "". Unlike the arguments,
// the facts cannot be erased or withheld.
func recordedMerge(f *control.Escape) string {
	if f.Operation != sandboxkind.ActionPullRequest && f.Operation != sandboxkind.ActionTask {
		return ""
	}
	for _, rule := range []string{mergerule.Alone, mergerule.Unknown} {
		if slices.Contains(f.Rules, rule) {
			return rule
		}
	}
	return ""
}

func (m *Merges) count(rule string) {
	switch rule {
	case mergerule.Alone:
		m.Alone++
	case mergerule.Unknown:
		m.Unknown++
	}
}

// Text is empty if there is nothing to count.
func (m Merges) Text() string {
	if m == (Merges{}) {
		return ""
	}
	return fmt.Sprintf("pull requests and review rounds that allowed self-approval: %d; for which that is unknown: %d", m.Alone, m.Unknown)
}
