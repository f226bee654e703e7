package mask

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"mvdan.cc/sh/v3/syntax"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/oversight/toolinput"
)

// A form is the way in which a candidate is written.
type form int

const (
	asToken   form = iota // it has a vendor's format
	asSetting             // NAME=value, or Name: value
	asOption              // --name value
	inURL                 // scheme://user:value@host
)

// A candidate is text that may be a credential. At first its span has only inert characters.
type candidate struct {
	span
	form  form
	from  int    // where its name or option starts
	name  string // of a setting
	limit int    // where a delimiter ends it, as in a URL; 0 if none does
}

// source is a string with its candidates.
type source struct {
	text, lower string // lower has the same offsets
	found       []candidate
	hosts       []span       // of URLs, in order
	slots       map[int]bool // where a variable stands in place of a credential

	mentions  map[string][]int // where each word is; see mentionsOf
	evaluates bool             // set with mentions
	uses      map[string]usage
	parses    int // by startsOutsideQuotes
}

func newSource(text string) *source {
	lower := []byte(text)
	for i, c := range lower {
		if isUpper(c) {
			lower[i] = c - 'A' + 'a'
		}
	}
	return &source{text: text, lower: string(lower)}
}

func isUpper(c byte) bool  { return 'A' <= c && c <= 'Z' }
func isLower(c byte) bool  { return 'a' <= c && c <= 'z' }
func isDigit(c byte) bool  { return '0' <= c && c <= '9' }
func isAlnum(c byte) bool  { return isUpper(c) || isLower(c) || isDigit(c) }
func isWord(c byte) bool   { return isAlnum(c) || c == '_' }
func isBase64(c byte) bool { return isAlnum(c) || c == '+' || c == '/' || c == '=' }

func oneOf(chars string) func(byte) bool {
	return func(c byte) bool { return strings.IndexByte(chars, c) >= 0 }
}

func hasPrefix(text string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(text, p) })
}

// skip returns the end of the run of bytes that starts at an offset.
func skip(text string, at int, in func(byte) bool) int {
	for at < len(text) && in(text[at]) {
		at++
	}
	return at
}

func count(text string, in func(byte) bool) (n int) {
	for i := range len(text) {
		if in(text[i]) {
			n++
		}
	}
	return n
}

// inertEnd returns the end of a run of inert characters. However often a shell evaluates them, they
// stay a part of one word.
func inertEnd(text string, at int) int {
	for at < len(text) {
		r, size := utf8.DecodeRuneInString(text[at:])
		if !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_-+/=.:@%^!#~", r) {
			break
		}
		at += size
	}
	return at
}

// maxValue limits the bytes of a setting's or an option's value that are read.
const maxValue = 8192

// add proposes the value that starts at an offset.
func (t *source) add(c candidate, start int) {
	if strings.HasPrefix(t.text[start:], "$") {
		if t.slots == nil {
			t.slots = make(map[int]bool)
		}
		t.slots[start] = true
	}
	c.span = span{start, inertEnd(t.text[:min(cmp.Or(c.limit, len(t.text)), start+maxValue)], start)}
	t.found = append(t.found, c)
}

// maxParses limits how often startsOutsideQuotes parses one text.
const maxParses = 16

// fit sets the end of a candidate in text whose language is unknown, and reports whether it can be masked.
func (t *source) fit(c *candidate, isScript bool) bool {
	if isScript { // the parser cannot read it
		before := strings.TrimRight(t.text[max(0, c.start-maxValue):c.start], " \t\"'./\\")
		return before != "" && !strings.Contains("\n;&|({`", before[len(before)-1:])
	}
	if c.form != asToken {
		t.extendOverDollars(c)
		c.end = max(t.scrambledEnd(c, len(t.text)), t.quotedLineEnd(c, span{0, len(t.text)}))
	}
	return true
}

