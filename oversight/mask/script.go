package mask

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/oversight/toolinput"
)

var (
	// shells run their arguments or their input as a script, and interpreters their input as a program.
	shells       = strings.Fields("sh bash zsh dash ksh ash fish eval ssh su watch trap alias")
	interpreters = strings.Fields("python python3 node perl ruby php pwsh xargs source .")
	// clients take passwords as options, and neither evaluate nor print them.
	clients = strings.Fields("az curl docker gh helm http kubectl mariadb mongo mongodump mongorestore mongosh mysql mysqladmin mysqldump " +
		"oc pg_dump pg_restore podman psql redis-cli sqlcmd sshpass valkey-cli wget")
	// withoutPasswords take no password as a separate word, so the word after --password is an operand.
	withoutPasswords = strings.Fields("cat chmod chown cp dd find git kill ln mv rm rmdir rsync scp shred tar tee touch truncate")
)

// maxDepth limits the scripts within scripts.
const maxDepth = 3

// script has the places of a shell script where a credential can be.
type script struct {
	text     string
	depth    int
	literals []*literal // in order
	programs []string   // as they are written
	joined   []string   // the scripts of ssh and eval
	computes bool       // it runs code that is not written out in it
	indirect bool       // and can read a value without naming its variable
}

// A literal is text in which the shell expands nothing.
type literal struct {
	span
	place
	quoted bool
	nested *script // if place.isScript, once it is parsed
}

// place describes the word that has a literal.
type place struct {
	wordStart int
	isAssign  bool // the value of a variable
	isScript  bool
	isCapture bool // the output of its command goes to a pipe, a substitution or a file
	isOperand bool // whatever precedes it
	ofClient  bool
	ofShell   bool // a shell may evaluate it again
	isInput   bool // a here-document
}

// parseScript returns nil if the text is not a Bash script, or exceeds a limit.
func parseScript(text string, depth int) *script {
	file, err := toolinput.ParseScript(text)
	if err != nil {
		return nil
	}
	s := &script{text: text, depth: depth}
	s.walk(file, false, false)
	slices.SortFunc(s.literals, func(a, b *literal) int { return cmp.Compare(a.start, b.start) })
	s.indirect = s.computes && indirection.MatchString(strings.ToLower(text))
	return s
}

// walk records the literals below a node. piped means that its input is another command's output.
func (s *script) walk(node syntax.Node, captured, piped bool) {
	syntax.Walk(node, func(n syntax.Node) bool {
		switch n := n.(type) {
		case *syntax.BinaryCmd:
			if n.Op == syntax.Pipe || n.Op == syntax.PipeAll {
				s.walk(n.X, true, piped)
				s.walk(n.Y, captured, true)
				return false
			}
		case *syntax.Stmt:
			s.statement(n, captured, piped)
			return false
		case *syntax.FuncDecl: // nothing shows where its input and output go
			s.walk(n.Body, true, true)
			return false
		case *syntax.CmdSubst:
			s.statements(n.Stmts, piped)
			return false
		case *syntax.ProcSubst:
			s.statements(n.Stmts, true)
			return false
		case *syntax.Assign:
			if n.Value != nil && n.Name != nil {
				s.word(n.Value, place{isAssign: true, isCapture: captured})
				return false
			}
		case *syntax.Word: // of a test, a loop or an array
			s.word(n, place{isCapture: true, isOperand: true})
			return false
		case *syntax.Comment:
			s.comment(n)
		}
		return true
	})
}

func (s *script) statements(list []*syntax.Stmt, piped bool) {
	for _, stmt := range list {
		s.statement(stmt, true, piped)
	}
}

func (s *script) comment(c *syntax.Comment) {
	s.add(&literal{span: span{int(c.Pos().Offset()), int(c.End().Offset())}, place: place{wordStart: int(c.Pos().Offset())}})
}

