package toolinput

import (
	"cmp"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/creto-systems/creto/oversight/origin"
)

const (
	maxScanWork  = 2 << 20 // roughly in bytes examined
	maxScanDepth = 16      // of wrappers and scripts
	downloaded   = "$(download)"
)

// A scan finds the effects of a call. Unlike the other sets, these are a best guess for input that is
// not understood or has a syntax error. Text that the scan cannot compute starts with "$".
type scan struct {
	effects       set
	variables     map[string]string // several possible values are on separate lines
	downloads     set               // names of files
	dir           string            // relative to where the call starts, unless its origin has a directory
	project       string            // absolute, or empty if it is unknown
	work, depth   int
	copilot       bool                  // level.CopilotFiles is active
	extended      bool                  // level.CallOrigins is active
	readsAPIs     bool                  // level 8 is active: requests and inline code count as commands
	packages      bool                  // level.PackageRunners is active
	properties    bool                  // level.RepositoryProperties is active
	losesFiles    bool                  // level.LostFiles is active
	links         []origin.Link         // that leave the project
	inPipeline    map[*syntax.Stmt]bool // the statements that ownInput has seen as part of another
	piped         bool                  // the commands being scanned read from a pipe
	namesSettings bool                  // a path matches userSettings
	// How many programs only print their version, and how many do something else.
	versions, others int
}

func newScan() *scan {
	return &scan{effects: set{}, downloads: set{}, inPipeline: make(map[*syntax.Stmt]bool), variables: map[string]string{"HOME": "~", "PWD": ".", "TMPDIR": "/tmp"}}
}

// spend reports whether the scan can continue after more work.
func (s *scan) spend(work int) bool {
	s.work += work
	s.note(exceedsLimit, s.work > maxScanWork || s.depth > maxScanDepth)
	return !s.effects[exceedsLimit]
}

func (s *scan) note(effect string, present bool) {
	if present {
		s.effects[effect] = true
	}
}

func (s *scan) script(text string) {
	s.note(exceedsLimit, len(text) > maxScriptBytes)
	if text == "" || !s.spend(len(text)+256) {
		return
	}
	if file, err := ParseScript(text); err == nil {
		s.walk(file, "")
	} else {
		s.malformed(text)
	}
}

var (
	punctuation = strings.NewReplacer("\\\n", " ", `"`, "", "'", "", "${HOME}", "~", "$HOME", "~", ">", " > ", ",", " ", "[", " ", "]", " ")
	separators  = regexp.MustCompile("[;&|\n()`]|\\B[{!] |\\b(then|do|else|if|while|until) ")
)

// malformed scans text that is not valid Bash. Another shell may accept it, or run its first lines.
func (s *scan) malformed(text string) {
	input := ""
	for _, part := range separators.Split(punctuation.Replace(text), -1) {
		words := slices.DeleteFunc(strings.Fields(part), assignment.MatchString)
		if i := slices.Index(words, ">"); i >= 0 {
			s.write(words[i+1:]...)
		}
		s.note(dataDestroy, hasArgument(words, sqlClients) && s.spend(len(text)) && destructiveQuery.MatchString(text))
		if s.call(words, input); hasArgument(words, downloaders) {
			input = downloaded
		}
	}
}

// walk scans the commands below a node. input is what is known of their standard input.
func (s *scan) walk(root syntax.Node, input string) {
	syntax.Walk(root, func(n syntax.Node) bool {
		if !s.spend(16) {
			return false
		}
		switch n := n.(type) {
		case *syntax.Subshell:
			s.subshell(n.Stmts, input)
			return false
		case *syntax.CmdSubst:
			if s.extended {
				s.subshell(n.Stmts, input)
				return false
			}
		case *syntax.BinaryCmd:
			if isPipe(n) {
				s.withOwnVariables(func() { s.walk(n.X, input) })
				piped := s.piped
				s.piped = true
				s.withOwnVariables(func() { s.walk(n.Y, s.output(n.X)) })
				s.piped = piped
				return false
			}
		case *syntax.CallExpr:
			if s.extended && len(n.Args) > 0 && len(n.Assigns) > 0 { // they last only for this command
				for _, word := range n.Args {
					s.walk(word, input)
				}
				s.withOwnVariables(func() {
					for _, assign := range n.Assigns {
						s.walk(assign, input)
					}
				})
				return false
			}
		case *syntax.Assign:
			s.assign(n)
		case *syntax.WordIter:
			s.variables[n.Name.Value] = strings.Join(s.words(n.Items), "\n")
		case *syntax.Stmt:
			if s.losesFiles && !s.inPipeline[n] {
				s.ownInput(n)
			}
			for _, r := range n.Redirs {
				if strings.Contains(r.Op.String(), ">") {
					file := s.text(r.Word.Parts, "")
					s.write(file)
					if r.Op != syntax.AppOut && r.Op != syntax.AppAll {
						s.overwrite(file)
						s.restoreFromGit(n.Cmd, file)
					}
					s.downloads[path.Base(file)] = n.Cmd != nil && s.output(n.Cmd) == downloaded
				}
			}
			if call, ok := n.Cmd.(*syntax.CallExpr); ok {
				s.callWithAssignments(call, n.Redirs, input)
			}
		}
		return true
	})
}

