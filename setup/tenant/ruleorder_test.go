package tenant

import (
	"testing"

	"github.com/creto-systems/creto/nhi"
)

func TestMergeOrder(t *testing.T) {
	ids := func(letters string) (list []nhi.ID) {
		for _, letter := range []byte(letters) {
			list = append(list, nhi.ID{letter})
		}
		return list
	}
	letters := func(list []nhi.ID) (text string) {
		for _, id := range list {
			text += string(id[:1])
		}
		return text
	}
	// X is a team from the console.
	for name, c := range map[string]struct {
		base, stored, file, want, withoutFile string
		inFile, outside                       bool
	}{
		"first run":                        {"", "", "abc", "abc", "abc", false, false},
		"no state":                         {"", "ba", "ab", "ab", "ba", false, false},
		"the file reorders":                {"abc", "aXbc", "cba", "cXba", "aXbc", true, false},
		"the console reorders":             {"abc", "cab", "abc", "abc", "cab", false, true},
		"both agree":                       {"ab", "ba", "ba", "ba", "ba", true, false},
		"both differ":                      {"abc", "cab", "bac", "bac", "cab", true, true},
		"a new team passes no other":       {"ab", "aXb", "nab", "naXb", "naXb", false, false},
		"a new last team":                  {"ab", "abX", "abn", "abXn", "abXn", false, false},
		"a new team after a console order": {"ab", "ba", "anb", "anb", "ban", false, true},
		"the moved team is removed":        {"abc", "cab", "ab", "cab", "cab", false, false},
	} {
		got := mergeOrder(ids(c.base), ids(c.stored), ids(c.file))
		if letters(got.accounts) != c.want || letters(got.withoutFile) != c.withoutFile {
			t.Errorf("%s: got %s and %s, want %s and %s", name, letters(got.accounts), letters(got.withoutFile), c.want, c.withoutFile)
		}
		if got.changedInFile != c.inFile || got.changedOutside != c.outside {
			t.Errorf("%s: got changes %t and %t, want %t and %t", name, got.changedInFile, got.changedOutside, c.inFile, c.outside)
		}
	}
}
