// Package outproxy is the transport of every outbound HTTP request; test/arch checks that. It removes the
// request's secrets from errors and failed responses. It also names the outbound proxy in errors, because
// a proxy's refusal would read "Forbidden", as if the server had said so.
package outproxy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
	"unicode"

	"github.com/creto-systems/creto/internal/redact"
)

// Error is a failure to connect through a proxy. The server has not received the request.
type Error struct {
	Route string // names the proxy and the fix, and has no credentials and no text from the network
	Err   error
}

// Error limits the cause and removes its control characters, because it can be the proxy's own text.
func (e *Error) Error() string {
	words := strings.FieldsFunc(e.Err.Error(), func(r rune) bool { return !unicode.IsPrint(r) })
	return fmt.Sprintf("no connection (%.500s) %s", strings.Join(words, " "), e.Route)
}

func (e *Error) Unwrap() error { return e.Err }

func route(proxy *url.URL, scheme string) string {
	variable := strings.ToUpper(scheme) + "_PROXY"
	if strings.Contains(proxy.Path+proxy.RawQuery+proxy.Fragment, "@") { // Host can be part of the password
		return "through the proxy in " + variable + ", whose URL is malformed; percent-encode its password, or add the host to NO_PROXY"
	}
	return fmt.Sprintf("through the proxy %s (%s); check the proxy and the server, or add the host to NO_PROXY", proxy.Host, variable)
}

// Transport is an [http.Transport] whose errors name the proxy and quote no secret.
type Transport struct{ *http.Transport }

// New returns the transport that sends requests with t.
func New(t *http.Transport) Transport { return Transport{t} }

// NewDefault returns a transport with the settings of [http.DefaultTransport] and its own connections.
func NewDefault() Transport { return Transport{http.DefaultTransport.(*http.Transport).Clone()} }

// Clone returns a transport with the same settings and its own connections.
func (t Transport) Clone() Transport { return Transport{t.Transport.Clone()} }

// Default returns [http.DefaultTransport] as a [Transport], unless the program has replaced it.
func Default() http.RoundTripper {
	if t, ok := http.DefaultTransport.(*http.Transport); ok {
		return Transport{t}
	}
	return http.DefaultTransport
}

// DefaultClient returns the replacement of [http.DefaultClient].
func DefaultClient() *http.Client { return &http.Client{Transport: Default()} }

// RoundTrip implements [http.RoundTripper]. It returns an [*Error] if it cannot connect through its
// proxy. It does not touch a successful response.
func (t Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	proxy := proxyFor(t.Transport, req)
	resp, err := send(t.Transport, proxy, req)
	if err != nil {
		return nil, withoutSecrets(err, append(redact.Sent(req), secretsOf(proxy)...))
	}
	redact.Response(req, resp, secretsOf(proxy)...)
	return resp, nil
}

func withoutSecrets(err error, secrets redact.Secrets) error {
	if e, ok := errors.AsType[*Error](err); ok {
		return &Error{e.Route, withoutSecrets(e.Err, secrets)}
	}
	return secrets.Error(redact.Malformed(err))
}

func secretsOf(proxy *url.URL) redact.Secrets {
	if proxy == nil {
		return nil
	}
	return redact.InUser(proxy.User)
}

// proxyFor returns nil for a direct request.
func proxyFor(t *http.Transport, req *http.Request) *url.URL {
	if t.Proxy == nil {
		return nil
	}
	proxy, _ := t.Proxy(req) // t reports the error
	return proxy
}

func send(t *http.Transport, proxy *url.URL, req *http.Request) (*http.Response, error) {
	if proxy == nil {
		return t.RoundTrip(req)
	}
	ctx, explain := Watch(req.Context(), proxy, req.URL.Scheme)
	resp, err := t.RoundTrip(req.WithContext(ctx))
	if err != nil {
		return nil, explain(err)
	}
	// Plain HTTP has no tunnel, so the proxy's refusal arrives as a response.
	if req.URL.Scheme == "http" && resp.StatusCode == http.StatusProxyAuthRequired {
		resp.Body.Close()
		return nil, &Error{route(proxy, "http"), errors.New(http.StatusText(resp.StatusCode))}
	}
	return resp, nil
}

// Watch returns the context for one request, and a function that makes the request's error an
// [*Error] if it got no connection. proxy is nil for a direct request.
func Watch(ctx context.Context, proxy *url.URL, scheme string) (context.Context, func(error) error) {
	var connecting atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { connecting.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { connecting.Store(false) },
	})
	return ctx, func(err error) error {
		if err == nil || proxy == nil || !connecting.Load() || errors.Is(err, context.Canceled) {
			return err
		}
		return &Error{route(proxy, scheme), secretsOf(proxy).Error(err)}
	}
}
