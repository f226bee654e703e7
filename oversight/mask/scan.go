package mask

import "math"

// FindCredential returns the offset of the first credential in the text of a file, or -1.
//
// It uses the rules of [Arguments], but skips a value that is too plain for a password. Source code
// has many of those, as in `token: "test"`, and here each one would make a person wait.
func FindCredential(text string) int {
	m := masker{vendors: vendorScan{work: math.MinInt}} // a lock file has many random words
	for _, s := range m.find(text, false) {
		if looksLikePassword(text[s.start:s.end]) {
			return s.start
		}
	}
	return -1
}
