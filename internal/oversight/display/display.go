// Package display renders an agent's text and parameters as inert HTML for console.css.
package display

import (
	"fmt"
	"html/template"
	"regexp"
	"strings"
	"unicode"
)

// Text escapes untrusted text and isolates its direction. Characters that are invisible or reorder
// text are shown as code points.
func Text(s string) template.HTML { return template.HTML("<bdi>" + escape(s) + "</bdi>") }

// stringOrLongNumber matches a JSON string, a number's fraction or exponent, or five or more other digits.
var stringOrLongNumber = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\.\d+|[eE][+-]?\d+|\b\d{5,}\b`)

// JSON is Text for JSON. It groups the digits of large integers with markup alone, so a copied
// number is exact.
func JSON(s string) template.HTML {
	return template.HTML("<bdi>" + groupIntegers(s) + "</bdi>")
}

func groupIntegers(s string) string {
	var b strings.Builder
	start := 0
	for _, match := range stringOrLongNumber.FindAllStringIndex(s, -1) {
		if first := s[match[0]]; first < '0' || first > '9' {
			continue
		}
		group := match[0] + (match[1]-match[0]-1)%3 + 1
		b.WriteString(escape(s[start:group]))
		for ; group < match[1]; group += 3 {
			b.WriteString(`<span class="digits">` + s[group:group+3] + "</span>")
		}
		start = match[1]
	}
	return b.String() + escape(s[start:])
}

func escape(s string) string {
	var b strings.Builder
	s, start := strings.ToValidUTF8(s, "\uFFFD"), 0
	for i, r := range s {
		if Invisible(r) {
			fmt.Fprintf(&b, `%s<span class="codepoint">U+%04X</span>`, template.HTMLEscapeString(s[start:i]), r)
			start = i + len(string(r))
		}
	}
	return b.String() + template.HTMLEscapeString(s[start:])
}

// Invisible reports whether a character has no glyph or reorders text.
func Invisible(r rune) bool {
	const blankBraille = 0x2800
	if r == ' ' || r == '\n' || r == '\t' {
		return false
	}
	return !unicode.IsPrint(r) || r == blankBraille || unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector)
}
