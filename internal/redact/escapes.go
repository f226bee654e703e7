package redact

import (
	"bytes"
	"cmp"
	"iter"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// escapeStarts start the escape sequences of JSON and quoted strings, URLs, and HTML and XML.
const escapeStarts = `\%&`

const longestEntity = len("&#x10FFFF;")

var entities = map[string]string{"amp": "&", "lt": "<", "gt": ">", "quot": `"`, "apos": "'"}

// escapes iterates over the escape sequences of a text, with the text that each one stands for.
func escapes(text []byte) iter.Seq2[span, string] {
	return func(yield func(span, string) bool) {
		for at := 0; ; {
			i := bytes.IndexAny(text[at:], escapeStarts)
			if i < 0 {
				return
			}
			at += i
			meaning, length := readEscape(text[at:])
			if length > 0 && !yield(span{at, at + length}, meaning) {
				return
			}
			at += max(length, 1)
		}
	}
}

// readEscape reads the escape sequence at the start of text. The length is 0 if there is none.
func readEscape(text []byte) (meaning string, length int) {
	hexAt := func(start, digits int) (rune, bool) {
		if len(text) < start+digits {
			return 0, false
		}
		n, err := strconv.ParseUint(string(text[start:start+digits]), 16, 16)
		return rune(n), err == nil
	}
	switch {
	case len(text) < 2:
	case text[0] == '%':
		if b, ok := hexAt(1, 2); ok {
			return string([]byte{byte(b)}), len("%00")
		}
	case text[0] == '&':
		return readEntity(text)
	case text[1] == 'u':
		first, ok := hexAt(2, 4)
		if second, _ := hexAt(8, 4); ok && utf16.DecodeRune(first, second) != utf8.RuneError && bytes.HasPrefix(text[6:], []byte(`\u`)) {
			return string(utf16.DecodeRune(first, second)), len(`\ud800\udc00`)
		} else if ok {
			return string(first), len(`\u0000`)
		}
	default:
		if i := strings.IndexByte(`\/"'bfnrt`, text[1]); i >= 0 {
			return "\\/\"'\b\f\n\r\t"[i : i+1], len(`\n`)
		}
	}
	return "", 0
}

func readEntity(text []byte) (meaning string, length int) {
	name, _, closed := strings.Cut(string(text[1:min(len(text), longestEntity)]), ";")
	meaning = entities[name]
	if digits, isNumber := strings.CutPrefix(name, "#"); isNumber {
		base := 10
		if hex, isHex := strings.CutPrefix(digits, "x"); isHex {
			digits, base = hex, 16
		}
		if n, err := strconv.ParseUint(digits, base, 21); err == nil {
			meaning = string(rune(n))
		}
	}
	if !closed || meaning == "" {
		return "", 0
	}
	return meaning, len("&;") + len(name)
}

// unescape replaces each escape sequence once. Each replacement is shorter than its sequence.
func unescape(text []byte) []byte {
	plain, done := make([]byte, 0, len(text)), 0
	for escape, meaning := range escapes(text) {
		plain, done = append(append(plain, text[done:escape.start]...), meaning...), escape.end
	}
	return append(plain, text[done:]...)
}

// locate joins the spans of a text with those of its unescaped form, which it converts. It widens all
// of them to whole escape sequences.
func locate(text []byte, direct, unescaped []span) []span {
	if len(direct)+len(unescaped) == 0 {
		return nil
	}
	var inText, inPlain []span
	shortened := 0
	for escape, meaning := range escapes(text) {
		start := escape.start - shortened
		inText, inPlain = append(inText, escape), append(inPlain, span{start, start + len(meaning)})
		shortened += escape.end - escape.start - len(meaning)
	}
	// source returns what the byte at an offset comes from. sequences is inText or inPlain.
	source := func(sequences []span, at int) span {
		n, _ := slices.BinarySearchFunc(sequences, at+1, func(s span, limit int) int { return cmp.Compare(s.start, limit) })
		if n > 0 && at < sequences[n-1].end {
			return inText[n-1]
		} else if n > 0 {
			at += inText[n-1].end - sequences[n-1].end
		}
		return span{at, at + 1}
	}
	var all []span
	for _, s := range direct {
		all = append(all, span{source(inText, s.start).start, source(inText, s.end-1).end})
	}
	for _, s := range unescaped {
		all = append(all, span{source(inPlain, s.start).start, source(inPlain, s.end-1).end})
	}
	return all
}
