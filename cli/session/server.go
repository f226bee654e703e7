package session

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"
	"unicode"

	"golang.org/x/oauth2"

	"github.com/creto-systems/creto/internal/grpcweb"
	"github.com/creto-systems/creto/internal/loopback"
	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/internal/redact"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	clientID       = "creto-cli"
	maxResponse    = 1 << 20 // bytes
	maxMessage     = 500     // characters of a server's text that are shown
	requestTimeout = 30 * time.Second
	statusTimeout  = 2 * time.Second
	signInAgain    = "run `creto login`"
)

// NewTransport returns a transport that trusts the system's certificates and those in the file
// SSL_CERT_FILE, which Go by itself ignores on macOS and Windows.
func NewTransport(getenv func(string) string) (outproxy.Transport, error) {
	t := outproxy.NewDefault()
	t.DialContext = grpcweb.NewDialer()
	path := getenv("SSL_CERT_FILE")
	if path == "" {
		return t, nil
	}
	pem, err := textfile.Read(path, 16<<20)
	if err != nil {
		return outproxy.Transport{}, fmt.Errorf("SSL_CERT_FILE: %w", err)
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	if !roots.AppendCertsFromPEM(pem) {
		return outproxy.Transport{}, fmt.Errorf("SSL_CERT_FILE: %s has no PEM certificate", path)
	}
	t.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	return t, nil
}

// NewClient returns a client for a node's OAuth endpoints. It follows no redirect, which could
// send a credential to another server.
func NewClient(getenv func(string) string) (*http.Client, error) {
	t, err := NewTransport(getenv)
	if err != nil {
		return nil, err
	}
	t.DisableKeepAlives = true // requests are rare, and a POST on a stale connection is not retried
	return &http.Client{
		Transport: t, Timeout: requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}, nil
}

// ParseURL returns the base URL of a node's HTTP API. It also accepts a console's address, and a
// host without a scheme.
func ParseURL(text string) (string, error) {
	if text = strings.TrimSpace(text); !strings.Contains(text, "://") {
		text = "https://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.User != nil || u.Scheme != "https" && u.Scheme != "http" {
		// The URL is not shown because it may contain a password.
		return "", errors.New("the URL must look like https://HOST[:PORT], without credentials")
	}
	if u.Scheme == "http" && !loopback.IsHost(u.Hostname()) {
		return "", fmt.Errorf("http://%s would send your credentials unencrypted; use https", u.Host)
	}
	path, _, _ := strings.Cut(u.Path+"/", "/console/")
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: strings.TrimRight(path, "/")}).String(), nil
}

func origin(text string) string {
	u, err := url.Parse(text)
	if err != nil || u.User != nil {
		return ""
	}
	host := strings.TrimSuffix(u.Host, map[string]string{"http": ":80", "https": ":443"}[u.Scheme])
	return u.Scheme + "://" + strings.ToLower(host)
}

// A Server has the OAuth endpoints of one tenant.
type Server struct {
	URL           string `json:"url"`
	Tenant        string `json:"tenant"`
	Authorization string `json:"authorization_endpoint"`
	Device        string `json:"device_authorization_endpoint,omitempty"`
	Token         string `json:"token_endpoint"`
	Revocation    string `json:"revocation_endpoint"`

	// Role makes a sign-in ask for a role token with that role.
	Role string `json:"-"`
}

// Discover reads a tenant's endpoints from a URL that [ParseURL] returned. With a zero tenant, the
// node picks its only tenant that has a provider.
func Discover(ctx context.Context, client *http.Client, base string, tenant nhi.ID) (*Server, error) {
	endpoint := base + "/oauth/metadata"
	if !tenant.IsZero() {
		endpoint = base + "/oauth/tenants/" + tenant.String() + "/metadata"
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, endpoint, nil)
	if err != nil {
		return nil, err
	}
	body, err := send(client, req, "check the URL and --tenant")
	if err != nil {
		return nil, err
	}
	s, err := parseMetadata(base, body)
	if err == nil && !tenant.IsZero() && s.Tenant != tenant.String() {
		return nil, fmt.Errorf("%s answered for tenant %s instead of %s", base, s.Tenant, tenant)
	}
	return s, err
}

func parseMetadata(base string, body []byte) (*Server, error) {
	s := new(Server)
	err := json.Unmarshal(body, s)
	if _, idErr := nhi.ParseID(s.Tenant); err != nil || idErr != nil || s.Authorization == "" || s.Token == "" || s.Revocation == "" {
		return nil, &Refusal{base + " does not offer Creto's sign-in", "use the address of your Creto console"}
	}
	s.URL = base
	for _, endpoint := range []string{s.Authorization, s.Device, s.Token, s.Revocation} {
		if endpoint != "" && origin(endpoint) != origin(base) {
			return nil, &Refusal{
				fmt.Sprintf("%s has its sign-in at another origin, %s", base, printable(origin(endpoint))),
				"if you trust that address, pass it to `creto login`",
			}
		}
	}
	return s, nil
}

