package display

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/creto-systems/creto/access/names"
)

// span is a range of bytes with a CSS class.
type span struct {
	start, end int
	class      string
}

// The classes of markers. A gap or a code point replaces its range. An empty marker of classMixed
// stands at each end of a word.
const (
	classGap       = "gap"
	classCodepoint = "codepoint"
	classMixed     = "mixed"
)

// The smallest runs of white space that are replaced by a marker.
const (
	minGapLines   = 3
	minGapColumns = 64
	tabColumns    = 8
)

// withoutEscapes keeps the letter of a JSON escape from counting as part of the next word.
var withoutEscapes = strings.NewReplacer(`\n`, "  ", `\r`, "  ", `\t`, "  ")

// markers returns, in order, what a reader of valid UTF-8 could overlook.
func markers(s string) []span {
	found, ascii, before := gaps(s), true, ' '
	for i, r := range s {
		end := i + utf8.RuneLen(r)
		if Invisible(r) {
			if after, _ := utf8.DecodeRuneInString(s[end:]); !ordinary(before, r, after) {
				found = append(found, span{i, end, classCodepoint})
			}
		}
		ascii, before = ascii && r < utf8.RuneSelf, r
	}
	if !ascii {
		for _, word := range names.MixedWords(withoutEscapes.Replace(s)) {
			found = append(found, span{word[0], word[0], classMixed}, span{word[1], word[1], classMixed})
		}
	}
	slices.SortFunc(found, func(a, b span) int { return cmp.Or(a.start-b.start, a.end-b.end) })
	return found
}

// gaps returns the runs of blank lines, without the line breaks around them, and the long runs of
// spaces and tabs.
func gaps(s string) (found []span) {
	addWide := func(start int, run string) {
		for line := range strings.SplitSeq(run, "\n") {
			if len(line)+(tabColumns-1)*strings.Count(line, "\t") >= minGapColumns {
				found = append(found, span{start, start + len(line), classGap})
			}
			start += len(line) + 1
		}
	}
	for at := 0; at < len(s); at++ {
		run := s[at : len(s)-len(strings.TrimLeft(s[at:], " \t\n"))]
		if strings.Count(run, "\n") > minGapLines {
			first, last := strings.IndexByte(run, '\n'), strings.LastIndexByte(run, '\n')
			addWide(at, run[:first])
			found = append(found, span{at + first + 1, at + last, classGap})
			addWide(at+last+1, run[last+1:])
		} else if run != "" {
			addWide(at, run)
		}
		at += len(run)
	}
	return found
}

func gapLabel(gap string) string {
	if n := strings.Count(gap, "\n"); n > 0 {
		return count(n+1, "blank line")
	}
	var parts []string
	if n := strings.Count(gap, " "); n > 0 {
		parts = append(parts, count(n, "space"))
	}
	if n := strings.Count(gap, "\t"); n > 0 {
		parts = append(parts, count(n, "tab"))
	}
	return strings.Join(parts, " and ")
}

// Invisible reports whether a character has no glyph or reorders text.
func Invisible(r rune) bool {
	const blankBraille = 0x2800
	if r >= ' ' && r <= '~' || r == '\n' || r == '\t' {
		return false
	}
	return !unicode.IsPrint(r) || r == blankBraille || unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector)
}

// joiningScripts need joiners and non-joiners to spell ordinary words.
var joiningScripts = []*unicode.RangeTable{
	unicode.Arabic, unicode.Bengali, unicode.Devanagari, unicode.Gujarati, unicode.Gurmukhi, unicode.Kannada,
	unicode.Malayalam, unicode.Oriya, unicode.Sinhala, unicode.Tamil, unicode.Telugu,
}

// ordinary reports whether an invisible character belongs to the spelling of its neighbors.
func ordinary(before, r, after rune) bool {
	const nonJoiner, joiner, textStyle, emojiStyle, keycap, ideographicSpace = 0x200C, 0x200D, 0xFE0E, 0xFE0F, 0x20E3, 0x3000
	symbol := func(r rune) bool {
		return r >= utf8.RuneSelf && r != utf8.RuneError && !Invisible(r) && (unicode.IsSymbol(r) || strings.ContainsRune("‼⁉ℹ〰〽", r))
	}
	joins := func(r rune) bool { return !Invisible(r) && unicode.In(r, joiningScripts...) }
	wide := func(r rune) bool {
		return unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana) || strings.ContainsRune("、。「」ー！？", r)
	}
	switch r {
	case textStyle, emojiStyle:
		return symbol(before) || after == keycap
	case joiner, nonJoiner:
		return joins(before) && joins(after) || r == joiner && (symbol(before) || before == emojiStyle) && symbol(after)
	case ideographicSpace:
		return wide(before) || wide(after)
	}
	return false
}
