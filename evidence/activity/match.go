package activity

import (
	"bytes"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/toolinput"
)

// Match reports whether each word of a search starts a word of a text, in any case.
func Match(search, text string) bool {
	text = fold(text)
	return !slices.ContainsFunc(termsOf(search), func(term string) bool { return !startsWord(text, term) })
}

// contains reports whether each word of a search is anywhere in a text, in any case.
func contains(search, text string) bool {
	text = fold(text)
	return !slices.ContainsFunc(termsOf(search), func(term string) bool { return !strings.Contains(text, term) })
}

// fold also composes accents, which macOS can write as separate characters in a file's name.
func fold(text string) string { return norm.NFC.String(strings.ToLower(text)) }

// maxTerms limits the different words of a filter, because each costs a pass over a call's text.
const maxTerms = 64

func termsOf(search string) []string {
	return slices.Compact(slices.Sorted(strings.FieldsSeq(fold(search))))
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

// Values returns the values of JSON arguments as text, without their names and escapes.
func Values(arguments []byte) string {
	var root any
	decoder := json.NewDecoder(bytes.NewReader(arguments))
	decoder.UseNumber()
	_ = decoder.Decode(&root) // the ledger stores only valid JSON, and erased arguments have no values
	return string(appendValues(nil, root))
}

func appendValues(text []byte, value any) []byte {
	switch value := value.(type) {
	case map[string]any:
		for _, member := range value {
			text = appendValues(text, member)
		}
	case []any:
		for _, item := range value {
			text = appendValues(text, item)
		}
	case string, json.Number, bool:
		text = fmt.Appendln(text, value)
	}
	return text
}

// namesFile reports whether a call names a file, as it is written or relative to the call's directory.
// values are those of its arguments.
func namesFile(search string, a display.Request, values string, directory func() string) bool {
	if contains(search, values) {
		return true
	}
	if !strings.Contains(search, "/") { // a single name is the same in every directory
		return false
	}
	paths := toolinput.NamedPaths(strings.TrimPrefix(a.Operation, "tool."), a.Parameters)
	if len(paths) == 0 {
		return false
	}
	dir := directory()
	for i, p := range paths {
		if !path.IsAbs(p) && !strings.HasPrefix(p, "~") {
			p = path.Join(dir, p)
		}
		paths[i] = path.Clean(p)
	}
	return contains(strings.TrimPrefix(search, "./"), values+strings.Join(paths, "\n"))
}
