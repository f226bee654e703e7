// Package display shows an agent's actions and text to the people who decide on them: as a
// sentence, as inert HTML for the console, and as plain text for messages and terminals. Whatever it
// abbreviates, and whatever a reader could overlook, gets a marker.
package display

import (
	"fmt"
	"html/template"
	"strconv"
	"strings"
)

// Text escapes untrusted text and isolates its direction. It marks invisible characters, long runs
// of white space and words that mix scripts.
func Text(s string) template.HTML { return template.HTML("<bdi>" + escape(s) + "</bdi>") }

// JSON is Text for JSON, which always runs from left to right.
func JSON(s string) template.HTML { return Code(s, Plain) }

func escape(s string) string { return render(validUTF8(s), nil) }

func validUTF8(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

// render returns valid UTF-8 as HTML. Markers are found in the whole text, so colors, which must be
// in order, can neither split nor remove one.
func render(s string, colors []span) string {
	var b strings.Builder
	at := 0
	writeTo := func(end int) {
		for at < end {
			for len(colors) > 0 && colors[0].end <= at {
				colors = colors[1:]
			}
			next, class := end, ""
			if len(colors) > 0 && colors[0].start <= at {
				next, class = min(end, colors[0].end), colors[0].class
			} else if len(colors) > 0 {
				next = min(end, colors[0].start)
			}
			writeSpan(&b, class, s[at:next])
			at = next
		}
	}
	mixed := false
	for _, m := range markers(s) {
		writeTo(m.start)
		switch m.class {
		case classMixed:
			if mixed = !mixed; mixed {
				b.WriteString(`<span class="mixed">`)
			} else {
				b.WriteString("</span>")
			}
		case classGap:
			writeSpan(&b, classGap, gapLabel(s[m.start:m.end]))
		default:
			writeSpan(&b, classCodepoint, fmt.Sprintf("U+%04X", []rune(s[m.start:m.end])[0]))
		}
		at = m.end
	}
	writeTo(len(s))
	return b.String()
}

func writeSpan(b *strings.Builder, class, text string) {
	if text = template.HTMLEscapeString(text); class != "" {
		text = `<span class="` + class + `">` + text + "</span>"
	}
	b.WriteString(text)
}

// PlainLines is Text for a terminal or a message. Invisible characters become escapes, such as \u202e,
// and other markers are in brackets.
func PlainLines(s string) []string {
	s = validUTF8(s)
	var b strings.Builder
	at, mixed := 0, false
	for _, m := range markers(s) {
		b.WriteString(s[at:m.start])
		switch at = m.end; m.class {
		case classMixed:
			if mixed = !mixed; !mixed {
				b.WriteString("[mixed scripts]")
			}
		case classGap:
			b.WriteString("[" + gapLabel(s[m.start:m.end]) + "]")
		default:
			b.WriteString(strings.Trim(strconv.QuoteToASCII(s[m.start:m.end]), `"`))
		}
	}
	return strings.Split(b.String()+s[at:], "\n")
}

// Line is PlainLines on one line, with line breaks and tabs spelled out.
func Line(s string) string { return strings.ReplaceAll(strings.Join(PlainLines(s), `\n`), "\t", `\t`) }

// Excerpt is Line for about the first limit bytes of a text. It says how much it leaves out.
func Excerpt(s string, limit int) string {
	start, rest := excerpt(validUTF8(s), limit)
	return Line(start) + rest
}

// excerpt does not count long runs of white space, so that padding cannot push text out.
func excerpt(s string, limit int) (start, rest string) {
	const maxScanned = 16 << 10
	for _, gap := range gaps(s[:min(len(s), maxScanned)]) {
		if gap.start < limit {
			limit += gap.end - gap.start - minGapLines
		}
	}
	if len(s) <= limit {
		return s, ""
	}
	start = strings.ToValidUTF8(s[:limit], "")
	return start, "… (" + count(len(s)-len(start), "more byte") + ")"
}

func count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return strconv.Itoa(n) + " " + noun
}