// restoreFromGit finds a command such as "git show HEAD:a.py > a.py".
func (s *scan) restoreFromGit(cmd syntax.Command, file string) {
	if call, ok := cmd.(*syntax.CallExpr); ok && s.extended && len(call.Args) > 2 && call.Args[0].Lit() == "git" {
		s.note(gitDiscard, slices.ContainsFunc(s.words(call.Args), func(word string) bool { return strings.HasSuffix(word, ":"+path.Clean(file)) }))
	}
}

func (s *scan) assign(n *syntax.Assign) {
	if n.Name != nil && n.Value != nil {
		s.variables[n.Name.Value] = s.text(n.Value.Parts, "")
	}
}

// callWithAssignments scans a simple command. The assignments before it do not apply to its own words,
// but to the scripts that it runs.
func (s *scan) callWithAssignments(call *syntax.CallExpr, redirects []*syntax.Redirect, input string) {
	words := s.words(call.Args)
	input = cmp.Or(s.redirected(redirects...), input)
	if !s.extended || len(words) == 0 || len(call.Assigns) == 0 && !matches(newShells, programName(words[0])) {
		s.call(words, input)
		return
	}
	s.withOwnVariables(func() {
		for _, assign := range call.Assigns {
			s.assign(assign)
		}
		s.call(words, input)
	})
}

func (s *scan) subshell(stmts []*syntax.Stmt, input string) {
	defer func(dir string) { s.dir = dir }(s.dir)
	s.withOwnVariables(func() {
		for _, stmt := range stmts {
			s.walk(stmt, input)
		}
	})
}

// withOwnVariables discards the assignments that are made in another process.
func (s *scan) withOwnVariables(scanProcess func()) {
	if s.extended && s.spend(len(s.variables)) {
		defer func(outer map[string]string) { s.variables = outer }(s.variables)
		s.variables = maps.Clone(s.variables)
	}
	scanProcess()
}

// redirected returns the text that redirections give a command as input.
func (s *scan) redirected(redirects ...*syntax.Redirect) (input string) {
	for _, r := range redirects {
		if r.Hdoc != nil {
			input = s.text(r.Hdoc.Parts, "$`\\")
		} else if r.Op == syntax.WordHdoc || r.Op == syntax.RdrIn {
			input = s.text(r.Word.Parts, "")
		}
	}
	return input
}

// output guesses what the commands below a node print.
func (s *scan) output(root syntax.Node) string {
	var lines []string
	syntax.Walk(root, func(n syntax.Node) bool {
		switch n := n.(type) {
		case *syntax.Redirect:
			lines = append(lines, s.redirected(n))
			return false
		case *syntax.CallExpr:
			lines = append(lines, printed(s.words(n.Args))...)
			return false
		}
		return s.spend(16)
	})
	return strings.TrimSpace(strings.Join(lines, "\n"))
}

func printed(words []string) (lines []string) {
	if len(words) == 0 {
		return nil
	}
	switch program, operands := programName(words[0]), operandsOf(words[1:]); {
	case matches("echo|printf|which|realpath", program):
		return []string{strings.ReplaceAll(strings.Join(words[1:], " "), `\n`, "\n")}
	case program == "pwd", slices.Contains(words, "--show-toplevel"):
		return []string{"."}
	case program == "mktemp":
		return []string{"/tmp/new"}
	case program == "find":
		return foundBy(words[1:])
	case matches("ls|fd|grep|rg", program):
		for _, operand := range operands {
			lines = append(lines, operand+"/*")
		}
	case slices.ContainsFunc(words, func(w string) bool { return matches(downloaders, path.Base(w)) }):
		return []string{downloaded}
	}
	return lines
}

func (s *scan) words(words []*syntax.Word) (texts []string) {
	for _, w := range words {
		texts = append(texts, s.text(w.Parts, ""))
	}
	return texts
}

// text expands a word. A backslash escapes the characters in escapable, or all if that is empty.
func (s *scan) text(parts []syntax.WordPart, escapable string) string {
	var b strings.Builder
	for _, part := range parts {
		text := "$"
		switch part := part.(type) {
		case *syntax.Lit:
			text, _ = unescape(part.Value, escapable, new(strings.Builder))
		case *syntax.SglQuoted:
			text = part.Value
		case *syntax.DblQuoted:
			text = s.text(part.Parts, "$`\"\\")
		case *syntax.ParamExp:
			if part.Param != nil {
				text = cmp.Or(s.variables[part.Param.Value], "$"+part.Param.Value)
			}
		case *syntax.CmdSubst:
			text = cmp.Or(s.output(&syntax.File{Stmts: part.Stmts}), text)
		case *syntax.ProcSubst:
			text = cmp.Or(s.output(&syntax.File{Stmts: part.Stmts}), text)
		}
		if !s.spend(len(text) + 1) {
			break
		}
		b.WriteString(text)
	}
	return b.String()
}
