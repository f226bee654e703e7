package toolinput

import (
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// A word is an argument of a command, without its quotes.
type word struct {
	text    string
	dynamic bool // the shell computes a part of it, which text lacks
	glob    bool // the shell replaces it with names of files
}

func (w word) isOption() bool { return len(w.text) > 1 && w.text[0] == '-' }

// mayBecomeOption reports whether a pattern can match a file with a name such as --exec.
func (w word) mayBecomeOption() bool { return w.glob && strings.Contains("*?[-+", w.text[:1]) }

// mayMatchHidden reports whether a pattern can match a name that starts with a dot.
func (w word) mayMatchHidden() bool { return w.glob && hiddenPattern.MatchString(w.text) }

var (
	hiddenPattern = regexp.MustCompile(`(^|/)\.[^/]*[*?[]`)
	braceList     = regexp.MustCompile(`(?s)\{.*(,|\.\.).*\}`)
	wildcard      = regexp.MustCompile(`(?s)[*?]|\[.*\]`)
)

func wordOf(w *syntax.Word) (result word) {
	var text, unquoted strings.Builder
	for _, part := range joinLiterals(w.Parts) {
		s, constant := "", false
		switch part := part.(type) {
		case *syntax.Lit:
			s, constant = unescape(part.Value, "", &unquoted)
		case *syntax.SglQuoted:
			s, constant = part.Value, !part.Dollar
		case *syntax.DblQuoted:
			s, constant = quotedText(part)
		case *syntax.ParamExp:
			s, constant = exitStatus(part)
		}
		text.WriteString(s)
		result.dynamic = result.dynamic || !constant
	}
	result.text, result.glob = text.String(), wildcard.MatchString(unquoted.String())
	result.dynamic = result.dynamic || braceList.MatchString(unquoted.String())
	return result
}

// joinLiterals merges adjacent literals, which the parser splits at a dollar sign.
func joinLiterals(parts []syntax.WordPart) (joined []syntax.WordPart) {
	var run strings.Builder
	for _, part := range parts {
		lit, ok := part.(*syntax.Lit)
		if !ok {
			joined, run = append(joined, part), strings.Builder{}
			continue
		}
		if run.Len() > 0 {
			joined = joined[:len(joined)-1]
		}
		run.WriteString(lit.Value)
		joined = append(joined, &syntax.Lit{Value: run.String()})
	}
	return joined
}

func isExitStatus(p *syntax.ParamExp) bool {
	return p.Short && p.Param != nil && p.Param.Value == "?" && p.Index == nil
}

// exitStatus treats $? as text, because it is always a number.
func exitStatus(p *syntax.ParamExp) (text string, constant bool) {
	if isExitStatus(p) {
		return "$?", true
	}
	return "", false
}

// unescape removes the backslashes before the characters in escapable, or before all if that is empty.
// It writes the characters that had none to bare. The result is not constant if it has a dollar sign
// that another shell might expand.
func unescape(s, escapable string, bare *strings.Builder) (text string, constant bool) {
	var b strings.Builder
	constant = true
	for i := 0; i < len(s); i++ {
		last := i == len(s)-1
		if s[i] == '\\' && !last && (escapable == "" || strings.IndexByte(escapable, s[i+1]) >= 0) {
			i++
		} else {
			bare.WriteByte(s[i])
			constant = constant && (s[i] != '$' || last || strings.IndexByte(" |)/\\", s[i+1]) >= 0)
		}
		b.WriteByte(s[i])
	}
	return b.String(), constant
}

func quotedText(q *syntax.DblQuoted) (text string, constant bool) {
	var b strings.Builder
	constant = !q.Dollar
	for _, part := range joinLiterals(q.Parts) {
		s, ok := "", false
		switch part := part.(type) {
		case *syntax.Lit:
			s, ok = unescape(part.Value, "$`\"\\", new(strings.Builder))
		case *syntax.ParamExp:
			s, ok = exitStatus(part)
		case *syntax.CmdSubst:
			s, ok = hereDocument(part)
		}
		b.WriteString(s)
		constant = constant && ok
	}
	return b.String(), constant
}

var simpleParentheses = regexp.MustCompile("(^|[^\\\\])\\([^()'\"`\\\\#\n]*\\)")

// hereDocument returns the text of $(cat <<'EOF' ... EOF), which is how agents write commit messages.
func hereDocument(c *syntax.CmdSubst) (text string, ok bool) {
	if c.Backquotes || c.TempFile || c.ReplyVar || len(c.Stmts) != 1 || len(c.Last) > 0 {
		return "", false
	}
	s := c.Stmts[0]
	call, _ := s.Cmd.(*syntax.CallExpr)
	if call == nil || len(call.Assigns) > 0 || len(call.Args) != 1 || call.Args[0].Lit() != "cat" || len(s.Redirs) != 1 || len(s.Comments) > 0 {
		return "", false
	}
	r := s.Redirs[0]
	if r.Op != syntax.Hdoc || r.N != nil || r.Hdoc == nil || len(r.Word.Parts) != 1 {
		return "", false
	}
	delimiter, quoted := r.Word.Parts[0].(*syntax.SglQuoted)
	if !quoted || delimiter.Dollar || !syntax.ValidName(delimiter.Value) {
		return "", false
	}
	text = r.Hdoc.Lit()
	// Bash also ends the document at "EOF)". Bash 3, which macOS has, ends the substitution at any
	// unmatched parenthesis.
	endsEarly := strings.Contains("\n"+text, "\n"+delimiter.Value) ||
		strings.Contains(simpleParentheses.ReplaceAllString(text, "$1"), ")") && strings.ContainsAny(text, "\"$`")
	return strings.TrimRight(text, "\n"), !endsEarly
}
