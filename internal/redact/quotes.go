package redact

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"
)

var word = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?:\\u[0-9a-fA-F]{4}|%[0-9a-fA-F]{2}|[\pL\pM\pN])+`)
})

// errorWords are what servers say in errors. They are kept although a long prompt has most of them too.
const errorWords = `a access account an and api are at authorized available balance be been before billing can
cannot capacity check code contact could credit credits current denied deployment disabled does enabled
error exceeded exceeds exist expired failed for forbidden found from has have in incorrect input insufficient
internal invalid is it its key later limit low many method minute missing model no not of on or organization
overloaded per permission plan please project provided quota rate reached region request requests required
resource retry server service session support temporarily the this timeout to token tokens too try
unauthorized unavailable unknown usage validation was with you your`

// Quotes removes from an error's text each word that occurs in the request, apart from the usual words
// of errors. It also removes each word that is not plain ASCII, because the request can spell it with
// other escapes. Its time grows with the product of both lengths, so text must be short.
func Quotes(text string, request []byte) string {
	request, usual := bytes.ToLower(request), strings.Fields(errorWords)
	return word().ReplaceAllStringFunc(text, func(w string) string {
		lower := strings.ToLower(w)
		isPlain := !strings.ContainsFunc(w, func(r rune) bool { return r >= utf8.RuneSelf || r == '\\' || r == '%' })
		if slices.Contains(usual, lower) || isPlain && !bytes.Contains(request, []byte(lower)) {
			return w
		}
		return "_"
	})
}
