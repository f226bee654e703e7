package activity

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Match reports whether each word of a search starts a word of a text, in any case.
func Match(search, text string) bool {
	text = strings.ToLower(text)
	return !slices.ContainsFunc(termsOf(search), func(term string) bool { return !startsWord(text, term) })
}

// maxTerms limits the different words of a filter, because each costs a pass over a call's text.
const maxTerms = 64

func termsOf(search string) []string {
	return slices.Compact(slices.Sorted(strings.FieldsSeq(strings.ToLower(search))))
}

func startsWord(text, term string) bool {
	for at := 0; ; at++ {
		i := strings.Index(text[at:], term)
		if i < 0 {
			return false
		}
		at += i
		if at == 0 || !inWord(text[at-1]) || !inWord(term[0]) {
			return true
		}
	}
}

// inWord knows only ASCII, because some scripts have no spaces between words.
func inWord(c byte) bool { return 'a' <= c && c <= 'z' || '0' <= c && c <= '9' }

// fileArguments are parts of the names of arguments that can name a file.
var fileArguments = []string{"path", "file", "dir", "source", "destination", "command", "cmd", "arg", "patch"}

// Values returns the values of JSON arguments as text, without their names and escapes. With parts,
// it returns only the values whose names contain one of them.
func Values(arguments []byte, parts ...string) string {
	var root any
	decoder := json.NewDecoder(bytes.NewReader(arguments))
	decoder.UseNumber()
	_ = decoder.Decode(&root) // the ledger stores only valid JSON, and erased arguments have no values
	return string(appendValues(nil, root, parts, len(parts) == 0))
}

func appendValues(text []byte, value any, parts []string, wanted bool) []byte {
	switch value := value.(type) {
	case map[string]any:
		for name, member := range value {
			inName := func(part string) bool { return strings.Contains(strings.ToLower(name), part) }
			text = appendValues(text, member, parts, wanted || slices.ContainsFunc(parts, inName))
		}
	case []any:
		for _, item := range value {
			text = appendValues(text, item, parts, wanted)
		}
	case string, json.Number, bool:
		if wanted {
			text = fmt.Appendln(text, value)
		}
	}
	return text
}
