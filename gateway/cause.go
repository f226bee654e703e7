package gateway

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/creto-systems/creto/gateway/cloudauth"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/internal/redact"
)

const maxLoggedReason = 1024

// networkCause says why a request got no response. Callers see it, so its only address is the proxy's.
func networkCause(err error) string {
	var timeout net.Error
	cause := "the connection failed"
	switch text := err.Error(); {
	case errors.As(err, new(*net.DNSError)):
		cause = "DNS lookup failed"
	case errors.Is(err, syscall.ECONNREFUSED), strings.Contains(text, "actively refused"): // Windows
		cause = "connection refused"
	case errors.Is(err, syscall.ENETUNREACH), errors.Is(err, syscall.EHOSTUNREACH):
		cause = "no route to the host"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		cause = "TLS certificate verification failed"
	case errors.As(err, &timeout) && timeout.Timeout():
		cause = "timeout"
	case strings.Contains(text, "tls: "):
		cause = "TLS handshake failed"
	case strings.Contains(text, http.StatusText(http.StatusProxyAuthRequired)):
		cause = "status 407 (missing or wrong password)"
	}
	if proxy, ok := errors.AsType[*outproxy.Error](err); ok {
		cause += " " + proxy.Route
	}
	return cause
}

// withoutURL removes the URL from an error, because its query can have a key.
func withoutURL(err error) error {
	if e, ok := errors.AsType[*url.Error](err); ok {
		return e.Err
	}
	return err
}

// loggedID returns the ID in a response's headers under which the provider logs the call, or "".
// Vertex AI logs the ID in the body instead.
func (d *deployment) loggedID(api wire.API, resp *http.Response) string {
	if d.SendCallID && d.Platform == PlatformVertex && api == wire.Messages && resp.StatusCode/100 == 2 {
		return ""
	}
	return d.requestID(resp.Header)
}

// requestID returns the provider's ID of a request, or "". Azure's support asks for its own header.
func (d *deployment) requestID(h http.Header) string {
	names := []string{"X-Request-Id", "Request-Id", "X-Amzn-Requestid", "Apim-Request-Id"}
	if d.onAzure() {
		names = slices.Insert(names, 0, "Apim-Request-Id")
	}
	for _, name := range names {
		if id := h.Get(name); namePattern.MatchString(id) {
			return id
		}
	}
	return ""
}

// providerError has the fields of the providers' error formats.
type providerError struct {
	Message, Type string
	Code, Param   any
}

// readError returns the error in a response body. A body in no known format has only a Message.
func readError(body []byte) providerError {
	var outer struct {
		providerError
		Error providerError
	}
	text := strings.Trim(string(body), "[] \t\r\n") // Google puts the error of a stream in an array
	_ = json.Unmarshal([]byte(text), &outer)        // a field of another type stays empty
	if outer.Error.Message != "" {
		return outer.Error
	}
	outer.Message = cmp.Or(outer.Message, text)
	return outer.providerError
}

var keyLikeWord = regexp.MustCompile(`[\w+/=*.~%-]{4,}`)

// secrets returns the credential, and the keys in the query of the deployment's URL.
func (d *deployment) secrets(cred cloudauth.Credential) redact.Secrets {
	secrets := slices.Clone(cred.Secrets())
	for name, values := range d.base.Query() {
		if !slices.Contains(queryParameters, name) {
			secrets = append(secrets, values...)
		}
	}
	return secrets
}

// withoutSecrets is for an event or a response with a successful status, which can still be an error.
// Any other is returned as it is, because a short key can be an ordinary word of an answer.
func withoutSecrets(secrets redact.Secrets, text []byte) []byte {
	count := func(s string) int { return bytes.Count(text, []byte(s)) }
	named := count(`"error"`)
	if named > 0 && named > count(`"error":null`)+count(`"error": null`) || count(`Exception"`) > 0 {
		return secrets.Bytes(text)
	}
	return text
}

// refusalReason returns, for the log, why a provider refused the gateway, without the request's text.
// Providers quote keys whole, in part or masked, so it drops each word that is masked or shares eight
// characters with a secret.
func refusalReason(secrets redact.Secrets, request, body []byte) string {
	text := readError(body).Message
	text = keyLikeWord.ReplaceAllStringFunc(text[:min(len(text), 2*maxLoggedReason)], func(word string) string {
		quotes := func(secret string) bool {
			n := min(len(secret), 8)
			for i := 0; n > 0 && i+n <= len(word); i++ {
				if strings.Contains(secret, word[i:i+n]) {
					return true
				}
			}
			return false
		}
		if strings.Contains(word, "**") || strings.Contains(strings.TrimRight(word, "."), "...") || slices.ContainsFunc(secrets, quotes) {
			return redact.Mark
		}
		return word
	})
	text = redact.Quotes(secrets.Text(text), request)
	return strings.ToValidUTF8(text[:min(len(text), maxLoggedReason)], "")
}
