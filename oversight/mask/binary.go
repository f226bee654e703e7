package mask

import (
	"bytes"
	"math"
	"slices"
	"unicode/utf8"
)

// minString is the length of the shortest text in binary data that is searched. Random bytes rarely
// have so many printable characters in a row.
const minString = 12

// HasCredential reports whether the text in binary data has a credential. It reads ASCII, and UTF-16
// and UTF-32 of either byte order. A token needs no delimiters, because a database stores a row's values without any.
func HasCredential(data []byte) bool {
	var text []byte
	for _, width := range []int{1, 2, 4} {
		for offset := range width {
			text = appendStrings(text, data[min(offset, len(data)):], width)
		}
	}
	m := masker{vendors: vendorScan{work: math.MinInt, undelimited: true}}
	return slices.ContainsFunc(m.credentials(string(text)), func(s span) bool { return !isInSamples(text, s.start) })
}

// isInSamples reports whether an offset is in uncompressed pixels or sound, whose values can all be
// printable. On both sides of it, they have no line break, about the same mean, and small steps
// within each channel.
func isInSamples(text []byte, at int) bool {
	const side, maxChannels, maxMeanStep, maxShift = 40, 4, 20, 12
	if at < side+maxChannels || at+side > len(text) || bytes.ContainsRune(text[at-side:at+side], '\n') {
		return false
	}
	for channels := 1; channels <= maxChannels; channels++ {
		var before, after, shift int
		step := func(i int) int { return int(max(text[i], text[i-channels]) - min(text[i], text[i-channels])) }
		for i := at; i < at+side; i++ {
			before, after, shift = before+step(i-side), after+step(i), shift+int(text[i])-int(text[i-side])
		}
		if max(before, after) < side*maxMeanStep && max(shift, -shift) < side*maxShift {
			return true
		}
	}
	return false
}

// appendStrings appends a line for each run of little-endian characters of one width.
func appendStrings(text, data []byte, width int) []byte {
	isText := func(at int) bool {
		c := data[at]
		for _, high := range data[at+1 : min(at+width, len(data))] {
			if high != 0 {
				return false
			}
		}
		return ' ' <= c && c <= '~' || c == '\t' || c == '\n' || c == '\r' || width > 1 && c >= 'À'
	}
	for start := 0; start+(minString-1)*width < len(data); {
		at := start + (minString-1)*width // reading backward skips most of the other data
		for at >= start && isText(at) {
			at -= width
		}
		if at >= start {
			start = at + width
			continue
		}
		for ; start < len(data) && isText(start); start += width {
			text = utf8.AppendRune(text, rune(data[start]))
		}
		text = append(text, '\n')
	}
	return text
}
