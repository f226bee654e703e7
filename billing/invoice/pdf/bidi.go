package pdf

import (
	"slices"

	"github.com/go-text/typesetting/bidi"
	ucd "golang.org/x/text/unicode/bidi"
)

func bidiClass(r rune) ucd.Class {
	p, _ := ucd.LookupRune(r)
	return p.Class()
}

// startsRightToLeft reports whether the first letter of text is in a right-to-left script.
func startsRightToLeft(text []rune) bool {
	for _, r := range text {
		switch bidiClass(r) {
		case ucd.L:
			return false
		case ucd.R, ucd.AL:
			return true
		}
	}
	return false
}

// bidiLevels returns the embedding level of each character by the Unicode bidirectional algorithm.
// Odd levels run from right to left. The text has no explicit embeddings, so levels are 0 to 2.
func bidiLevels(text []rune, rightToLeft bool) []uint8 {
	levels := make([]uint8, len(text))
	if !slices.ContainsFunc(text, func(r rune) bool { return r >= 0x590 }) { // where Hebrew starts
		return levels
	}
	direction := bidi.LeftToRight
	if rightToLeft {
		direction = bidi.RightToLeft
	}
	runs := new(bidi.Paragraph).Segment(text, direction)
	for n := range runs.NumRuns() {
		run := runs.Run(n)
		// The library joins levels 0 and 2 in one run and reports the level of its start. In a
		// left-to-right paragraph, level 2 is a number after right-to-left text or in Arabic digits.
		inNumber := run.Level == 2
		for i := run.Start; i < run.End; i++ {
			inNumber = bidiClass(text[i]) == ucd.AN || inNumber && continuesNumber(text[i:run.End])
			switch {
			case !run.IsLeftToRight():
				levels[i] = 1
			case rightToLeft || inNumber:
				levels[i] = 2
			}
		}
	}
	return levels
}

// continuesNumber reports whether rest starts with a digit, a unit sign or an inner separator.
func continuesNumber(rest []rune) bool {
	switch bidiClass(rest[0]) {
	case ucd.EN, ucd.ET, ucd.NSM, ucd.BN:
		return true
	case ucd.CS, ucd.ES:
		return len(rest) > 1 && (bidiClass(rest[1]) == ucd.EN || bidiClass(rest[1]) == ucd.AN)
	}
	return false
}

// reorder puts a line's clusters from logical into visual order.
func reorder(line []cluster) {
	for level := uint8(2); level > 0; level-- {
		for start := 0; start < len(line); start++ {
			end := start
			for end < len(line) && line[end].level >= level {
				end++
			}
			slices.Reverse(line[start:end])
			start = end
		}
	}
}
