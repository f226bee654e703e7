package mask

import (
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// usage is how a text reads a variable.
type usage struct {
	asCredential bool // as in --password "$NAME"
	otherwise    bool
}

var (
	// evaluation matches what runs a string, in a shell or in another language.
	evaluation = regexp.MustCompile(`\b(eval|exec\w*|system|popen|spawn\w*|subprocess|iex|invoke-expression)\b|\|\s*(sudo\s+)?\w*sh\b|(?m:(^|[;&|(])\s*"?\$[\w{])`)
	// indirection matches what reads a variable or an argument without its name.
	indirection = regexp.MustCompile(`\$\{?[!_@*0-9]|\b(env|printenv|environ|declare|typeset|compgen|bash_\w+)\b|\b(set|export)\s*(-p\s*)?[|)>]`)
)

// mentionsOf returns the offsets of a word.
func (t *source) mentionsOf(word string) []int {
	if t.mentions == nil {
		t.mentions, t.uses, t.evaluates = make(map[string][]int), make(map[string]usage), evaluation.MatchString(t.lower)
		for at := 0; at < len(t.text); at++ {
			if end := skip(t.text, at, isWord); end > at {
				t.mentions[t.text[at:end]] = append(t.mentions[t.text[at:end]], at)
				at = end
			}
		}
	}
	return t.mentions[word]
}

func (t *source) usageOf(name string, evaluates bool) usage {
	u, known := t.uses[name]
	if known {
		return u
	}
	for _, at := range t.mentionsOf(name) {
		before, after := strings.TrimSuffix(strings.TrimSuffix(t.lower[:at], "env:"), "{"), t.text[at+len(name):]
		isReference := strings.HasSuffix(before, "$")
		isAssignment := strings.HasPrefix(strings.TrimLeft(after, ` "'`), "=") || strings.HasPrefix(strings.TrimLeft(after, `"'`), ":")
		switch {
		case isReference && t.slots[len(before)-1]:
			u.asCredential = true
		case isReference, evaluates && !isAssignment, strings.HasSuffix(t.text[:at], "{!"):
			u.otherwise = true
		}
	}
	t.uses[name] = u
	return u
}

// isUsed reports whether a setting's value could become a command or an operand, by way of its variable.
func (t *source) isUsed(c *candidate, s *script) bool {
	if c.form != asSetting {
		return false
	}
	name, value := c.name[strings.LastIndexAny(c.name, ".-")+1:], t.text[c.start:c.end]
	t.mentionsOf(name) // sets t.evaluates
	evaluates := t.evaluates || s != nil && s.computes
	switch u := t.usageOf(name, evaluates); {
	case u.otherwise:
		return evaluates || !isRandom(value, isAlnum)
	case u.asCredential: // a second evaluation, or a URL, could split it
		return inertEnd(value, 0) < len(value) || strings.ContainsAny(value, "/#") && !isRandom(value, isBase64)
	}
	return false
}

// minRandom is the length of the shortest token.
const minRandom = 16

// isRandom reports whether a text has a run of characters that no person would choose as a name.
func isRandom(text string, in func(byte) bool) bool {
	for at := 0; at < len(text); at++ {
		run := text[at:skip(text, at, in)]
		if at += len(run); len(run) < minRandom {
			continue
		}
		if digits := count(run, isDigit); digits > 0 && digits < len(run) || count(run, isUpper) > len(run)/3 {
			return true
		}
	}
	return false
}
