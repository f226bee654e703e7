// Package target defines the normal forms of the host names and URL paths that egress policies see.
// The gateway sends exactly the form that was decided.
package target

import (
	"errors"
	"fmt"
	"net/url"
	"path"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/percent"
)

// MaxPath is the length limit of a path in bytes.
const MaxPath = 4096

var (
	hostSyntax = regexp.MustCompile(`^([A-Za-z0-9_-]{1,63}\.)*[A-Za-z0-9_-]{1,63}$`)
	// URL parsers and resolvers read a name that ends in a number as an IPv4 address.
	numericHost = regexp.MustCompile(`(^|\.)([0-9]+|0[xX][0-9A-Fa-f]*)$`)
	// Some servers treat a backslash as a slash, or drop what follows a semicolon.
	dotSegment = regexp.MustCompile(`[/\\]\.\.?([/\\;]|$)`)
)

// Host returns a DNS name in lower case without its trailing dot. It refuses IP addresses in any
// notation, and international names that are not in their ASCII (xn--) form.
func Host(name string) (string, error) {
	host := strings.TrimSuffix(name, ".")
	if len(host) > 253 || !hostSyntax.MatchString(host) || numericHost.MatchString(host) {
		return "", fmt.Errorf("%+.64q is not a DNS name such as api.example.com", name)
	}
	return strings.ToLower(host), nil
}

// Path returns the normal form of a percent-encoded path (RFC 3986, section 6.2.2), with repeated
// slashes merged. It refuses a path in which a server could still find a dot segment.
func Path(escaped string) (string, error) {
	if _, err := url.PathUnescape(escaped); err != nil || !strings.HasPrefix(escaped, "/") {
		return "", errors.New("the path must start with / and have valid percent-encoding")
	}
	var b strings.Builder
	for i := 0; i < len(escaped); i++ {
		c, literal := escaped[i], "-._~!$&'()*+,;=:@[]/"
		if c == '%' {
			c, literal = percent.Decode(escaped[i : i+3])[0], "-._~"
			i += 2
		}
		if 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.IndexByte(literal, c) >= 0 {
			b.WriteByte(c)
		} else {
			fmt.Fprintf(&b, "%%%02X", c)
		}
	}
	normal := path.Clean(b.String())
	if _, last := path.Split(b.String()); normal != "/" && (last == "" || last == "." || last == "..") {
		normal += "/"
	}
	if len(normal) > MaxPath {
		return "", fmt.Errorf("the path is longer than %d bytes", MaxPath)
	}
	if twice := percent.Decode(percent.Decode(normal)); dotSegment.MatchString(twice) || strings.Contains(twice, "\x00") {
		return "", errors.New("the path has an encoded dot segment or NUL")
	}
	return normal, nil
}
