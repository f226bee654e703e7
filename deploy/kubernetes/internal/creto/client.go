// Package creto calls the sandbox routes of Creto's HTTP API. Each call takes a token. Calls are not
// retried.
package creto

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/internal/boundedfile"
)

const (
	maxResponse        = 4 << 20
	maxTrustBundleSize = 16 << 20
)

// Client is safe for concurrent use.
type Client struct {
	http    *http.Client
	urls    []string
	current atomic.Uint64 // counts failovers
}

// New returns a client of one tenant on the servers in urls, which are separated by commas. If
// caFile is empty, it trusts the system's roots.
func New(urls, tenant, caFile string) (*Client, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxIdleConnsPerHost = 64
	if caFile != "" {
		pem, err := boundedfile.Read(caFile, maxTrustBundleSize)
		if err != nil {
			return nil, fmt.Errorf("read trust bundle: %w", err)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s contains no PEM certificate", caFile)
		}
	}
	c := &Client{http: &http.Client{
		Transport: transport, Timeout: time.Minute,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	for text := range strings.SplitSeq(urls, ",") {
		u, err := url.Parse(strings.TrimSpace(text))
		if err != nil || u.Host == "" || u.Scheme != "https" && (u.Scheme != "http" || !isLoopback(u.Hostname())) {
			return nil, fmt.Errorf("invalid API URL %q: use https://HOST:PORT, or http on loopback", text)
		}
		c.urls = append(c.urls, strings.TrimSuffix(u.String(), "/")+"/v1/tenants/"+url.PathEscape(tenant)+"/")
	}
	return c, nil
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

// Error is an error response.
type Error struct {
	Status int    `json:"-"`
	Kind   string `json:"kind"` // such as no_capacity
	Detail string `json:"detail"`
}

func (e *Error) Error() string { return "Creto: " + cmp.Or(e.Detail, http.StatusText(e.Status)) }

// Kind returns the kind of an error response, or "" for any other error.
func Kind(err error) string {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Kind
	}
	return ""
}

// Refused reports whether a request certainly had no effect, and would have the same result if it
// were repeated with its idempotency key.
func Refused(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Kind != "" && (e.Kind == "no_capacity" || e.Kind == "no_template" ||
		e.Status == http.StatusBadRequest || e.Status == http.StatusForbidden || e.Status == http.StatusConflict)
}

func (c *Client) call(ctx context.Context, token, method, path string, in, out any) error {
	var body []byte
	if in != nil {
		var err error
		if body, err = json.Marshal(in); err != nil {
			return err
		}
	}
	current := c.current.Load()
	req, err := http.NewRequestWithContext(ctx, method, c.urls[current%uint64(len(c.urls))]+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.http.Do(req)
	if err != nil || resp.StatusCode >= http.StatusInternalServerError {
		c.current.CompareAndSwap(current, current+1)
	}
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	decoder := json.NewDecoder(io.LimitReader(resp.Body, maxResponse))
	if resp.StatusCode != http.StatusOK {
		e := &Error{Status: resp.StatusCode}
		_ = decoder.Decode(e) // a proxy's error page has only a status
		return e
	}
	if err := decoder.Decode(out); err != nil {
		return fmt.Errorf("read Creto's response to %s %s: %w", method, path, err)
	}
	return nil
}
