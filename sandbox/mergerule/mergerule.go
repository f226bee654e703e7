// Package mergerule reads from a run's actions whether its starter can merge its pull request alone.
// Pages, verifiers and the control record share it, so they agree.
package mergerule

import (
	"encoding/json"

	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
)

// The IDs of the built-in rules under which the control record counts a run's pull request.
const (
	Alone   = "starter-can-merge-alone"
	Unknown = "merge-rule-unknown"
)

// Of returns the rule in the arguments of an action, which are nil if they were erased. It returns nil
// if the action is not about a merge. A pull request without a rule gets an unknown one.
func Of(operation string, arguments []byte) *runspec.MergeRule {
	rule, _ := read(operation, arguments)
	return rule
}

// read is Of. recorded is false unless the node wrote the rule.
func read(operation string, arguments []byte) (rule *runspec.MergeRule, recorded bool) {
	if operation != kind.ActionTask && operation != kind.ActionPullRequest {
		return nil, false
	}
	var action runspec.PullRequest // a task has Merge too
	err := json.Unmarshal(arguments, &action)
	switch {
	case err == nil && action.Merge != nil:
		return action.Merge, true
	case operation == kind.ActionTask:
		return nil, false
	case err != nil:
		return &runspec.MergeRule{Unknown: "the arguments of the request were erased or cannot be read"}, false
	case action.Comment:
		return nil, false
	}
	return &runspec.MergeRule{Unknown: "the sandbox node did not record the rule of the base branch"}, false
}

// Escape returns Alone or Unknown if an action brings code to a pull request whose merge may need no
// second person, and otherwise "". A run that continues a branch does that with its task.
func Escape(operation string, arguments []byte) string {
	rule := Of(operation, arguments)
	if rule.Warning() == "" {
		return ""
	}
	var action struct {
		Comment   bool
		Continues string
	}
	_ = json.Unmarshal(arguments, &action) // Of has made an unreadable pull request unknown
	isNewTask := operation == kind.ActionTask && action.Continues == ""
	switch {
	case action.Comment || isNewTask:
		return ""
	case rule.Unknown != "":
		return Unknown
	}
	return Alone
}

// Latest finds the rule of a whole run: the last one that its node recorded, or else an unknown one if
// the run has a pull request. The zero value is ready for use.
type Latest struct {
	rule     *runspec.MergeRule
	request  uint64
	recorded bool
}

// Add reads one of the run's actions. Their order does not matter.
func (l *Latest) Add(request uint64, operation string, arguments []byte) {
	rule, recorded := read(operation, arguments)
	switch {
	case rule == nil:
	case l.recorded && !recorded:
	case l.recorded == recorded && request < l.request:
	default:
		*l = Latest{rule, request, recorded}
	}
}

// AddUnrecorded notes that the run's result names a pull request. In release 0.7, a run could add
// commits to one without a git.pull_request.
func (l *Latest) AddUnrecorded() { l.Add(0, kind.ActionPullRequest, []byte("{}")) }

// Warning returns the rule's warning, or "".
func (l *Latest) Warning() string { return l.rule.Warning() }
