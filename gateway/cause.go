package gateway

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/outproxy"
)

const maxErrorName = 64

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
	Message, Type, Status string
	Code, Param           any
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

var (
	// errorName matches a type or code such as rate_limit_error, AccessDeniedException or 429.
	errorName = regexp.MustCompile(`^([a-z]+([_.][a-z]+)*|[A-Z]+(_[A-Z]+)*|([A-Z][a-z]+)+|[0-9]{1,4})$`)
	// permissionName matches the actions of AWS and Google Cloud that a deployment can lack.
	permissionName = regexp.MustCompile(`\b((bedrock(-mantle)?|aws-marketplace):([A-Z][a-z]+){1,6}|(aiplatform|serviceusage)(\.[a-zA-Z]{1,24}){2})\b`)
)

// refusalAttrs describes a provider's error for the log. It has only names that the request does not
// contain. The message stays out, because it can quote the prompt in any spelling.
func refusalAttrs(header http.Header, request, body []byte) (attrs []any) {
	e := readError(body)
	awsType, _, _ := strings.Cut(header.Get("X-Amzn-Errortype"), ":")
	add := func(key string, value any) {
		if name := fmt.Sprint(value); value != nil && len(name) <= maxErrorName && errorName.MatchString(name) && !bytes.Contains(request, []byte(name)) {
			attrs = append(attrs, key, name)
		}
	}
	add("type", cmp.Or(awsType, e.Type, e.Status))
	add("code", e.Code)
	if name := permissionName.FindString(e.Message); name != "" && !bytes.Contains(request, []byte(name)) {
		attrs = append(attrs, "permission", name)
	}
	return attrs
}
