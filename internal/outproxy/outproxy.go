// Package outproxy names the outbound proxy in the errors of connections that go through one.
// Without it, a proxy's refusal reads "Forbidden", as if the server had said so.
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

// Transport is an [http.Transport] that sends requests with [RoundTrip].
type Transport struct{ *http.Transport }

// RoundTrip implements [http.RoundTripper].
func (t Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	return RoundTrip(t.Transport, req)
}

// Default returns [http.DefaultTransport] as a [Transport], unless the program has replaced it.
func Default() http.RoundTripper {
	if t, ok := http.DefaultTransport.(*http.Transport); ok {
		return Transport{t}
	}
	return http.DefaultTransport
}

// RoundTrip sends a request with t. It returns an [*Error] if t cannot connect through its proxy.
func RoundTrip(t *http.Transport, req *http.Request) (*http.Response, error) {
	var proxy *url.URL
	if t.Proxy != nil {
		proxy, _ = t.Proxy(req) // t reports the error
	}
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
		return &Error{route(proxy, scheme), err}
	}
}
