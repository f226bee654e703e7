package toolinput

import (
	"errors"
	"io"
	"maps"
	"runtime"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// Limits of a shell command.
const (
	maxScriptBytes = 256 << 10
	maxNodes       = 8192 // of one syntax tree
	maxScriptDepth = 3    // scripts within scripts, as with sh -c
	maxFrames      = 2000 // of the stack while parsing
)

// shallowReader fails once its caller's stack is deep. The parser recurses without a limit, and Go
// cannot recover from a stack overflow.
type shallowReader struct{ text io.Reader }

func (r shallowReader) Read(b []byte) (int, error) {
	if runtime.Callers(maxFrames, make([]uintptr, 1)) > 0 {
		return 0, errors.New("nested too deeply")
	}
	return r.text.Read(b[:min(len(b), 1024)])
}

var errUnparsable = errors.New("the script is too large or too complex")

// ParseScript parses an untrusted Bash script, with its comments.
func ParseScript(text string) (file *syntax.File, err error) {
	defer func() {
		if recover() != nil {
			file, err = nil, errUnparsable
		}
	}()
	if len(text) > maxScriptBytes {
		return nil, errUnparsable
	}
	return syntax.NewParser(syntax.Variant(syntax.LangBash), syntax.KeepComments(true)).Parse(shallowReader{strings.NewReader(text)}, "")
}

// Targets returns the programs that a Bash script visibly runs, and the files that it writes.
func Targets(script string) []string {
	f := newFacts()
	f.script(script, 0)
	return slices.AppendSeq(slices.Collect(maps.Keys(f.programs)), maps.Keys(f.writes))
}

// script records everything that a Bash script visibly does, on any branch.
func (f *facts) script(text string, depth int) {
	if f.unreadable = f.unreadable || depth > maxScriptDepth; f.unreadable {
		return
	}
	file, err := ParseScript(text)
	if err != nil {
		f.unreadable = true
		return
	}
	f.opaque = f.opaque || isAmbiguous(text)
	nodes := 0
	syntax.Walk(file, func(n syntax.Node) bool {
		if n != nil {
			nodes++
		}
		f.unreadable = f.unreadable || nodes > maxNodes
		return !f.unreadable && f.node(text, n, depth)
	})
}

// isAmbiguous reports whether shells and the parser may disagree on where the words of a script end:
// it has a control character, or a line continuation within a word.
func isAmbiguous(text string) bool {
	for i := range len(text) {
		switch c := text[i]; {
		case c < ' ' && c != '\n' && c != '\t', c == 0x7f:
			return true
		case c == '\n' && i > 1 && text[i-1] == '\\' && text[i-2] != ' ':
			return true
		}
	}
	return false
}

// node records one node, and reports whether to visit its children. Syntax that is not listed here,
// such as an expansion, a loop over a variable or a function, makes the command opaque.
func (f *facts) node(text string, n syntax.Node, depth int) bool {
	switch n := n.(type) {
	case nil, *syntax.File, *syntax.Stmt, *syntax.BinaryCmd, *syntax.Subshell, *syntax.Block, *syntax.IfClause, *syntax.TimeClause,
		*syntax.Word, *syntax.Lit:
	case *syntax.Comment:
		at := int(n.Hash.Offset())
		f.opaque = f.opaque || strings.Contains(n.Text, `\`) || at > 0 && !strings.Contains(" \t\n", text[at-1:at])
	case *syntax.SglQuoted:
		f.opaque = f.opaque || n.Dollar
	case *syntax.DblQuoted:
		f.opaque = f.opaque || n.Dollar
		_, constant := quotedText(n)
		return !constant
	case *syntax.ParamExp:
		f.opaque = f.opaque || !isExitStatus(n)
	case *syntax.Assign:
		f.assign(n)
	case *syntax.DeclClause:
		f.add(f.programs, n.Variant.Value)
		f.add(f.commands, n.Variant.Value)
		f.opaque = f.opaque || n.Variant.Value != "export" || len(n.Args) == 0
	case *syntax.Redirect:
		f.redirect(n)
	case *syntax.CallExpr:
		if len(n.Args) > maxNodes {
			f.unreadable = true
			break
		}
		if f.startsAtRoot(text, n) {
			return false
		}
		words := make([]word, len(n.Args))
		for i, arg := range n.Args {
			words[i] = wordOf(arg)
		}
		f.call(words, depth)
	default:
		f.opaque = true
	}
	return true
}

// assign records an assignment as the command "NAME=", so that a list of allowed commands also
// excludes PATH and the like.
func (f *facts) assign(n *syntax.Assign) {
	if n.Name == nil || n.Index != nil {
		f.opaque = true
		return
	}
	f.add(f.commands, n.Name.Value+"=")
	if n.Value != nil {
		f.operand(wordOf(n.Value))
	}
}

var descriptor = regexp.MustCompile(`^([0-9]+-?|-)$`)

func (f *facts) redirect(n *syntax.Redirect) {
	if n.N != nil && !descriptor.MatchString(n.N.Value) { // {name}> assigns a variable
		f.opaque = true
	}
	target := wordOf(n.Word)
	switch n.Op {
	case syntax.Hdoc, syntax.DashHdoc, syntax.WordHdoc:
		f.opaque = f.opaque || target.dynamic
		return
	case syntax.DplIn, syntax.DplOut:
		if !target.dynamic && descriptor.MatchString(target.text) {
			return
		}
	}
	switch target.text {
	case "/dev/null", "/dev/stdout", "/dev/stderr":
		return
	}
	f.operand(target)
	// Bash opens a connection for /dev/tcp and /dev/udp, and zsh reads ">!" as an operator.
	f.opaque = f.opaque || strings.HasPrefix(target.text, "/dev/tcp/") || strings.HasPrefix(target.text, "/dev/udp/") || strings.HasPrefix(target.text, "!")
	if n.Op != syntax.RdrIn && n.Op != syntax.DplIn {
		f.writeWord(target)
	}
}
