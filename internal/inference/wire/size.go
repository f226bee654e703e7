package wire

import (
	"bytes"

	"golang.org/x/text/unicode/norm"
)

// maxNumberSize is the longest form of a float64. A server can print 1e15 with all its digits.
const maxNumberSize = 24

// textSize bounds the tokens of a string. A token covers at least one byte, but some tokenizers
// first normalize the text to NFKC, which can make it longer.
func textSize(s value) uint64 {
	text := s.unquote()
	return uint64(len(text) + growth(text))
}

// growth returns the number of bytes that NFKC adds to a text, or 0 if it adds none.
func growth(text []byte) int {
	rest := text[norm.NFKC.QuickSpan(text):]
	if len(rest) == 0 {
		return 0
	}
	added, buf := -len(rest), make([]byte, 512)
	for len(rest) > 0 {
		written, read, _ := norm.NFKC.Transform(buf, rest, true) // fails only when buf is full
		added, rest = added+written, rest[read:]
	}
	return max(added, 0)
}

// jsonSize bounds the tokens of a value that a chat template prints as JSON, such as a schema.
// Templates keep escapes and add white space after separators.
func jsonSize(v value) uint64 {
	size := 0
	for i := 0; i < len(v); {
		end := i + 1
		switch c := v[i]; {
		case c <= ' ':
		case c == '"':
			end = v.stringEnd(i)
			size += end - i + growth(v[i:end].unquote())
		case c == '-' || '0' <= c && c <= '9':
			end, _ = v.skip(i)
			if size += end - i; bytes.ContainsAny(v[i:end], "eE") {
				size += maxNumberSize
			}
		case 'a' <= c && c <= 'z':
			size++
		default:
			size += 2
		}
		i = end
	}
	return uint64(size)
}
