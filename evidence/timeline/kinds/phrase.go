package kinds

import (
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

var (
	verbs       = regexp.MustCompile(`^(\w+)/(\w+)`)
	placeholder = regexp.MustCompile(`\[([^{]*)\{([\w.]+):?(\w*)\}([^\]]*)\]|\{([\w.]+):?(\w*)\}`)
	plainWord   = regexp.MustCompile(`^[\w./:@*+-]{1,64}$`)
)

// CutVerb splits a phrase that starts with "infinitive/past". The phrases of the kinds that the ledger
// writes have no such verb, because those events cannot be refused.
func CutVerb(phrase string) (infinitive, past, rest string) {
	m := verbs.FindStringSubmatch(phrase)
	if m == nil {
		return "", "", phrase
	}
	return m[1], m[2], phrase[len(m[0]):]
}

// Render converts what follows a phrase's verb to parts. {a.b} is a field of the body, and
// {a.b:format} also names a format. The function field returns nil for a missing one. Text in brackets
// has one field, and is left out without it. Render returns nil if any other field is missing.
func Render[P any](phrase string, text func(string) P, field func(path, format string) []P) (parts []P) {
	for _, m := range placeholder().FindAllStringSubmatch(phrase, -1) {
		var before string
		before, phrase, _ = strings.Cut(phrase, m[0])
		parts = append(parts, text(before))
		// Groups 1 to 4 match a field in brackets, and groups 5 and 6 a required one.
		switch value := field(m[2]+m[5], m[3]+m[6]); {
		case value != nil:
			parts = append(append(append(parts, text(m[1])), value...), text(m[4]))
		case m[5] != "":
			return nil
		}
	}
	return append(parts, text(phrase))
}

// IsPlainWord reports whether a field's text needs no quotes, because it cannot pass for the phrase.
func IsPlainWord(text string) bool { return plainWord.MatchString(text) }
