package toolinput

import (
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// A language says how to tell the strings of some code from the rest.
type language struct {
	comments     []string // the marks that start a comment to the end of the line
	tripleQuotes bool
	backquotes   bool // `...` runs a command
	quoteWords   bool // such as %w[...] and qx{...}
}

var (
	python     = language{comments: []string{"#"}, tripleQuotes: true}
	javaScript = language{comments: []string{"//"}}
	php        = language{comments: []string{"#", "//"}, backquotes: true}
	rubyOrPerl = language{comments: []string{"#"}, backquotes: true, quoteWords: true}
)

type tokenKind int

const (
	markToken    tokenKind = iota // any other character
	nameToken                     // also a number
	stringToken                   // with "$" for the parts that the code computes
	commandToken                  // a string that runs in a shell
)

type token struct {
	kind tokenKind
	text string
}

func (t token) isMark(marks string) bool {
	return t.kind == markToken && strings.Contains(marks, t.text)
}

var (
	// quoteWord matches the start of %x(...), qw[...] and the like, and of Perl's s/.../.../.
	quoteWord     = regexp.MustCompile(`^(%[xwWqQ]|q[xwq]?)[(\[{/|!]|^s[/|#!]`)
	interpolation = regexp.MustCompile(`[#$]?\{\$?(\w[\w.]*)\}`)
	escapes       = strings.NewReplacer(`\\`, `\`, `\n`, "\n", `\t`, " ", `\"`, `"`, `\'`, "'", "\\`", "`")
)

// A lexer splits code into tokens. It knows just enough of each language to find its strings.
type lexer struct {
	language
	rest     string
	tokens   []token
	unclosed bool // a quote has no end, so strings may have been mistaken for code
}

func (l language) lex(code string) (tokens []token, unclosed bool) {
	x := &lexer{language: l, rest: code}
	afterSpace := true
	for x.rest != "" {
		c := x.rest[0]
		switch {
		case c == ' ' || c == '\t' || c == '\r':
			x.rest = x.rest[1:]
		case afterSpace && x.startsComment():
			x.rest = x.rest[lineEnd(x.rest):]
		case x.quoted() || x.quotedWords():
		case isNameByte(c):
			x.name()
		default:
			x.emit(markToken, x.rest[:1])
			x.rest = x.rest[1:]
		}
		afterSpace = strings.IndexByte(" \t\r\n;", c) >= 0
	}
	return x.tokens, x.unclosed
}

func lineEnd(text string) int {
	if i := strings.IndexByte(text, '\n'); i >= 0 {
		return i
	}
	return len(text)
}

func (x *lexer) emit(kind tokenKind, text string) { x.tokens = append(x.tokens, token{kind, text}) }

func (x *lexer) startsComment() bool {
	for _, mark := range x.comments {
		if strings.HasPrefix(x.rest, mark) {
			return true
		}
	}
	return false
}

func isNameByte(c byte) bool {
	return c == '_' || c == '$' || '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
}

// name reads a name such as Artisan::call, and drops the prefix of a string such as f"...".
func (x *lexer) name() {
	n := 0
	for n < len(x.rest) {
		if strings.HasPrefix(x.rest[n:], "::") {
			n += 2
		} else if isNameByte(x.rest[n]) {
			n++
		} else {
			break
		}
	}
	name := x.rest[:n]
	x.rest = x.rest[n:]
	if !x.tripleQuotes || !matches("b|f|r|u|br|fr|rb|rf", name) || !matches(`"*|'*`, x.rest) {
		x.emit(nameToken, name)
	}
}

// quoted reads a string, if one starts here.
func (x *lexer) quoted() bool {
	quote := x.rest[:1]
	if !strings.Contains("\"'`", quote) {
		return false
	}
	if triple := strings.Repeat(quote, 3); x.tripleQuotes && strings.HasPrefix(x.rest, triple) {
		quote = triple
	}
	text := x.until(len(quote), quote)
	if quote == "`" && x.backquotes {
		x.emit(commandToken, text)
	} else {
		x.emit(stringToken, text)
	}
	return true
}

// quotedWords reads a string with a delimiter of its own, if one starts here.
func (x *lexer) quotedWords() bool {
	if !x.quoteWords || strings.IndexByte("%qs", x.rest[0]) < 0 {
		return false
	}
	start := quoteWord.FindString(x.rest[:min(3, len(x.rest))])
	if start == "" {
		return false
	}
	closing := start[len(start)-1:]
	if i := strings.Index("([{", closing); i >= 0 {
		closing = ")]}"[i : i+1]
	}
	text := x.until(len(start), closing)
	switch {
	case start[0] == 's':
		x.until(0, closing) // the replacement
	case start[1] == 'x':
		x.emit(commandToken, text)
	default: // a list of words reads like a command line
		x.emit(stringToken, text)
	}
	return true
}

// until skips some bytes, and returns the text before the next closing quote.
func (x *lexer) until(skip int, closing string) string {
	text := x.rest[skip:]
	end := 0
	for end < len(text) && !strings.HasPrefix(text[end:], closing) {
		if text[end] == '\\' {
			end++
		}
		end++
	}
	x.unclosed = x.unclosed || end >= len(text)
	x.rest = text[min(end+len(closing), len(text)):]
	text = text[:min(end, len(text))]
	if strings.Contains(text, "{") {
		text = interpolation.ReplaceAllString(text, "$$$1")
	}
	return escapes.Replace(text)
}
