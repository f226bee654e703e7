package wire

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"strconv"
	"sync"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// maxNumberSize is the longest form of a float64. A server can print 1e15 with all its digits.
const maxNumberSize = 24

// textSize bounds the tokens of a string. A token covers at least one byte, but some tokenizers
// first normalize the text to NFKC, which can make it longer.
func textSize(s value) uint64 {
	size, added := measure(s)
	return uint64(size + added)
}

// measure returns the decoded size of a valid string, and the number of bytes that NFKC adds.
func measure(s value) (size, added int) {
	if s.kind() == '"' {
		if size, ok := normalizedSize(s[1 : len(s)-1]); ok {
			return size, 0
		}
	}
	text := s.unquote()
	return len(text), growth(text)
}

// normalizedSize returns the decoded size of the text between a valid string's quotes, without
// decoding it. It reports false if NFKC could change the text.
func normalizedSize(text []byte) (size int, ok bool) {
	for len(text) > 0 {
		// In ASCII without \\ or \u, every byte except a backslash decodes to one byte.
		for len(text) > 8 {
			word, next := binary.LittleEndian.Uint64(text), binary.LittleEndian.Uint64(text[1:])
			escapes := matchBytes(word, '\\')
			if stop := word&highBits | escapes&(matchBytes(next, '\\')|matchBytes(next, 'u')); stop != 0 {
				n := bits.TrailingZeros64(stop) / 8
				size, text = size+n-bits.OnesCount64(escapes&(1<<(8*n)-1)), text[n:]
				break
			}
			size, text = size+8-bits.OnesCount64(escapes), text[8:]
		}
		r, n := utf8.DecodeRune(text)
		if r == '\\' {
			if n = 2; text[1] == 'u' {
				if r, n = hexRune(text[2:6]), 6; utf16.IsSurrogate(r) {
					r, n = utf16.DecodeRune(r, hexRune(text[8:12])), 12
				}
			}
		}
		if r >= utf8.RuneSelf && !stableRunes.has(r) {
			return 0, false
		}
		size, text = size+utf8.RuneLen(r), text[n:]
	}
	return size, true
}

const lowBits, highBits uint64 = 0x0101010101010101, 0x8080808080808080

// matchBytes returns the high bit of each byte of word that equals c.
func matchBytes(word uint64, c byte) uint64 {
	x := word ^ lowBits*uint64(c)
	return ^(x&^highBits + ^highBits | x) & highBits
}

func hexRune(digits []byte) rune {
	n, _ := strconv.ParseUint(string(digits), 16, 16) // the string is valid
	return rune(n)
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
func jsonSize(v value) uint64 {
	size := 0
	for i := 0; i < len(v); {
		end := i + 1
		switch c := v[i]; {
		case c <= ' ':
		case c == '"':
			end = v.stringEnd(i)
			_, added := measure(v[i:end])
			size += end - i + added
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
