// Package runspec has what the command, the sandbox node and the verifier of a run must agree on.
package runspec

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
	// has created there. It is false with Options, which can ask a server to merge the branch, and if
	// the sandbox brings its own credential.
	OwnBranches bool `json:"own_branches"`
}

// Update moves one ref. Old is all zeros for a new ref, and New is all zeros for a deletion.
type Update struct {
	Ref string `json:"ref"`
	Old string `json:"old"`
	New string `json:"new"`
}
