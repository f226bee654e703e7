package toolinput

import (
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// A Target is where a shell command runs git, or else its other programs.
type Target struct {
	// Dir is relative to where the command starts, absolute, or starts with "~".
	Dir string
	// Remote is the name or URL that a git push names, if Pushes is set. It can be empty.
	Remote string
	Pushes bool
	// SwitchesBranch means that the command can check out another branch first.
	SwitchesBranch bool
}

var (
	// movesUnseen matches a word that selects a directory or repository in a way that is not followed.
	movesUnseen = regexp.MustCompile(`^(--git-dir|--work-tree|--?chdir|--prefix|--cwd|--directory|--repo(=|$)|-execdir|GIT_DIR|GIT_CONFIG|remote\.|url\.)`)
	mayMove     = regexp.MustCompile(`\b(cd|pushd|git)\s`)
)

// unknownTarget is the directory of a program that can run anywhere.
const unknownTarget = "$"

// TargetOf returns a command's target. known is false if there are several, or if the shell computes it.
func TargetOf(command string) (_ Target, known bool) {
	file, err := ParseScript(command)
	if err != nil {
		return Target{}, false
	}
	w := new(targets)
	w.walk(file.Stmts, ".")
	found := w.others
	if len(w.pushes) > 0 {
		found = w.pushes
	} else if len(w.git) > 0 {
		found = w.git
	}
	if found = slices.Compact(found); len(found) == 0 {
		found = []Target{{Dir: "."}}
	}
	found[0].SwitchesBranch = w.switches
	if w.switches && found[0].Pushes && found[0].Remote == "" { // each branch can have its own remote
		return Target{}, false
	}
	return found[0], len(found) == 1 && found[0].Dir != unknownTarget && !w.unseen
}

// targets has those of a command's pushes, its other git commands, and its other programs.
type targets struct {
	pushes, git, others []Target
	switches, unseen    bool
}

func (w *targets) walk(stmts []*syntax.Stmt, dir string) {
	syntax.Walk(&syntax.File{Stmts: stmts}, func(n syntax.Node) bool {
		switch n := n.(type) {
		case *syntax.Subshell:
			w.walk(n.Stmts, dir)
			return false
		case *syntax.CmdSubst:
			w.walk(n.Stmts, dir)
			return false
		case *syntax.Assign:
			w.unseen = w.unseen || n.Name != nil && movesUnseen.MatchString(n.Name.Value)
		case *syntax.CallExpr:
			if len(n.Args) > 0 {
				dir = w.call(n.Args, dir)
			}
		}
		return true
	})
}

// call records a simple command, and returns the shell's directory after it.
func (w *targets) call(args []*syntax.Word, dir string) string {
	words := make([]word, len(args))
	for i, arg := range args {
		words[i] = wordOf(arg)
	}
	program := programName(words[0].text)
	if matches("cd|pushd", program) {
		return moved(dir, append(slices.DeleteFunc(words[1:], word.isOption), word{text: "~"})[0])
	}
	git := slices.IndexFunc(words, func(w word) bool { return programName(w.text) == "git" })
	for i, one := range words {
		hasScript := matches(shells+"|"+runners, program) && mayMove.MatchString(one.text)
		namesDirectory := one.text == "-C" && (git < 0 || i < git) && !matches(inert, program)
		namesRepository := matches("gh|glab", program) && (one.text == "-R" || i == 1 && matches("repo|api", one.text))
		w.unseen = w.unseen || movesUnseen.MatchString(one.text) || hasScript || namesDirectory || namesRepository
	}
	w.unseen = w.unseen || matches("popd|ssh", program) || git > 0 && matches("docker|podman|kubectl", program)
	if git < 0 {
		w.others = append(w.others, Target{Dir: dir})
	} else {
		w.gitCall(words[git+1:], dir)
	}
	return dir
}

func (w *targets) gitCall(args []word, dir string) {
	for len(args) > 1 && args[0].isOption() {
		if args[0].text == "-C" {
			dir = moved(dir, args[1])
		}
		if matches("-C|-c", args[0].text) {
			args = args[1:]
		}
		args = args[1:]
	}
	var operands []word
	for i, arg := range args {
		if !arg.isOption() && (i == 0 || !matches("-o|--push-option", args[i-1].text)) {
			operands = append(operands, arg)
		}
	}
	operands = append(operands, word{}, word{})
	switch subcommand, first := operands[0].text, operands[1]; {
	case subcommand == "push":
		w.unseen = w.unseen || first.dynamic
		w.pushes = append(w.pushes, Target{Dir: dir, Remote: first.text, Pushes: true})
		return
	case matches("checkout|switch", subcommand):
		w.switches = true
	case subcommand == "submodule", subcommand == "remote" && first.text != "":
		w.unseen = true
	}
	w.git = append(w.git, Target{Dir: dir})
}

func moved(dir string, to word) string {
	switch {
	case to.dynamic, to.glob, to.text == "-":
		return unknownTarget
	case path.IsAbs(to.text), strings.HasPrefix(to.text, "~"):
		return to.text
	case dir == unknownTarget:
		return dir
	}
	return dir + "/" + to.text
}
