package mask

import (
	"cmp"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// This file tells the punctuation of a generated password from that of code.

const (
	operators = ";&|<>(),"
	// symbols are common in passwords, and absent from the names of programs.
	symbols = "!@#%^"
	// maxPassword limits the bytes of a password with operators.
	maxPassword = 128
)

// looksLikePassword reports whether a value is unlikely to be a keyword, a number or a name.
func looksLikePassword(value string) bool {
	const minLength = 7
	hasLetter := count(value, isLower)+count(value, isUpper) > 0
	return len(value) >= minLength && hasLetter && count(value, isDigit) > 0 || isRandom(value, isBase64)
}

// isCode reports whether a value has both spaces and operators.
func isCode(value string) bool {
	return strings.ContainsAny(value, " \t") && strings.ContainsAny(value, ";&|<>()")
}

var (
	alternation  = regexp.MustCompile(`\d[a-zA-Z].*\d[a-zA-Z]`)
	functionCall = regexp.MustCompile(`^[\w.-]*\(|[a-zA-Z_]{4}\(`)
)

// canNameSomething reports whether the text after an operator can be a program, a file or a setting.
func canNameSomething(piece string) bool {
	name := piece[:skip(piece, 0, func(c byte) bool { return !oneOf("$*?=")(c) })]
	isScrambled := strings.ContainsAny(name, symbols) && name[0] != '#' || alternation.MatchString(name)
	isLetter := len(piece) == 1 && isAlnum(piece[0])
	return !isScrambled && !isLetter || strings.ContainsAny(piece, "/~")
}

// scrambledEnd returns the end of a password with operators, such as k8#Vq&2mZ!x9, if no part of it can
// run. Otherwise it returns the candidate's end.
func (t *source) scrambledEnd(c *candidate, limit int) int {
	text := t.text[c.start:min(limit, cmp.Or(c.limit, limit), c.start+maxPassword)]
	value, _, _ := strings.Cut(text[:skip(text, 0, func(c byte) bool { return c > ' ' && !oneOf("\"'`\\")(c) })], "</")
	value = strings.TrimRight(value, operators)
	if c.start+len(value) <= c.end || len(value) == maxPassword || !looksLikePassword(value) {
		return c.end
	}
	if value[0] == '$' || strings.ContainsAny(value, "{}[]") || substitution.MatchString(value) || functionCall.MatchString(value) {
		return c.end
	}
	for at := range occurrences(value, "$") {
		if name := value[at+1 : skip(value, at+1, isWord)]; name != "" && !isDigit(name[0]) && t.canBeVariable(name) {
			return c.end
		}
	}
	if first := strings.IndexAny(value, operators); first >= 0 {
		for piece := range strings.FieldsFuncSeq(value[first:], func(r rune) bool { return strings.ContainsRune(operators, r) }) {
			if canNameSomething(piece) {
				return c.end
			}
		}
	}
	return c.start + len(value)
}
