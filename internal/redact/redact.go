// Package redact removes secrets from another server's errors, which can quote the request.
//
// Package outproxy applies it to every HTTP request, so an HTTP client needs it only to name a secret
// that [Sent] cannot recognize, or for an error that has a successful status. Other protocols call
// [Secrets.Error].
package redact

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"slices"
	"strings"
)

// Mark replaces what is removed.
const Mark = "[redacted]"

const (
	// minSecret is the shortest secret that is removed. Servers without keys take one such as "x".
	minSecret = 4
	// startLength is the shortest text that is unlikely to occur by chance.
	startLength = 8
	// minPiece is the shortest piece of a secret that is recognized wherever in the secret it starts.
	minPiece = 16
	// maxEscapes is how often a secret can have been escaped, as in a URL in JSON in JSON.
	maxEscapes = 3
)

// Secrets are the values to remove. Empty ones are ignored.
type Secrets []string

// Text removes each secret from a text, also if it is escaped, in base64 or in hexadecimal. It also
// removes a word that starts like a secret, and a piece that has at least half of one. JSON stays valid
// if the secrets are in its strings.
//
// Shorter pieces stay. Whoever can make a server quote their input could otherwise learn a key one
// character at a time, by extending its known prefix and watching what is removed.
func (s Secrets) Text(text string) string { return string(s.Bytes([]byte(text))) }

// Bytes is like Text. It does not modify its argument, and returns it if it has no secret.
func (s Secrets) Bytes(text []byte) []byte { return replace(text, s.patterns()) }

func replace(text []byte, patterns []pattern) []byte {
	spans := find(text, patterns, maxEscapes)
	if len(spans) == 0 {
		return text
	}
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.start, b.start) })
	var out []byte
	done := 0
	for i, found := range spans {
		if i == 0 || found.start > done {
			out = append(append(out, text[done:found.start]...), Mark...)
		}
		done = max(done, found.end)
	}
	return append(out, text[done:]...)
}

// Error returns err with the secrets removed from its text. It returns err itself if that has none.
func (s Secrets) Error(err error) error {
	if err == nil {
		return nil
	}
	if text := s.Text(err.Error()); text != err.Error() {
		return &rewordedError{text, err}
	}
	return err
}

// rewordedError hides the text of an error, and keeps its type.
type rewordedError struct {
	text string
	err  error
}

func (e *rewordedError) Error() string { return e.text }
func (e *rewordedError) Unwrap() error { return e.err }

// Encodings returns a secret as it is, in hexadecimal, and as it appears within base64 text.
func Encodings(secret []byte) []string {
	digits := hex.EncodeToString(secret)
	forms := []string{string(secret), digits, strings.ToUpper(digits)}
	for shift := range 3 {
		for _, encoding := range []*base64.Encoding{base64.RawStdEncoding, base64.RawURLEncoding} {
			text := encoding.EncodeToString(append(make([]byte, shift), secret...))
			// The first and the last characters depend on the neighboring bytes.
			forms = append(forms, text[(shift*8+5)/6:(shift+len(secret))*8/6])
		}
	}
	return slices.Compact(forms)
}

// A span is a range of bytes.
type span struct{ start, end int }

// A pattern finds one form of a secret.
type pattern func(text []byte) []span

func (s Secrets) patterns() (patterns []pattern) {
	for _, secret := range s {
		switch {
		case len(secret) < minSecret:
			continue
		case len(secret) < startLength:
			patterns = append(patterns, words([]byte(secret), true))
			continue
		case len(secret) >= minPiece && !isWord(secret[:startLength]):
			patterns = append(patterns, words([]byte(secret[:startLength]), false))
		}
		piece := min(len(secret), max(minPiece, len(secret)/2))
		for _, form := range forms(secret) {
			patterns = append(patterns, pieces([]byte(form), max(len(form)*piece/len(secret), minSecret)))
		}
	}
	return patterns
}

// forms adds to the encodings what a secret becomes in a query, and when the text around it is unescaped.
func forms(secret string) []string {
	all := []string{strings.ReplaceAll(secret, " ", "+")}
	for plain := []byte(secret); len(all) <= maxEscapes; all = append(all, string(plain)) {
		plain = unescape(plain)
	}
	return slices.Compact(append(all, Encodings([]byte(secret))...))
}

// words finds the words that start with a prefix, or with whole only those that are equal to it.
func words(prefix []byte, whole bool) pattern {
	return func(text []byte) (found []span) {
		for at := 0; ; {
			i := bytes.Index(text[at:], prefix)
			if i < 0 {
				return found
			}
			start := at + i
			at = start + len(prefix)
			if start > 0 && inWord(text[start-1]) || whole && at < len(text) && inWord(text[at]) {
				continue
			}
			for at < len(text) && inWord(text[at]) {
				at++
			}
			found = append(found, span{start, at})
		}
	}
}

// isWord reports whether a text could start an ordinary word, such as "anthropi" or "Authoriz".
func isWord(text string) bool {
	return inWord(text[0]) && !strings.ContainsFunc(text[1:], func(r rune) bool { return r < 'a' || r > 'z' })
}

func inWord(b byte) bool {
	return 'a' <= b && b <= 'z' || 'A' <= b && b <= 'Z' || '0' <= b && b <= '9' || b == '_' || b == '-'
}

// pieces finds each piece of form that has at least length bytes. Such a piece contains one of form's
// blocks of half that length, so it searches for those and extends them.
func pieces(form []byte, length int) pattern {
	block := length / 2
	return func(text []byte) (found []span) {
		for offset := 0; offset+block <= len(form); offset += block {
			for at := 0; ; {
				i := bytes.Index(text[at:], form[offset:offset+block])
				if i < 0 {
					break
				}
				at += i
				before, after := 0, block
				for before < min(at, offset) && text[at-before-1] == form[offset-before-1] {
					before++
				}
				for at+after < len(text) && offset+after < len(form) && text[at+after] == form[offset+after] {
					after++
				}
				if before+after >= length {
					found = append(found, span{at - before, at + after})
				}
				at++
			}
		}
		return found
	}
}

// find returns the matches in text, and in what it becomes when it is unescaped up to depth times. No
// match starts or ends within an escape sequence.
func find(text []byte, patterns []pattern, depth int) (found []span) {
	for _, p := range patterns {
		found = append(found, p(text)...)
	}
	if len(patterns) == 0 || depth == 0 || !bytes.ContainsAny(text, escapeStarts) {
		return found
	}
	plain := unescape(text)
	if len(plain) == len(text) {
		return found
	}
	return locate(text, found, find(plain, patterns, depth-1))
}
