// Package redact removes secrets and the text of a request from another server's error, which can quote
// both, before the error is passed on or logged.
package redact

import (
	"net/url"
	"strings"
)

// Mark replaces what is removed.
const Mark = "[redacted]"

// pieceLength is the shortest piece of a longer secret that is recognized.
const pieceLength = 12

// Secrets are the values to remove. Empty ones are ignored.
type Secrets []string

// InURL returns the parts of a URL that can hold a key: its password, path and query.
func InURL(address string) Secrets {
	u, err := url.Parse(address)
	if err != nil {
		return Secrets{address}
	}
	password, _ := u.User.Password()
	secrets := Secrets{password}
	// A shorter path, such as /mcp, has no room for a key and occurs in ordinary text.
	for _, part := range []string{u.RequestURI(), u.Path} {
		if len(part) >= pieceLength {
			secrets = append(secrets, part)
		}
	}
	for _, values := range u.Query() {
		for _, value := range values {
			if len(value) >= pieceLength/2 {
				secrets = append(secrets, value)
			}
		}
	}
	return secrets
}

// Text removes each secret from a text. It also removes a secret's longer pieces, which is how one
// appears after it was cut short or escaped. JSON stays valid if the secrets are in its strings.
func (s Secrets) Text(text string) string { return string(s.Bytes([]byte(text))) }

// Bytes is like Text. It does not modify its argument.
func (s Secrets) Bytes(text []byte) []byte {
	hidden := make([]bool, len(text))
	for _, secret := range s {
		for _, form := range []string{secret, url.QueryEscape(secret), strings.ReplaceAll(secret, "/", `\/`)} {
			markPieces(hidden, text, form)
		}
	}
	out := make([]byte, 0, len(text))
	isEscaped := false // the previous byte that was kept starts an escape sequence
	for i, b := range text {
		escapesKept := b == '\\' && i+1 < len(text) && !hidden[i+1]
		switch {
		case !hidden[i] || isEscaped || escapesKept:
			out, isEscaped, hidden[i] = append(out, b), b == '\\' && !isEscaped, false
		case i == 0 || !hidden[i-1]:
			out = append(out, Mark...)
		}
	}
	return out
}

// markPieces sets hidden for every byte of text that belongs to a piece of secret.
func markPieces(hidden []bool, text []byte, secret string) {
	n := min(len(secret), pieceLength)
	if n == 0 {
		return
	}
	pieces := make(map[string]bool)
	for i := 0; i+n <= len(secret); i++ {
		pieces[secret[i:i+n]] = true
	}
	for i := 0; i+n <= len(text); i++ {
		if pieces[string(text[i:i+n])] {
			for k := range n {
				hidden[i+k] = true
			}
		}
	}
}
