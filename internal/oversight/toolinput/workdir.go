package toolinput

import (
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/creto-systems/creto/internal/lib/lazy/regexp"
)

var (
	mayMove = regexp.MustCompile(`\b(cd|pushd|popd)\b|\s-C\s|--git-dir|--work-tree|--chdir|GIT_DIR`)
	// movesUnseen matches a word that selects a repository in a way that WorkDir does not follow.
	movesUnseen = regexp.MustCompile(`^(popd$|--git-dir|--work-tree|--chdir|GIT_DIR)`)
)

// WorkDir returns the directory in which a shell command runs git, or else its other programs. It is
// relative to where the command starts, absolute, or starts with "~". known is false if there are
// several, or if the shell computes it.
func WorkDir(command string) (dir string, known bool) {
	if !mayMove.MatchString(command) {
		return ".", true
	}
	file, ok := parseScript(command)
	if !ok {
		return "", false
	}
	w := &workDirs{git: set{}, others: set{}}
	w.walk(file.Stmts, ".")
	dirs := w.git
	if len(dirs) == 0 {
		dirs = w.others
	}
	for dir := range dirs {
		return dir, len(dirs) == 1 && dir != unknownDir
	}
	return ".", true
}

const unknownDir = "$"

// workDirs has the directories in which git and other programs run.
type workDirs struct{ git, others set }

func (w *workDirs) walk(stmts []*syntax.Stmt, dir string) {
	syntax.Walk(&syntax.File{Stmts: stmts}, func(n syntax.Node) bool {
		switch n := n.(type) {
		case *syntax.Subshell:
			w.walk(n.Stmts, dir)
			return false
		case *syntax.CmdSubst:
			w.walk(n.Stmts, dir)
			return false
		case *syntax.Assign:
			if n.Name != nil && movesUnseen.MatchString(n.Name.Value) {
				w.git[unknownDir] = true
			}
		case *syntax.CallExpr:
			if len(n.Args) > 0 {
				dir = w.call(n.Args, dir)
			}
		}
		return true
	})
}

// call records a simple command, and returns the shell's directory after it.
func (w *workDirs) call(args []*syntax.Word, dir string) string {
	words := make([]word, len(args))
	for i, arg := range args {
		words[i] = wordOf(arg)
	}
	program := programName(words[0].text)
	if matches("cd|pushd", program) {
		return moved(dir, append(slices.DeleteFunc(words[1:], word.isOption), word{text: "~"})[0])
	}
	takesScript := matches(shells+"|"+runners, program)
	if slices.ContainsFunc(words, func(w word) bool {
		return movesUnseen.MatchString(w.text) || takesScript && mayMove.MatchString(" "+w.text+" ")
	}) {
		w.git[unknownDir] = true
	}
	i := slices.IndexFunc(words, func(w word) bool { return programName(w.text) == "git" })
	if i < 0 {
		w.others[dir] = true
		return dir
	}
	gitDir := dir
	for i++; i+1 < len(words) && words[i].isOption(); i++ {
		if words[i].text == "-C" {
			gitDir = moved(gitDir, words[i+1])
		}
		if matches("-C|-c", words[i].text) {
			i++
		}
	}
	w.git[gitDir] = true
	return dir
}

func moved(dir string, to word) string {
	switch {
	case to.dynamic, to.glob, to.text == "-":
		return unknownDir
	case path.IsAbs(to.text), strings.HasPrefix(to.text, "~"):
		return to.text
	case dir == unknownDir:
		return dir
	}
	return dir + "/" + to.text
}
