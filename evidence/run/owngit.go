package run

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/creto-systems/creto/sandbox/runspec"
)

// ownGit has the start of each git command that `creto run` and the node issue, apart from the clone.
// A final * matches the rest of a word. The ledger does not record who issued a command, so one that
// is missing here is shown, and an entry must be more specific than what a person would type.
var ownGit = []string{
	"add --all --ignore-errors",
	"add --update --ignore-errors",
	"bundle create - --glob=refs/saved/*",
	"checkout --quiet --no-track -b agent/run-*",
	"commit --quiet --no-verify --no-gpg-sign --message",
	"commit-tree --no-gpg-sign -m",
	"config --file .git/creto-uploads",
	"config --global --add url.https://*",
	"diff --name-only -z --no-renames --ignore-submodules=untracked",
	"diff-files --raw -z --ignore-submodules=dirty",
	"for-each-ref --format=%(objectname)*",
	"grep --files-with-matches -e",
	"hash-object --no-filters -- .git/lfs/objects/*",
	"lfs fetch --exclude= --include=*",
	"lfs install --local",
	"lfs ls-files --long",
	"lfs pull",
	"lfs push --object-id origin",
	"lfs push origin",
	"log --format= --name-only -z -m",
	"log --format= --patch --cc --root --no-ext-diff",
	"log --patch --cc --root --text --unified=0",
	"log --walk-reflogs --format=%H*",
	"log -1 --format=%H --reflog --find-object=*",
	"ls-files -- :(attr:filter=lfs)",
	"ls-files --modified -z",
	"ls-files --others --exclude-standard -z",
	"ls-files --stage -z",
	"ls-remote --heads --tags --",
	"ls-tree -r -d -z HEAD",
	"merge-base --is-ancestor",
	"push --quiet --no-verify --no-follow-tags --recurse-submodules=no",
	"read-tree --no-sparse-checkout",
	"reset --quiet -- :(literal)*",
	"rev-list --count --ignore-missing",
	"rev-list --ignore-missing --all --not --remotes",
	"rev-list --timestamp --parents --ignore-missing --stdin",
	"rev-list -1 --ignore-missing",
	"rev-list -1 --max-age=*",
	"rev-parse --git-common-dir",
	"rev-parse --verify --quiet",
	"status --porcelain --untracked-files=normal",
	"status --porcelain -z --no-renames",
	"status --porcelain=v2 --branch -z --untracked-files=all",
	"submodule --quiet update --init --recursive",
	"update-index --add --info-only -z --stdin",
	"update-index --add --remove --replace -z --stdin",
	"update-ref --stdin",
	"update-ref -d refs/remotes/origin/agent/run-*",
	"worktree list --porcelain",
	"write-tree",
}

// Commands is a run's commands in two groups, each in the log's order.
type Commands struct {
	Shown  []*Action
	OwnGit []*Action // they have the form of those that Creto issues, and needed no approval
}

// SplitCommands separates Creto's own git commands from the others. Only a run that begins with the
// clone of --repo has any.
func SplitCommands(commands []*Action) (split Commands) {
	if len(commands) == 0 || commands[0].command().Repository() == "" {
		return Commands{Shown: commands}
	}
	for i, a := range commands {
		routine := a.Decision == Allowed && a.Outcome != Failed
		if routine && (i == 0 || isOwnGit(a.command().Argv)) {
			split.OwnGit = append(split.OwnGit, a)
		} else {
			split.Shown = append(split.Shown, a)
		}
	}
	if len(split.Shown) == 0 { // one of them can be the user's program
		return Commands{Shown: commands}
	}
	return split
}

// SplitCommands is the function of that name for the activity's commands.
func (s *Activity) SplitCommands() Commands { return SplitCommands(s.Commands) }

// command returns the arguments of a run.command. They are empty if they were erased.
func (a *Action) command() (c runspec.Command) {
	if json.Unmarshal(a.Arguments, &c) != nil {
		return runspec.Command{}
	}
	return c
}

func isOwnGit(argv []string) bool {
	return slices.ContainsFunc(ownGit, func(pattern string) bool {
		words := strings.Fields("git " + pattern)
		return len(argv) >= len(words) && slices.EqualFunc(words, argv[:len(words)], matchesWord)
	})
}

func matchesWord(pattern, word string) bool {
	if prefix, ok := strings.CutSuffix(pattern, "*"); ok {
		return strings.HasPrefix(word, prefix)
	}
	return word == pattern
}
