package wire

import (
	"bytes"
	"strings"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
)

const (
	minLongString = 64
	maxOutline    = 256 << 10 // bounds the memory that validJSON adds to a request
)

// validJSON returns the same as [jsontext.Value.IsValid], which is slow on strings with many
// escapes. It empties the long string values that are certainly valid, and lets jsontext check the
// remaining outline: the grammar, duplicate keys and all other strings.
func validJSON(doc value) bool {
	var outline []byte
	copied := 0
	for end := 0; len(outline)+end-copied <= maxOutline; {
		n := bytes.IndexByte(doc[end:], '"')
		if n < 0 {
			break
		}
		start := end + n
		end = doc.stringEnd(start)
		if end-start < minLongString || end == len(doc) || len(outline)+start-copied > maxOutline {
			continue
		}
		isKey := bytes.IndexByte(doc[end:doc.next(end)], ':') >= 0
		if !isKey && simpleString(doc[start+1:end-1]) {
			outline, copied = append(outline, doc[copied:start+1]...), end-1
		}
	}
	if copied == 0 || len(outline)+len(doc)-copied > maxOutline {
		return jsontext.Value(doc).IsValid()
	}
	return jsontext.Value(append(outline, doc[copied:]...)).IsValid()
}

// The states of simpleString. Each is the position of six bits in an entry of stringTransitions.
const (
	_ = 6 * iota // rejected; no byte leaves this state
	inText
	inEscape
	inHex1
	inHex2
	inHex3
	inHex4
)

// stringTransitions packs the next state of every state into one word for each byte, so that a step
// is a shift and has no branch.
var stringTransitions = func() (table [256]uint64) {
	for c := ' '; c < 256; c++ {
		switch c {
		case '"':
		case '\\':
			table[c] = inEscape << inText
		default:
			table[c] = inText << inText
		}
		if strings.ContainsRune(`"\/bfnrt`, c) {
			table[c] |= inText << inEscape
		}
		if strings.ContainsRune("0123456789abcdefABCDEF", c) {
			table[c] |= inHex3<<inHex2 | inHex4<<inHex3 | inText<<inHex4
			if c != 'd' && c != 'D' {
				table[c] |= inHex2 << inHex1
			}
		}
	}
	table['u'] |= inHex1 << inEscape
	return table
}()

// simpleString reports whether text is valid between quotes and has no escape from \uD000 to
// \uDFFF, which could be half of a surrogate pair.
func simpleString(text []byte) bool {
	state, table, rest := uint64(inText), &stringTransitions, text
	for ; len(rest) >= 4; rest = rest[4:] {
		state = table[rest[0]] >> (state & 63)
		state = table[rest[1]] >> (state & 63)
		state = table[rest[2]] >> (state & 63)
		state = table[rest[3]] >> (state & 63)
	}
	for _, c := range rest {
		state = table[c] >> (state & 63)
	}
	return state&63 == inText && utf8.Valid(text)
}