// quotedLineEnd returns the end of a setting's quoted value that also ends its line, in the text of a
// file. Otherwise it returns the candidate's end.
func (t *source) quotedLineEnd(c *candidate, file span) int {
	if c.form != asSetting || c.limit != 0 || c.from < file.start || !oneOf(`"'`)(t.text[c.start-1]) {
		return c.end
	}
	quote := t.text[c.start-1]
	line, _, _ := strings.Cut(t.text[c.start:min(file.end, c.start+maxValue)], "\n")
	value, rest, closed := strings.Cut(line, string(quote))
	rest, _, _ = strings.Cut(rest, " #")
	expands := quote == '"' && strings.Contains(value, "$")
	if !closed || expands || isCode(value) || strings.Contains(value, `\`) || strings.Trim(rest, ",; \r") != "" || c.start+len(value) <= c.end {
		return c.end
	}
	prefix := &lineStart
	if strings.ContainsAny(value, " \t") { // after ssh or eval, its second word would run
		prefix = &declaration
	}
	if !t.startsOutsideQuotes(t.text[file.start:c.from], prefix) {
		return c.end
	}
	return c.start + len(value)
}

// startsOutsideQuotes reports whether a setting starts its line, and no earlier quote is open there.
// Otherwise its first quote could close a string, and its value could be code.
func (t *source) startsOutsideQuotes(before string, prefix *regexp.Regexp) bool {
	if t.parses++; t.parses > maxParses {
		return false
	}
	line := strings.LastIndexByte(before, '\n') + 1
	if !prefix.MatchString(before[line:]) || strings.HasSuffix(before[:line], "\\\n") {
		return false
	}
	_, err := toolinput.ParseScript(before[:line])
	return !syntax.IsIncomplete(err) || !strings.Contains(err.Error(), "quote")
}

var (
	lineStart   = regexp.MustCompile(`^[\w \t:-]*["']?$`)
	declaration = regexp.MustCompile(`^[ \t-]*((export|const|let|var|name:) +)*["']?$`)
)

// canBeVariable reports whether a name can be that of a variable of this text or of the environment.
func (t *source) canBeVariable(name string) bool {
	return count(name, isLower) == 0 || len(t.mentionsOf(name)) > 1
}

// extendOverDollars continues a value over each dollar sign that cannot start a variable of this text
// or of the environment.
func (t *source) extendOverDollars(c *candidate) {
	for c.end > c.start && c.end-c.start < maxValue && strings.HasPrefix(t.text[c.end:], "$") {
		start := skip(t.text, c.end, oneOf("$"))
		name := t.text[start:skip(t.text, start, isWord)]
		if t.canBeVariable(name) {
			return
		}
		if c.end = inertEnd(t.text, start); c.limit != 0 {
			c.end = min(c.end, c.limit)
		}
	}
}

var (
	// remoteHost ends a value such as user@example.org.
	remoteHost   = regexp.MustCompile(`@([a-z0-9-]+(\.[a-z0-9-]+)*\.[a-z]{2,}|\d+(\.\d+){3})([:/].*)?$`)
	substitution = regexp.MustCompile("\\$[({]|`|[<>]\\(")
)

// canHide reports whether a candidate says nothing about what runs or where. It cuts a host off.
func (t *source) canHide(c *candidate, s *script) bool {
	if i, _ := slices.BinarySearchFunc(t.hosts, c.start, func(h span, at int) int { return h.end - at - 1 }); i < len(t.hosts) && t.hosts[i].start < c.end {
		if c.end = t.hosts[i].start - len("@"); t.text[c.end] != '@' {
			return false
		}
	}
	if c.end <= c.start {
		return false
	}
	if c.form != inURL && strings.Contains(t.text[c.start:c.end], "@") {
		c.end -= len(remoteHost.FindString(t.text[c.start:c.end]))
	}
	value := t.text[c.start:c.end]
	if c.form == asToken {
		return value != ""
	}
	return couldBeCredential(value) && !t.isUsed(c, s)
}

// placeholders are values that hold no secret: constants, and types in declarations.
var placeholders = strings.Fields("true false null nil none undefined 0 1 yes no on off enabled disabled always never stdin env file required optional string str bytes text any bearer basic")

// couldBeCredential is false for a placeholder, a substitution, a URL and a file.
func couldBeCredential(value string) bool {
	isFile := hasPrefix(value, "/", "./", "../", "~/", "@", "<", "file:", "env:", "-----BEGIN")
	isEncoded := len(value) >= 32 && count(value, isBase64) == len(value) && count(value, isUpper) >= 8
	return strings.Trim(value, "*.+%~ ") != "" && (!isFile || isEncoded) && !strings.Contains(value, "://") &&
		!slices.Contains(placeholders, strings.ToLower(value)) && (!strings.ContainsAny(value, "$`(") || !substitution.MatchString(value))
}
