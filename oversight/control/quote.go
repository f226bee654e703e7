package control

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/rangetable"
)

// quote is strconv.Quote as of Unicode 15, which escapes every later character. Verification writes a
// record's text again, so that text must not depend on the release of Go.
func quote(text string) string {
	known := rangetable.Assigned("15.0.0")
	var b strings.Builder
	for _, r := range strconv.Quote(text) {
		switch {
		case unicode.Is(known, r):
			b.WriteRune(r)
		case r <= 0xffff:
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			fmt.Fprintf(&b, `\U%08x`, r)
		}
	}
	return b.String()
}
