package wire

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"math/bits"
	"strings"
	"sync"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// maxNumberSize is the longest form of a float64. A server can print 1e15 with all its digits.
const maxNumberSize = 24

// textSize bounds the tokens of a string. A token covers at least one byte, but some tokenizers
// first normalize the text to NFKC, which can make it longer.
func (x *index) textSize(s value) uint64 {
	if s.kind() != '"' {
		return 0
	}
	_, size, added := x.measure(s)
	return uint64(size + added)
}

// measure reads the valid string that v starts with. It returns the string's length in v, its decoded
// size, and the number of bytes that NFKC adds.
func (x *index) measure(v value) (length, size, added int) {
	if length, size = x.find(v); length == 0 {
		length, size = scanString(v)
	}
	if size > 0 {
		return length, size, 0
	}
	if length == 0 { // malformed text must not stall the caller
		length = v.stringEnd(0)
	}
	text := v[:length].unquote()
	return length, len(text), growth(text)
}

// scanString checks the string that v starts with, and returns its length in v, or 0 if it is invalid.
// It also returns the decoded size, or 0 if NFKC could change the text.
func scanString(v value) (length, size int) {
	for i, stable := 1, true; i < len(v); {
		if v[i] < utf8.RuneSelf {
			n, escapes := plainPrefix(v[i:])
			if i, size = i+n, size+n-escapes; i == len(v) {
				break
			}
		}
		r, n := rune(v[i]), 1
		switch {
		case r == '"' && stable:
			return i + 1, size
		case r == '"':
			return i + 1, 0
		case r == '\\':
			r, n = decodeEscape(v[i:])
		case r < ' ':
			return 0, 0
		case r >= utf8.RuneSelf:
			r, n = utf8.DecodeRune(v[i:])
		}
		if r == utf8.RuneError && n == 1 {
			break
		}
		stable = stable && (r < utf8.RuneSelf || stableRunes.has(r))
		i, size = i+n, size+utf8.RuneLen(r)
	}
	return 0, 0
}

const lowBits, highBits uint64 = 0x0101010101010101, 0x8080808080808080

// plainPrefix skips ASCII text and the escapes \n, \t and \", eight bytes at a time, and counts the
// escapes. It can stop early, but never inside an escape.
func plainPrefix(text []byte) (n, escapes int) {
	// Each mask has its result in the high bit of each byte. It is wrong only after a byte that is not ASCII.
	differs := func(word uint64, c byte) uint64 { return (word ^ lowBits*uint64(c)) + ^highBits }
	count := func(mask uint64) int { return int(mask >> 7 * lowBits >> 56) }
	var pending uint64 // the last byte was a backslash
	for ; n+8 <= len(text); n += 8 {
		word := binary.LittleEndian.Uint64(text[n : n+8])
		backslash, notQuote := highBits&^differs(word, '\\'), differs(word, '"')
		escaped, notControl := backslash<<8|pending, word+lowBits*(0x80-' ')
		stop := word | escaped&notQuote&differs(word, 'n')&differs(word, 't') | ^(notControl & (escaped | notQuote))
		if stop &= highBits; stop != 0 {
			bit := bits.TrailingZeros64(stop)
			split := int(escaped >> bit & 1)
			return n + bit/8 - split, escapes + count(backslash&(1<<bit-1)) - split
		}
		escapes, pending = escapes+count(backslash), backslash>>56
	}
	return n - int(pending>>7), escapes - int(pending>>7)
}

// decodeEscape is [utf8.DecodeRune] for an escape, but returns any ASCII character for a short one.
func decodeEscape(text []byte) (r rune, n int) {
	if len(text) >= 2 && text[1] != 'u' && strings.IndexByte(`"\/bfnrt`, text[1]) >= 0 {
		return rune(text[1]), 2
	}
	if r = hexRune(text); r >= 0 && !utf16.IsSurrogate(r) {
		return r, 6
	}
	if r >= 0 {
		if r = utf16.DecodeRune(r, hexRune(text[6:])); r != utf8.RuneError {
			return r, 12
		}
	}
	return utf8.RuneError, 1
}

// hexRune returns the value of the \u escape that text starts with, or -1.
func hexRune(text []byte) rune {
	var code [2]byte
	if len(text) < 6 || string(text[:2]) != `\u` {
		return -1
	} else if _, err := hex.Decode(code[:], text[2:6]); err != nil {
		return -1
	}
	return rune(binary.BigEndian.Uint16(code[:]))
}

// stableRunes has the characters that NFKC neither changes nor joins to the previous one.
var stableRunes stableSet

// A stableSet is a bitmap of Unicode, whose blocks are computed on first use.
type stableSet [utf8.MaxRune/64 + 1]struct {
	once sync.Once
	bits uint64
}

func (s *stableSet) has(r rune) bool {
	block := &s[r/64]
	block.once.Do(func() {
		for i := range rune(64) {
			if c := string(r&^63 + i); norm.NFKC.PropertiesString(c).BoundaryBefore() && norm.NFKC.QuickSpanString(c) == len(c) {
				block.bits |= 1 << i
			}
		}
	})
	return block.bits>>(r%64)&1 != 0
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
func (x *index) jsonSize(v value) uint64 {
	size := 0
	for i := 0; i < len(v); {
		end := i + 1
		switch c := v[i]; {
		case c <= ' ':
		case c == '"':
			length, _, added := x.measure(v[i:])
			end, size = i+length, size+length+added
		case c == '-' || '0' <= c && c <= '9':
			end = v.skip(i)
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

// jsonSize is [index.jsonSize] without an index, for values that are rarely long.
func jsonSize(v value) uint64 { return noIndex.jsonSize(v) }
