package mask

import (
	"math"
	"slices"
)

// FindCredential returns the offset of the first credential in the text of a file, or -1.
//
// It uses the rules of [Arguments], but skips a value that is too plain for a password. Source code
// has many of those, as in `token: "test"`, and here each one would make a person wait.
func FindCredential(text string) int {
	m := masker{vendors: vendorScan{work: math.MinInt}} // a lock file has many random words
	if found := m.credentials(text); len(found) > 0 {
		return found[0].start
	}
	return -1
}

func (m *masker) credentials(text string) []span {
	return slices.DeleteFunc(m.find(text, false), func(s span) bool { return !looksLikePassword(text[s.start:s.end]) })
}
