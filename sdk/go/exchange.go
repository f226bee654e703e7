package creto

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

	"github.com/creto-systems/creto/internal/grpcweb"
	"github.com/creto-systems/creto/internal/loopback"
	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/nhi"
)

const (
	maxIdentityToken = 64 << 10 // bytes
	maxExchangeReply = 1 << 20  // bytes
	exchangeRounds   = 3        // attempts for each URL
	exchangeTimeout  = 20 * time.Second

	githubAttempts = 10 // as in GitHub's own client
	githubTimeout  = time.Minute
)

// errExchangeFailed means that no node has answered an exchange.
var errExchangeFailed = errors.New("token exchange failed")

// ErrNoWorkloadIdentity means that the environment does not configure token exchange.
var ErrNoWorkloadIdentity = errors.New("no workload identity; set CRETO_IDENTITY_TOKEN_FILE, or CRETO_IDENTITY_AUDIENCE on GitHub Actions")

// ExchangeConfig configures the exchange of a workload's JWT for an agent's token (RFC 8693).
type ExchangeConfig struct {
	// URLs are the nodes' HTTP API URLs, tried in order. Plain HTTP is allowed on loopback only.
	URLs   []string
	Tenant nhi.ID
	// IdentityToken returns the workload's JWT. It is called for each exchange.
	IdentityToken func(context.Context) (string, error)
	// CA is a PEM file with certificates to trust in addition to the system's. It is optional.
	CA string
	// HTTPClient replaces the default client, and then CA is not used.
	HTTPClient *http.Client
}

// ExchangedToken is a short-lived token of the agent that a workload is bound to.
type ExchangedToken struct {
	Token   string
	Expires time.Time // on the local clock
	Creto   TokenDetails
}

// TokenDetails says whom an exchanged token acts for and how to reach the cluster.
type TokenDetails struct {
	Tenant       string   `json:"tenant"`
	Person       string   `json:"person"`
	PersonName   string   `json:"person_name"`
	Agent        string   `json:"agent"`
	AgentName    string   `json:"agent_name"`
	Account      string   `json:"account"`
	Link         string   `json:"link"`
	InferenceURL string   `json:"inference_url"`
	URL          string   `json:"url,omitempty"` // if set, use it for [Options.Addrs] instead of Addrs and CA
	Addrs        []string `json:"addrs"`         // for [Options.Addrs]
	CA           string   `json:"ca"`            // for [Options.CAPEM]
	Trust        string   `json:"trust"`         // the text of the trust file

	// OwnLogin is set for a person whose team's coding agents do not use the gateway by default.
	OwnLogin bool `json:"own_login,omitempty"`
}

// ExchangeError is a refusal of a token exchange. Repeating the request does not help. Any other
// error from a node is temporary.
type ExchangeError struct {
	Code        string `json:"error"` // from RFC 6749, such as invalid_request
	Description string `json:"error_description"`
}

func (e *ExchangeError) Error() string {
	return "token exchange refused: " + cmp.Or(e.Description, e.Code)
}

// ExchangeConfigFromEnv reads CRETO_API_URL, CRETO_TENANT, CRETO_CA and either
// CRETO_IDENTITY_TOKEN_FILE or, on GitHub Actions, CRETO_IDENTITY_AUDIENCE. If neither is set, it
// returns [ErrNoWorkloadIdentity]. Pass os.Getenv.
func ExchangeConfigFromEnv(getenv func(string) string) (ExchangeConfig, error) {
	c := ExchangeConfig{CA: getenv("CRETO_CA")}
	switch file, audience := getenv("CRETO_IDENTITY_TOKEN_FILE"), getenv("CRETO_IDENTITY_AUDIENCE"); {
	case file != "":
		c.IdentityToken = func(context.Context) (string, error) { return readTokenFile(file, maxIdentityToken) }
	case audience != "":
		endpoint, bearer := getenv("ACTIONS_ID_TOKEN_REQUEST_URL"), getenv("ACTIONS_ID_TOKEN_REQUEST_TOKEN")
		if endpoint == "" || bearer == "" {
			return c, errors.New("CRETO_IDENTITY_AUDIENCE is set, but GitHub Actions offers no ID token; give the job the permission id-token: write")
		}
		c.IdentityToken = func(ctx context.Context) (string, error) { return githubToken(ctx, endpoint, bearer, audience) }
	default:
		return c, ErrNoWorkloadIdentity
	}
	for u := range strings.SplitSeq(getenv("CRETO_API_URL"), ",") {
		if u = strings.TrimSpace(u); u != "" {
			c.URLs = append(c.URLs, u)
		}
	}
	if len(c.URLs) == 0 {
		return c, errors.New("token exchange needs a node's HTTP API URL; set CRETO_API_URL")
	}
	var err error
	if c.Tenant, err = nhi.ParseID(getenv("CRETO_TENANT")); err != nil {
		return c, errors.New("token exchange needs the tenant; set CRETO_TENANT to its 26-character ID")
	}
	return c, nil
}