// send returns the body of a successful response. fix is the advice for a refusal.
func send(client *http.Client, req *http.Request, fix string) ([]byte, error) {
	resp, err := client.Do(req) //nolint:gosec // the user chooses the server
	if err != nil {
		return nil, explain(err, fix)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	if err != nil {
		return nil, fmt.Errorf("read the response of %s: %w", req.URL.Host, err)
	}
	if resp.StatusCode == http.StatusOK {
		return body, nil
	}
	var e creto.ExchangeError
	_ = json.Unmarshal(body, &e) // without a code, the status is reported
	return nil, explain(&oauth2.RetrieveError{Response: resp, ErrorCode: e.Code, ErrorDescription: e.Description}, fix)
}

// explain converts an OAuth error to a [Refusal] or a temporary error. A response without an OAuth
// error, such as a captive portal's, is temporary.
func explain(err error, fix string) error {
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return fmt.Errorf("%w; for a private CA, set SSL_CERT_FILE to its certificate", err)
	}
	e, ok := errors.AsType[*oauth2.RetrieveError](err)
	if !ok {
		return err
	}
	host, status := e.Response.Request.URL.Host, e.Response.StatusCode
	text := printable(cmp.Or(e.ErrorDescription, e.ErrorCode))
	switch {
	case status/100 == 3:
		return fmt.Errorf("%s redirects to %s, and creto follows no redirects; check the URL", host, printable(e.Response.Header.Get("Location")))
	case e.ErrorCode == "":
		return fmt.Errorf("%s answered HTTP %d; check that it is the address of your Creto console", host, status)
	case status >= 500, status == http.StatusTooManyRequests, e.ErrorCode == "temporarily_unavailable":
		return fmt.Errorf("%s is %w: %s", host, ErrUnavailable, text)
	}
	text = strings.TrimSuffix(text, ".")
	switch {
	case e.ErrorCode == "access_denied" && strings.Contains(text, "; ") && !strings.Contains(text, signInAgain):
		fix = "" // the server has other advice, and would refuse a new login too
	case strings.HasPrefix(fix, signInAgain): // the server may give the same advice
		text = strings.TrimSuffix(text, "; "+signInAgain+" again")
	}
	return &Refusal{host + " refused: " + text, fix}
}

// ErrUnavailable means that the cluster has answered, but cannot serve the request now.
var ErrUnavailable = errors.New("temporarily unavailable")

// printable returns a server's text as one short line without control characters.
func printable(text string) string {
	runes := []rune(strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, text))
	return string(runes[:min(len(runes), maxMessage)])
}

func (s *Server) config() *oauth2.Config {
	return &oauth2.Config{ClientID: clientID, Endpoint: oauth2.Endpoint{
		AuthURL: s.Authorization, DeviceAuthURL: s.Device, TokenURL: s.Token, AuthStyle: oauth2.AuthStyleInParams,
	}}
}

func withClient(ctx context.Context, client *http.Client) context.Context {
	return context.WithValue(ctx, oauth2.HTTPClient, client)
}

// grantOf checks a token response.
func (s *Server) grantOf(t *oauth2.Token) (*Grant, error) {
	tenant, err := nhi.ParseID(s.Tenant)
	if err != nil {
		return nil, err
	}
	var details struct {
		creto.TokenDetails
		Roles []string `json:"roles"`
	}
	text, err := json.Marshal(t.Extra("creto"))
	if err != nil || json.Unmarshal(text, &details) != nil {
		return nil, errors.New("the server returned malformed cluster settings")
	}
	details.PersonName, details.AgentName = printable(details.PersonName), printable(details.AgentName)
	g, err := newGrant(t.AccessToken, t.Expiry, details.TokenDetails, tenant)
	if err != nil {
		return nil, err
	}
	for _, role := range details.Roles {
		g.Roles = append(g.Roles, printable(role))
	}
	return g, nil
}

// refresh returns a new grant. The returned credential replaces the given one even on an error,
// because the provider may have rotated it before the node failed.
func (s *Server) refresh(ctx context.Context, client *http.Client, credential string) (_ *Grant, next string, _ error) {
	t, err := s.config().TokenSource(withClient(redact.KeepResponses(ctx), client), &oauth2.Token{RefreshToken: credential}).Token()
	if err != nil {
		var rotated struct {
			Credential string `json:"refresh_token"`
		}
		if e, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
			_ = json.Unmarshal(e.Body, &rotated) // most errors have no credential
			e.ErrorDescription = redact.Secrets{credential, rotated.Credential}.Text(e.ErrorDescription)
		}
		return nil, cmp.Or(rotated.Credential, credential), explain(err, signInAgain)
	}
	g, err := s.grantOf(t)
	return g, cmp.Or(t.RefreshToken, credential), err
}

// revoke ends a token of a type that RFC 7009 names.
func (s *Server) revoke(ctx context.Context, client *http.Client, token, typeHint string) error {
	form := url.Values{"client_id": {clientID}, "token": {token}, "token_type_hint": {typeHint}}
	_, err := post(ctx, client, s.Revocation, form, "end the session at your identity provider")
	return err
}

// needsRefresh asks whether a token has ended early. Without an answer, it has not.
func (s *Server) needsRefresh(ctx context.Context, client *http.Client, token string) bool {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	var status struct{ Refresh bool }
	body, err := post(ctx, client, strings.TrimSuffix(s.Token, "token")+"status", url.Values{"token": {token}}, "")
	return err == nil && json.Unmarshal(body, &status) == nil && status.Refresh
}

func post(ctx context.Context, client *http.Client, endpoint string, form url.Values, fix string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, strings.NewReader(form.Encode()))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return send(client, req, fix)
}
