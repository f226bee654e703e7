package redact

import (
	"context"
	"encoding/base64"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode"
)

const (
	// minKey is the shortest part of a URL or of a longer value that counts as a key without a name.
	minKey = 12
	// maxForm is how much of a form is searched for secrets.
	maxForm = 64 << 10
)

// secretNames are how the names of headers, parameters and variables with a secret end.
var secretNames = []string{
	"assertion", "auth", "authorization", "code", "credential", "credentials", "key", "pass", "passphrase",
	"passwd", "password", "pat", "secret", "sig", "signature", "token", "verifier",
}

// IsSecretName reports whether the name of a header, parameter or variable suggests a secret.
func IsSecretName(name string) bool {
	name = strings.ToLower(name)
	return name != "idempotency-key" && slices.ContainsFunc(secretNames, func(end string) bool { return strings.HasSuffix(name, end) })
}

type contextKey struct{}

// With returns a context whose requests have these secrets, besides those that [Sent] recognizes.
func With(ctx context.Context, secrets ...string) context.Context {
	outer, _ := ctx.Value(contextKey{}).([]string)
	return context.WithValue(ctx, contextKey{}, slices.Concat(outer, secrets))
}

// Sent returns the secrets of a request: the password in its URL, the headers and the fields of its query
// and form that have a secret's name, and what [With] has added to its context.
func Sent(req *http.Request) Secrets {
	named, _ := req.Context().Value(contextKey{}).([]string)
	secrets := slices.Concat(named, InUser(req.URL.User))
	for _, fields := range []map[string][]string{req.Header, req.URL.Query(), readForm(req)} {
		for name, values := range fields {
			if IsSecretName(name) {
				for _, value := range values {
					secrets = append(secrets, InCredential(value)...)
				}
			}
		}
	}
	return secrets
}

func readForm(req *http.Request) url.Values {
	if req.GetBody == nil || !strings.HasPrefix(req.Header.Get("Content-Type"), "application/x-www-form-urlencoded") {
		return nil
	}
	body, err := req.GetBody()
	if err != nil {
		return nil
	}
	defer body.Close()
	text, _ := io.ReadAll(io.LimitReader(body, maxForm)) // it is in memory
	form, _ := url.ParseQuery(string(text))              // the valid fields are enough
	return form
}

// InCredential returns the secrets in a value that can start with an authentication scheme.
func InCredential(value string) Secrets {
	switch scheme, rest, _ := strings.Cut(value, " "); strings.ToLower(scheme) {
	case "bearer", "token":
		return Secrets{rest}
	case "basic":
		pair, _ := base64.StdEncoding.DecodeString(rest)
		_, password, _ := strings.Cut(string(pair), ":")
		unescaped, _ := url.QueryUnescape(password) // OAuth clients escape it
		return Secrets{rest, password, unescaped}
	case "aws4-hmac-sha256":
		_, signature, _ := strings.Cut(rest, "Signature=")
		return Secrets{signature}
	}
	return Secrets{value}
}

// InUser returns the password of a URL's user, who can be nil, and its form in Basic authentication.
func InUser(user *url.Userinfo) Secrets {
	if user == nil {
		return nil
	}
	password, hasPassword := user.Password()
	basic := base64.StdEncoding.EncodeToString([]byte(user.Username() + ":" + password))
	if !hasPassword {
		return Secrets{user.Username(), basic} // a token in the user's place
	}
	return Secrets{password, basic}
}

// InURL returns the parts of a configured URL that can be a key: its password, the longer segments of
// its path, and the values of its query.
func InURL(address string) Secrets {
	u, err := url.Parse(address)
	if err != nil {
		return Secrets{address}
	}
	secrets := InUser(u.User)
	for segment := range strings.SplitSeq(u.Path, "/") {
		isCode := strings.ContainsFunc(segment, func(r rune) bool { return unicode.IsDigit(r) || unicode.IsUpper(r) })
		if len(segment) >= minKey || isCode && len(segment) >= startLength {
			secrets = append(secrets, segment)
		}
	}
	for name, values := range u.Query() {
		for _, value := range values {
			if value == "" && len(name) >= minKey {
				secrets = append(secrets, name)
			} else if len(value) >= minKey/2 || IsSecretName(name) {
				secrets = append(secrets, value)
			}
		}
	}
	return secrets
}

// InValue returns the secrets in a secret setting of an unknown format, such as a key, a database's URL,
// a connection string or a JSON document. A server quotes only the part that it has sent on.
func InValue(value string) (secrets Secrets) {
	if !strings.ContainsAny(value, "\"\n") && !strings.Contains(value, "://") {
		secrets = InCredential(value)
	}
	for field := range strings.FieldsFuncSeq(value, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`"',;`, r) }) {
		switch name, assigned, _ := strings.Cut(field, "="); {
		case strings.Contains(field, "://"):
			secrets = append(secrets, InURL(field)...)
		case IsSecretName(name) && assigned != "":
			secrets = append(secrets, assigned)
		case len(field) >= minKey && field != value:
			secrets = append(secrets, field)
		}
	}
	return secrets
}