// ExchangeToken exchanges the workload's JWT for a token that lasts at most an hour. It tries each
// URL a few times. A refusal is an [*ExchangeError]. [ExchangeCredentials] also refreshes the token.
func ExchangeToken(ctx context.Context, c ExchangeConfig) (*ExchangedToken, error) {
	if len(c.URLs) == 0 || c.Tenant.IsZero() || c.IdentityToken == nil {
		return nil, errors.New("token exchange needs URLs, Tenant and IdentityToken")
	}
	endpoints := make([]string, len(c.URLs))
	for i, text := range c.URLs {
		u, ok := secureURL(text)
		if !ok || u.RawQuery != "" {
			// The URL is left out because it may contain a password.
			return nil, fmt.Errorf("token exchange: node URL %d must have the form https://HOST:PORT, or http on loopback", i+1)
		}
		u.Path = strings.TrimSuffix(strings.TrimRight(u.Path, "/"), "/v1") + "/oauth/tenants/" + c.Tenant.String() + "/token"
		endpoints[i] = u.String()
	}
	client := c.HTTPClient
	if client == nil {
		var err error
		if client, err = exchangeClient(c.CA); err != nil {
			return nil, fmt.Errorf("token exchange: %w", err)
		}
	}
	jwt, err := c.IdentityToken(ctx)
	if err != nil {
		return nil, fmt.Errorf("get the workload's identity token: %w", err)
	}
	for round := 1; ; round++ {
		var failures []error
		for _, endpoint := range endpoints {
			token, err := postExchange(ctx, client, endpoint, jwt)
			if _, refused := errors.AsType[*ExchangeError](err); err == nil || refused {
				return token, err
			}
			failures = append(failures, err)
		}
		if round == exchangeRounds || wait(ctx, backoff(round+2)) != nil {
			return nil, fmt.Errorf("%w: %w", errExchangeFailed, errors.Join(failures...))
		}
	}
}

func postExchange(ctx context.Context, client *http.Client, endpoint, jwt string) (*ExchangedToken, error) {
	form := url.Values{
		"grant_type":         {"urn:ietf:params:oauth:grant-type:token-exchange"},
		"subject_token_type": {"urn:ietf:params:oauth:token-type:jwt"},
		"subject_token":      {jwt},
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, strings.NewReader(form.Encode()))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	var reply struct {
		ExchangeError
		AccessToken string       `json:"access_token"`
		ExpiresIn   int32        `json:"expires_in"`
		Creto       TokenDetails `json:"creto"`
	}
	sent := time.Now()
	code, err := fetchJSON(client, req, &reply)
	switch {
	case err != nil:
		return nil, err
	case code == http.StatusOK && isTokenText(reply.AccessToken) && reply.ExpiresIn > 0:
		return &ExchangedToken{Token: reply.AccessToken, Expires: sent.Add(time.Duration(reply.ExpiresIn) * time.Second), Creto: reply.Creto}, nil
	case reply.Code == "":
		return nil, fmt.Errorf("%s answered HTTP %d without a token; check that this is a node's API URL", endpoint, code)
	case code == http.StatusTooManyRequests || code >= http.StatusInternalServerError:
		return nil, fmt.Errorf("%s: %s", endpoint, cmp.Or(reply.Description, reply.Code))
	}
	return nil, &reply.ExchangeError
}

// githubToken requests the job's ID token from the GitHub Actions runner.
func githubToken(ctx context.Context, endpoint, bearer, audience string) (string, error) {
	u, ok := secureURL(endpoint)
	if !ok {
		return "", errors.New("ACTIONS_ID_TOKEN_REQUEST_URL is not an https URL")
	}
	query := u.Query()
	query.Set("audience", audience)
	u.RawQuery = query.Encode()
	ctx, cancel := context.WithTimeout(ctx, githubTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return "", err
	}
	req.Header.Set("Authorization", "Bearer "+bearer)
	client, err := exchangeClient("")
	if err != nil {
		return "", err
	}
	for attempt := 1; ; attempt++ {
		var reply struct {
			Value string `json:"value"`
		}
		code, err := fetchJSON(client, req, &reply)
		temporary := err != nil || code == http.StatusRequestTimeout || code == http.StatusTooManyRequests || code >= http.StatusInternalServerError
		if err == nil && (code != http.StatusOK || reply.Value == "") {
			err = fmt.Errorf("GitHub Actions answered HTTP %d without an ID token", code)
		}
		if !temporary || attempt == githubAttempts || wait(ctx, backoff(attempt)) != nil {
			return reply.Value, err
		}
	}
}

// fetchJSON returns the status code. A body that is not JSON leaves reply empty.
func fetchJSON(client *http.Client, req *http.Request, reply any) (int, error) {
	resp, err := client.Do(req) //nolint:gosec // the caller configures the URL
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxExchangeReply))
	if err != nil {
		return 0, fmt.Errorf("read the response of %s: %w", req.URL.Host, err)
	}
	_ = json.Unmarshal(body, reply)
	return resp.StatusCode, nil
}

// clientTLS trusts the system's roots, and the certificates in pem and in the named files.
func clientTLS(pem []byte, files ...string) (*tls.Config, error) {
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	if len(pem) > 0 && !roots.AppendCertsFromPEM(pem) {
		return nil, errors.New("CAPEM contains no PEM certificate")
	}
	for _, file := range files {
		if file == "" {
			continue
		}
		ca, err := textfile.Read(file, 16<<20)
		if err != nil {
			return nil, fmt.Errorf("read the CA file: %w", err)
		}
		if !roots.AppendCertsFromPEM(ca) {
			return nil, fmt.Errorf("CA file %s contains no PEM certificate", file)
		}
	}
	return &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, nil
}

// exchangeClient follows no redirects, which would send the JWT to another server.
func exchangeClient(caFile string) (*http.Client, error) {
	config, err := clientTLS(nil, caFile)
	if err != nil {
		return nil, err
	}
	return &http.Client{
		Transport:     outproxy.New(&http.Transport{Proxy: http.ProxyFromEnvironment, DialContext: grpcweb.NewDialer(), TLSClientConfig: config, DisableKeepAlives: true}),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Timeout:       exchangeTimeout,
	}, nil
}

// secureURL parses a URL that can safely receive a credential.
func secureURL(text string) (*url.URL, bool) {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.User != nil {
		return nil, false
	}
	return u, u.Scheme == "https" || u.Scheme == "http" && loopback.IsHost(u.Hostname())
}
