package connection

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/creto-systems/creto/internal/loopback"
	"github.com/creto-systems/creto/internal/outproxy"
)

const (
	requestTimeout = 10 * time.Second
	maxResponse    = 256 << 10
	maxRedirects   = 3
)

// Check reports a mistake in a server's entry.
func (s Server) Check() error {
	if checkURL(s.URL, true) != nil { // its error would quote a secret in the query
		return errors.New("auth: oauth needs an https url, except on loopback")
	}
	if s.Issuer != "" {
		if err := checkURL(s.Issuer, true); err != nil {
			return fmt.Errorf("oauth.issuer: %w", err)
		}
	}
	// Without an issuer, the MCP server could have the secret sent anywhere.
	if s.SecretFile != "" && (s.ID == "" || s.Issuer == "") {
		return errors.New("oauth.client_secret_file needs oauth.client_id and oauth.issuer; set the issuer at which the client is registered")
	}
	return checkParameters(s.Parameters)
}

// local reports whether the operator has named a loopback address. Only then can metadata name one.
func (s Server) local() bool { return isLoopbackURL(s.URL) || isLoopbackURL(s.Issuer) }

func isLoopbackURL(address string) bool {
	u, err := url.Parse(address)
	return err == nil && loopback.IsHost(u.Hostname())
}

func checkURL(address string, allowLoopback bool) error {
	u, err := url.Parse(address)
	switch loopback := isLoopbackURL(address); {
	case err != nil || u.Host == "" || u.Scheme != "https" && (u.Scheme != "http" || !loopback):
		return fmt.Errorf("%.200q is not an https URL", address)
	case loopback && !allowLoopback:
		return fmt.Errorf("%.200q is a loopback address, which a remote server must not name", address)
	}
	return nil
}

// httpClient returns the client for a server and its authorization server. It follows the redirects
// of GET requests only, which carry no secret.
func (s Server) httpClient() *http.Client {
	return &http.Client{
		Timeout: requestTimeout, Transport: checkedTransport{allowLoopback: s.local()},
		CheckRedirect: func(_ *http.Request, via []*http.Request) error {
			if via[0].Method != http.MethodGet || len(via) > maxRedirects {
				return http.ErrUseLastResponse
			}
			return nil
		},
	}
}

// checkedTransport applies checkURL and limits responses. Unlike the SDK's own transport, it reaches
// private networks, where a company's authorization server usually is.
type checkedTransport struct{ allowLoopback bool }

func (t checkedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := checkURL(r.URL.String(), t.allowLoopback); err != nil {
		return nil, err
	}
	resp, err := outproxy.Default().RoundTrip(r)
	if err == nil {
		resp.Body = struct {
			io.Reader
			io.Closer
		}{io.LimitReader(resp.Body, maxResponse), resp.Body}
	}
	return resp, err
}
