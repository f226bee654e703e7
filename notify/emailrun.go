package notify

import (
	"encoding/json"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/display"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
)

const (
	maxMailedRefs = 3
	maxMailedRef  = 100 // bytes
)

// hostDot matches a dot that can make a mail program take a word for a host's name or address.
var hostDot = regexp.MustCompile(`\.(\pL|\d+\.\d+\.\d)`)

// runFacts names the task and the branches of a run's request, and says if it discards commits. They
// are the only parameters that a mail has. An agent can choose a branch's name, so each name is short,
// quoted and no link.
func (r *request) runFacts() (facts []fact) {
	if r.detail.GetSandboxRun() == 0 { // otherwise the agent, and no sandbox node, wrote the arguments
		return nil
	}
	add := func(label, line string) {
		facts = append(facts, fact{label, hostDot.ReplaceAllString(strconv.Quote(line), "[.]$1")})
	}
	if title := approvalapi.TaskTitle(r.detail.GetRunTask()); title != "" {
		add("Task", title)
	}
	var push runspec.Push
	if r.Action.Operation == sandboxkind.ActionPush && json.Unmarshal(r.parameters(), &push) == nil && push.Warning() != "" {
		facts = append(facts, fact{"Warning", push.Warning()})
	}
	for i, ref := range r.refs() {
		if i == maxMailedRefs {
			return append(facts, fact{"Not listed", "more branches or tags"})
		}
		if branch, ok := strings.CutPrefix(ref, "refs/heads/"); ok {
			add("Branch", display.Excerpt(branch, maxMailedRef))
		} else {
			add("Ref", display.Excerpt(ref, maxMailedRef))
		}
	}
	return facts
}

// refs returns what a push changes, or the branch of a pull request.
func (r *request) refs() (refs []string) {
	var push runspec.Push
	var pull runspec.PullRequest
	switch operation := r.Action.Operation; {
	case operation == sandboxkind.ActionPush && json.Unmarshal(r.parameters(), &push) == nil:
		for _, u := range push.Updates {
			refs = append(refs, u.Ref)
		}
	case operation == sandboxkind.ActionPullRequest && json.Unmarshal(r.parameters(), &pull) == nil && pull.Head != "":
		refs = append(refs, "refs/heads/"+pull.Head)
	}
	return refs
}
