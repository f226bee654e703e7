package toolinput

import (
	"cmp"

	"mvdan.cc/sh/v3/syntax"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// changeToRoot matches a change to the root of the git working tree, or to a directory below it. The groups
// are the opening quote and the directory.
var changeToRoot = regexp.MustCompile(`^cd +("?)\$\(git rev-parse --show-toplevel\)"?((?:/\w[\w.-]*)*)/?"?$`)

// startsAtRoot records a command that matches changeToRoot, and reports whether it did. Only the first command
// of a call counts, because an earlier one can select another repository.
func (f *facts) startsAtRoot(text string, call *syntax.CallExpr) bool {
	if !f.scan.readsAPIs || len(f.commands) > 0 || len(call.Args) != 2 || call.Args[0].Lit() != "cd" {
		return false
	}
	start, end := int(call.Pos().Offset()), int(call.End().Offset())
	if start > end || end > len(text) {
		return false
	}
	match := changeToRoot.FindStringSubmatch(text[start:end])
	if match == nil {
		return false
	}
	f.call([]word{{text: "git"}, {text: "rev-parse"}, {text: "--show-toplevel"}}, 0)
	f.call([]word{{text: "cd"}, {text: cmp.Or(match[2], ".")}}, 0)
	// Outside a working tree git prints nothing, and without quotes cd then goes to the home directory.
	f.root = "~"
	if match[1] != "" && f.scan.project != "" {
		f.root = f.scan.project
	}
	return true
}

// checkRoot makes a call that starts at the root of the working tree opaque if it matters where that is: the
// call writes a file, or has other effects there than in its own directory.
func (f *facts) checkRoot(command string, atRoot *facts) {
	atRoot.scan.dir = f.root
	atRoot.script(command, 0)
	atRoot.scan.script(command)
	atRoot.scan.finish(atRoot)
	f.opaque = f.opaque || len(f.writes) > 0
	for effect := range atRoot.scan.effects {
		f.opaque = f.opaque || !f.scan.effects[effect]
	}
}
