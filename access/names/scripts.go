package names

import (
	"unicode"
	"unicode/utf8"
)

// lookalikeScripts have letters that pass for each other's. Other scripts may mix with Latin, as
// Japanese, Korean and Arabic text does without spaces.
var lookalikeScripts = []*unicode.RangeTable{
	unicode.Latin, unicode.Cyrillic, unicode.Greek, unicode.Armenian, unicode.Cherokee,
	unicode.Coptic, unicode.Lisu, unicode.Canadian_Aboriginal,
}

// MixesScripts reports whether a word of a text mixes alphabets that look alike, such as a Cyrillic
// "а" in a Latin word.
func MixesScripts(text string) bool { return len(MixedWords(text)) > 0 }

// MixedWords returns the byte ranges of the words that mix alphabets that look alike. A word is a
// run of letters, digits, marks and invisible format characters.
func MixedWords(text string) (words [][2]int) {
	start, mixed := 0, false
	var first *unicode.RangeTable
	for i, r := range text + " " {
		if !unicode.In(r, unicode.L, unicode.M, unicode.N, unicode.Cf) {
			if mixed {
				words = append(words, [2]int{start, i})
			}
			_, size := utf8.DecodeRuneInString(text[i:])
			start, mixed, first = i+size, false, nil
		} else if script := lookalikeScript(r); first == nil {
			first = script
		} else if script != nil && script != first {
			mixed = true
		}
	}
	return words
}

func lookalikeScript(r rune) *unicode.RangeTable {
	switch {
	case r == 'μ' || r == 'Ω' || r == 'Δ': // usual in units, such as μs and kΩ, and unlike any Latin letter
		return nil
	case r >= 0x1D400 && r <= 0x1D7CB: // mathematical letters imitate Latin and Greek ones
		return unicode.Common
	}
	for _, script := range lookalikeScripts {
		if unicode.Is(script, r) {
			return script
		}
	}
	return nil
}
