package upstream

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// A node serves an entry only if it computes the address that the ledger has. The rules in this file
// must therefore never change, unlike those of package redact.

const (
	minCode        = 8  // a value of this length can be a key
	minWord        = 16 // so can a path segment of this length that has no digit or capital
	maxShown       = 512
	hashIterations = 20_000 // slows down guesses of a short key
)

var secretNames = []string{"key", "token", "secret", "password", "passwd", "sig", "auth", "credential"}

// Address returns a URL without secrets. It omits the value of a parameter that is named like a
// secret, so a new key leaves the address as it is. Any other part that can be a key can also choose
// the destination, so a hash replaces it.
func Address(rawURL string) string {
	u, err := url.Parse(rawURL)
	if err != nil || u.Host == "" {
		return hide("", rawURL)
	}
	segments := strings.Split(u.EscapedPath(), "/")
	for i, s := range segments {
		if len(s) >= minWord || len(s) >= minCode && strings.ContainsAny(s, "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ") {
			segments[i] = hide(u.Host, s)
		}
	}
	rest := strings.Join(segments, "/")
	if u.RawQuery != "" {
		parameters := strings.Split(u.RawQuery, "&")
		for i, p := range parameters {
			parameters[i] = describeParameter(u.Host, p)
		}
		rest += "?" + strings.Join(parameters, "&")
	}
	if len(rest) > maxShown {
		rest = "/" + hide(u.Host, rest)
	}
	return (&url.URL{Scheme: u.Scheme, Host: u.Host}).String() + rest
}

// Endpoint removes an address's query and final slash, and the ID that tooldef can append.
func Endpoint(address string) string {
	return strings.TrimSuffix(address[:strings.IndexAny(address+" ", "? ")], "/")
}

func describeParameter(host, parameter string) string {
	name, value, _ := strings.Cut(parameter, "=")
	switch {
	case !isWord(parameter, maxShown) || value == "" && len(name) >= minCode || len(name) > 2*minWord:
		return hide(host, parameter)
	case slices.ContainsFunc(secretNames, func(word string) bool { return strings.Contains(strings.ToLower(name), word) }):
		return name + "=[secret]"
	case len(value) >= minCode:
		return name + "=" + hide(host, value)
	}
	return parameter
}

func hide(host, part string) string {
	sum, _ := pbkdf2.Key(sha256.New, part, []byte("creto/upstream/v1 "+host), hashIterations, 16) // the parameters are valid
	return fmt.Sprintf("[hash:%x]", sum[:8])
}
