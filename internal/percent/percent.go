// Package percent decodes percent-encoded text as a lenient server does.
package percent

import (
	"net/url"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

var escape = regexp.MustCompile(`%[0-9A-Fa-f]{2}`)

// Decode decodes the valid escapes in s, and keeps the others.
func Decode(s string) string {
	return escape().ReplaceAllStringFunc(s, func(e string) string {
		c, _ := url.PathUnescape(e) // e is valid
		return c
	})
}
