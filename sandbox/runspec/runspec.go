// Package runspec has what the command, the sandbox node and the verifier of a run must agree on.
package runspec

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Grace is how much longer than its --timeout the sandbox of `creto run` lives, to deliver and save its work.
const Grace = 5 * time.Minute

// HookHost is the name at which a run's programs reach the tool hook, on port 80.
const HookHost = "hook.creto.internal"

// Command is the erasable arguments of a run.command action. The node records one before it starts
// any process in a run.
type Command struct {
	Sandbox  uint64   `json:"sandbox"`
	Template string   `json:"template"`
	Argv     []string `json:"argv"`
}

// CloneCommand returns the command that clones a run's repository.
func CloneCommand(repository, dir string) []string {
	return []string{"git", "clone", "--", repository, dir}
}

// Repository returns the repository of a CloneCommand, or "" for any other command.
func (c Command) Repository() string {
	if len(c.Argv) != 5 || c.Argv[0] != "git" || c.Argv[1] != "clone" || c.Argv[2] != "--" {
		return ""
	}
	return c.Argv[3]
}

// NoGateway is in the error of a node that cannot serve model calls.
const NoGateway = "the node has no inference gateway"

// Push is the erasable arguments of a git.push action.
type Push struct {
	Sandbox    uint64   `json:"sandbox"`
	Template   string   `json:"template"`
	Host       string   `json:"host"`
	Port       uint16   `json:"port,omitempty"`
	Repository string   `json:"repository"` // the URL's path
	Updates    []Update `json:"updates"`
	Options    []string `json:"options,omitempty"` // of git push -o
	// Refs repeats the names in Updates, because a policy cannot search a set of records.
	Refs []string `json:"refs"`
	// OwnBranches is true if every update creates a branch below agent/, or changes one that this run
	// has created there. It is false without RunRepository, with Options, which can ask a server to merge
	// the branch, and if the sandbox brings its own credential.
	OwnBranches bool `json:"own_branches"`
	// RunRepository is true if the push goes to the repository that the run has cloned.
	RunRepository bool `json:"run_repository"`
	// Continues is true if the push only adds commits to the branch of --branch, which an earlier run
	// of the same agent has made. OwnBranches is then true as well.
	Continues bool `json:"continues,omitempty"`
	// Confidential is true if the run's issue is confidential, or if its host did not say. OwnBranches is
	// then false.
	Confidential bool `json:"confidential,omitempty"`
	// Findings say what in the new commits may be private, such as a file with a credential. OwnBranches is
	// then false, and the node sends the commits nowhere until a person approves the push.
	Findings []string `json:"findings,omitempty"`
	// Reviews describe the updates for an approver. Only a run that delivers its work has them.
	Reviews []Review `json:"reviews,omitempty"`
}

// ConfidentialWarning tells an approver why a Confidential push needs approval.
const ConfidentialWarning = "The run's issue is confidential, or its host did not say. This push would publish the work on it, " +
	"so no branch counts as the run's own."

// FindingsWarning tells an approver why a push with Findings needs approval.
const FindingsWarning = "This push may publish a credential or other private data. Its commits are not on the git host yet."

// Warning says that a push has Findings or is Confidential, or that the node has found it to discard
// commits. Otherwise it returns "". The text has nothing from the sandbox or the host but a number.
func (p *Push) Warning() string {
	switch { // the node has not compared the commits of these
	case len(p.Findings) > 0:
		return FindingsWarning
	case p.Confidential:
		return ConfidentialWarning
	}
	var discarded int
	var unknown bool
	for _, r := range p.Reviews {
		isNew := slices.ContainsFunc(p.Updates, func(u Update) bool { return u.Ref == r.Ref && strings.Trim(u.Old, "0") == "" })
		if r.Unknown == "" {
			discarded += r.Discarded
		} else if !isNew {
			unknown = true
		}
	}
	switch {
	case discarded > 0 && unknown:
		return "This push discards commits."
	case discarded == 1:
		return "This push discards 1 commit."
	case discarded > 1:
		return fmt.Sprintf("This push discards %d commits.", discarded)
	case unknown:
		return "It is unknown whether this push discards commits."
	}
	return ""
}

// A Review is what the git host says about one update. None of it comes from the sandbox.
type Review struct {
	Ref    string `json:"ref"`
	Branch string `json:"branch,omitempty"` // the run's branch that has the new commits
	URL    string `json:"url,omitempty"`    // the host's page with the diff
	// Added and Discarded count the commits that the ref gains and loses. Subjects has the first lines
	// of up to 20 added commits, which the agent wrote. All three mean nothing if Unknown is set.
	Added     int      `json:"added"`
	Discarded int      `json:"discarded"`
	Subjects  []string `json:"subjects,omitempty"`
	Unknown   string   `json:"unknown,omitempty"` // why the commits could not be compared
}

// Update moves one ref. Old is all zeros for a new ref, and New is all zeros for a deletion.
type Update struct {
	Ref string `json:"ref"`
	Old string `json:"old"`
	New string `json:"new"`
}