func (s *script) statement(n *syntax.Stmt, captured, piped bool) {
	for i := range n.Comments {
		s.comment(&n.Comments[i])
	}
	call, _ := n.Cmd.(*syntax.CallExpr)
	var words []string
	if call != nil {
		for _, arg := range call.Args {
			word := strings.Trim(s.source(arg), `"'\`)
			words = append(words, cmp.Or(variable.FindString(word), path.Base(word)))
		}
	}
	for _, r := range n.Redirs {
		captured = captured || r.Op == syntax.RdrOut || r.Op == syntax.AppOut || r.Op == syntax.RdrAll
	}
	for _, r := range n.Redirs {
		input := r.Hdoc
		if r.Op == syntax.WordHdoc {
			input = r.Word
		} else {
			s.substitutions(r.Word)
			piped = piped || r.Op == syntax.RdrIn
		}
		if input != nil {
			s.computes = s.computes || hasAny(words, shells) && !isConstant(input)
			s.word(input, place{isScript: hasAny(words, shells), isCapture: !hasAny(words, shells), isOperand: true, isInput: r.Hdoc != nil})
		}
	}
	if call != nil {
		s.call(call, words, captured, piped)
	} else if n.Cmd != nil {
		s.walk(n.Cmd, captured, piped)
	}
}

func (s *script) source(n syntax.Node) string {
	return s.text[n.Pos().Offset():min(len(s.text), int(n.End().Offset()))]
}

func hasAny(words, programs []string) bool {
	return slices.ContainsFunc(words, func(w string) bool { return slices.Contains(programs, w) })
}

var scriptOption = regexp.MustCompile(`^(-\w*c|eval|trap)$`)

// call records a simple command. words has the base name of each argument.
func (s *script) call(n *syntax.CallExpr, words []string, captured, piped bool) {
	for _, assign := range n.Assigns {
		s.walk(assign, captured, piped)
	}
	first := slices.IndexFunc(words, func(w string) bool { return w != "sudo" && w != "env" && !variable.MatchString(w) })
	isClient := first >= 0 && slices.Contains(clients, words[first]) && !hasAny(words, shells)
	var afterShell, operandsOnly bool
	for i, arg := range n.Args {
		isEvaluator := slices.Contains(shells, words[i]) && words[i] != "ssh" || slices.Contains(interpreters, words[i]) && (words[i] != "." || i == first)
		hasProgram := i+1 < len(words) && words[i] != "xargs" && (words[i+1] == "-m" || strings.Contains(words[i+1], ".") || scriptOption.MatchString(words[i+1]))
		readsProcess := i+1 < len(words) && strings.HasPrefix(s.text[n.Args[i+1].Pos().Offset():], "<(")
		isComputed := !isConstant(arg) && (afterShell || i == first && strings.ContainsAny(words[i], "$`)"))
		s.computes = s.computes || isComputed || isEvaluator && (piped && !hasProgram || readsProcess)
		if i == first || i == 0 {
			if s.substitutions(arg); i == first && isConstant(arg) {
				s.programs = append(s.programs, s.source(arg))
			}
		} else {
			text := s.source(arg)
			isVariable := variable.MatchString(text) && (i < first || isClient && (words[i-1] == "-e" || words[i-1] == "--env"))
			s.word(arg, place{
				isAssign: isVariable, isScript: afterShell && (strings.ContainsAny(text, " \t\n") || scriptOption.MatchString(words[i-1])),
				isCapture: captured, isOperand: operandsOnly, ofClient: isClient, ofShell: afterShell,
			})
		}
		if !afterShell && slices.Contains(joiners, words[i]) {
			s.addJoined(words[i], n.Args[i+1:])
		}
		afterShell = afterShell || slices.Contains(shells, words[i])
		operandsOnly = operandsOnly || i == first && (slices.Contains(withoutPasswords, words[i]) || promptsForPassword(words[i]))
	}
}

// joiners join their operands into one script.
var joiners = []string{"eval", "ssh", "watch"}

var optionWithValue = regexp.MustCompile(`^-\w*[BbcDEeFIiJLlmOoPpQRSWw]$`)

func (s *script) addJoined(program string, args []*syntax.Word) {
	var words []string
	for _, arg := range args {
		word := s.source(arg)
		if len(word) > 1 && oneOf(`"'`)(word[0]) && word[len(word)-1] == word[0] {
			word = word[1 : len(word)-1]
		}
		words = append(words, word)
	}
	for needsHost := program == "ssh"; len(words) > 0; words = words[1:] {
		isOption := strings.HasPrefix(words[0], "-")
		if !isOption && !needsHost {
			break
		}
		if needsHost = needsHost && isOption; len(words) > 1 && (optionWithValue.MatchString(words[0]) || program == "watch" && words[0] == "-n") {
			words = words[1:]
		}
	}
	s.joined = append(s.joined, strings.Join(words, " "))
}

// targets returns the programs and the written files of a script and of the scripts within it.
func targets(text string, depth int) []string {
	list := toolinput.Targets(text)
	s := parseScript(text, depth)
	if s == nil || depth == maxDepth {
		return list
	}
	list = append(list, s.programs...)
	inner := s.joined
	for _, l := range s.literals {
		if l.isScript {
			inner = append(inner, text[l.start:l.end])
		}
	}
	for _, text := range slices.Compact(inner) {
		list = append(list, targets(text, depth+1)...)
	}
	return list
}

var variable = regexp.MustCompile(`^["']?[A-Za-z_]\w*=`)

func isConstant(w *syntax.Word) bool {
	constant := true
	syntax.Walk(w, func(n syntax.Node) bool {
		switch n.(type) {
		case *syntax.ParamExp, *syntax.CmdSubst, *syntax.ProcSubst:
			constant = false
		}
		return constant
	})
	return constant
}

// substitutions records the commands within a word whose own text must stay visible.
func (s *script) substitutions(w *syntax.Word) {
	for _, part := range w.Parts {
		s.walk(part, true, false)
	}
}

func (s *script) word(w *syntax.Word, p place) {
	p.wordStart = int(w.Pos().Offset())
	s.parts(w.Parts, p, false)
}

func (s *script) parts(parts []syntax.WordPart, p place, quoted bool) {
	for _, part := range parts {
		whole := span{int(part.Pos().Offset()), int(part.End().Offset())}
		switch part := part.(type) {
		case *syntax.Lit:
			s.add(&literal{span: whole, place: p, quoted: quoted})
		case *syntax.SglQuoted:
			s.add(&literal{span: span{whole.end - 1 - len(part.Value), whole.end - 1}, place: p, quoted: !part.Dollar})
		case *syntax.DblQuoted:
			s.parts(part.Parts, p, true)
		default:
			s.walk(part, true, false)
		}
	}
}

func (s *script) add(l *literal) {
	if 0 <= l.start && l.start < l.end && l.end <= len(s.text) {
		s.literals = append(s.literals, l)
	}
}

// fit ends a candidate with its literal, and reports whether it can be masked there.
func (s *script) fit(t *source, c *candidate) bool {
	i, _ := slices.BinarySearchFunc(s.literals, c.start, func(l *literal, at int) int { return l.end - at - 1 })
	if i == len(s.literals) || s.literals[i].start > c.start {
		return false
	}
	l := s.literals[i]
	isSeparate := c.from < l.wordStart && strings.ContainsAny(s.text[max(c.from, 0):l.wordStart], " \t")
	takesValue := c.form == asOption && s.text[l.wordStart] != '#' && (!l.isOperand || !strings.HasPrefix(s.text[max(c.from, 0):], "--"))
	mayBeEvaluated := s.indirect || s.computes && l.isCapture
	if isSeparate && !takesValue || mayBeEvaluated && !l.ofClient {
		return false
	}
	c.end = min(c.end, l.end)
	if l.isScript {
		return s.fitNested(l, c)
	}
	switch end := s.valueEnd(l, c); {
	case s.depth > 0:
	case end > c.end:
		c.end = end
	case c.form != asToken && !s.computes:
		t.extendOverDollars(c)
		if c.end = min(c.end, l.end); !l.ofShell {
			c.end = t.scrambledEnd(c, l.end)
		}
		if l.isInput {
			c.end = t.quotedLineEnd(c, l.span)
		}
	}
	return true
}

// valueEnd returns the end of a whole value that nothing evaluates again, whatever characters it has.
func (s *script) valueEnd(l *literal, c *candidate) int {
	value := s.text[c.start:l.end]
	switch {
	case c.form == inURL && l.quoted && (l.isAssign || l.ofClient) && c.limit <= l.end:
		return c.limit
	case c.form == asSetting && l.isAssign && c.from <= l.start && !strings.Contains(value, "\n"):
		return l.end
	case c.form == asOption && l.ofClient && l.quoted && c.from < l.start-1:
		if !isCode(value) && !strings.Contains(value, "\n") {
			return l.end
		}
	case c.form == asSetting && l.ofClient && l.quoted && c.start > l.start && oneOf(`"'`)(s.text[c.start-1]): // a string in SQL or JSON
		quote, before := s.text[c.start-1:c.start], s.text[l.start:c.start-1]
		value, _, closed := strings.Cut(value, quote)
		opens := closed && len(before) <= maxValue && strings.Count(before, quote)%2 == 0 && !strings.Contains(before, `\`)
		if opens && !isCode(value) && !strings.ContainsAny(value, "\n\\") && !hasPrefix(value, " ") {
			return c.start + len(value)
		}
	}
	return c.end
}

// fitNested is fit for a script that a shell gets as an argument or as its input.
func (s *script) fitNested(l *literal, c *candidate) bool {
	text := s.text[l.start:l.end]
	if l.nested == nil && s.depth < maxDepth {
		l.nested = parseScript(text, s.depth+1)
	}
	inner := *c
	inner.start, inner.end, inner.from = c.start-l.start, c.end-l.start, c.from-l.start
	if l.nested == nil {
		l.nested = &script{} // parse it only once
	}
	if l.nested.text == "" {
		return (&source{text: text}).fit(&inner, true)
	}
	ok := l.nested.fit(nil, &inner)
	c.end = inner.end + l.start
	return ok
}

// withoutPrograms drops the spans that policy sees as a program or as a file to write, such as the
// command after sudo.
func withoutPrograms(text string, spans []span) []span {
	if len(spans) == 0 {
		return nil
	}
	standIn := func(i int) string { return fmt.Sprintf("masked%dvalue", i) }
	var probe strings.Builder
	at := 0
	for i, s := range spans {
		probe.WriteString(text[at:s.start] + standIn(i))
		at = s.end
	}
	var visible []string
	for _, target := range targets(probe.String()+text[at:], 0) {
		visible = append(visible, standIns().FindAllString(target, -1)...)
	}
	slices.Sort(visible)
	var kept []span
	for i, s := range spans {
		if _, isTarget := slices.BinarySearch(visible, standIn(i)); !isTarget {
			kept = append(kept, s)
		}
	}
	return kept
}

var standIns = regexp.MustCompile(`masked\d+value`)
