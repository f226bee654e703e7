package toolinput

import (
	"encoding/json"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// maxNamedPaths limits the result of NamedPaths.
const maxNamedPaths = 256

// NamedPaths returns the text in a tool's input that may be a path, in its own case. A result that does
// not begin with "/" or "~" is relative to the directory in which the call starts.
func NamedPaths(tool string, input []byte) (paths []string) {
	var members map[string]any
	_ = json.Unmarshal(input, &members) // another form of input names nothing
	for _, name := range []string{"file_path", "notebook_path", "path"} {
		if p, ok := members[name].(string); ok {
			paths = append(paths, p)
		}
	}
	command, _ := members["command"].(string)
	if tool == "apply_patch" {
		for name := range patchedFiles(command) {
			paths = append(paths, name)
		}
	} else if file, err := ParseScript(command); command != "" && err == nil {
		paths = appendOperands(paths, file.Stmts, ".")
	}
	return paths[:min(len(paths), maxNamedPaths)]
}

// appendOperands adds the operands and redirections of some statements, which start in a directory.
func appendOperands(paths []string, stmts []*syntax.Stmt, dir string) []string {
	add := func(in string, w word) {
		if w.isOption() {
			_, w.text, _ = strings.Cut(w.text, "=")
		}
		w.glob = false // its leading directories are known
		if p := moved(in, w); w.text != "" && p != unknownTarget && !slices.Contains(paths, p) {
			paths = append(paths, p)
		}
	}
	syntax.Walk(&syntax.File{Stmts: stmts}, func(n syntax.Node) bool {
		switch n := n.(type) {
		case *syntax.Subshell:
			paths = appendOperands(paths, n.Stmts, dir)
			return false
		case *syntax.CmdSubst:
			paths = appendOperands(paths, n.Stmts, dir)
			return false
		case *syntax.Redirect:
			if n.Hdoc == nil {
				add(dir, wordOf(n.Word))
			}
		case *syntax.CallExpr:
			in := dir
			for i, arg := range n.Args[min(1, len(n.Args)):] {
				w := wordOf(arg)
				add(in, w)
				switch {
				case matches("cd|pushd", n.Args[0].Lit()) && !w.isOption():
					dir = moved(dir, w)
				case n.Args[i].Lit() == "-C" && matches("git|make|go", n.Args[0].Lit()):
					in = moved(in, w)
				}
			}
		}
		return len(paths) < maxNamedPaths
	})
	return paths
}
