package workloadapi

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/nhi"
)

const maxDocument = 1 << 20 // bytes of a discovery document, a JWK Set or a file

// Issuer is a JWT issuer that a tenant trusts. Its files are read again for each fetch of its keys.
type Issuer struct {
	Tenant nhi.ID
	Issuer string // the exact iss claim
	// JWKSURL or JWKSFile has the keys. Without either, OpenID Connect discovery finds them.
	JWKSURL, JWKSFile string
	CAFile            string // replaces the system's CAs
	BearerTokenFile   string // sent only to the host of JWKSURL, or else of Issuer
}

// fetchKeys returns the issuer's JWK Set.
func (i Issuer) fetchKeys(ctx context.Context) ([]byte, error) {
	if i.JWKSFile != "" {
		return textfile.Read(i.JWKSFile, maxDocument)
	}
	client, err := i.client()
	if err != nil {
		return nil, err
	}
	if i.JWKSURL != "" {
		return get(ctx, client, i.JWKSURL, i.BearerTokenFile)
	}

	text, err := get(ctx, client, strings.TrimSuffix(i.Issuer, "/")+"/.well-known/openid-configuration", i.BearerTokenFile)
	if err != nil {
		return nil, err
	}
	var discovery struct {
		Issuer  string `json:"issuer"`
		JWKSURI string `json:"jwks_uri"`
	}
	if json.Unmarshal(text, &discovery) != nil || discovery.Issuer != i.Issuer {
		return nil, fmt.Errorf("the discovery document is for issuer %.200q; correct issuer, or set jwks_url", discovery.Issuer)
	}
	issuer, err := url.Parse(i.Issuer)
	if err != nil {
		return nil, err
	}
	keys, err := url.Parse(discovery.JWKSURI)
	sameOrigin := err == nil && keys.Scheme == issuer.Scheme && keys.Host == issuer.Host
	switch {
	case sameOrigin:
		return get(ctx, client, discovery.JWKSURI, i.BearerTokenFile)
	case err != nil || keys.Scheme != "https":
		return nil, fmt.Errorf("the discovered jwks_uri %.200q is not an https URL; set jwks_url", discovery.JWKSURI)
	case i.BearerTokenFile != "":
		return nil, fmt.Errorf("the discovered jwks_uri %.200q is on another host, which does not get the bearer token; set jwks_url", discovery.JWKSURI)
	}
	return get(ctx, client, discovery.JWKSURI, "")
}

func (i Issuer) client() (*http.Client, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if i.CAFile != "" {
		ca, err := textfile.Read(i.CAFile, maxDocument)
		if err != nil {
			return nil, fmt.Errorf("ca_file: %w", err)
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(ca) {
			return nil, fmt.Errorf("ca_file %s contains no PEM certificate", i.CAFile)
		}
	}
	return &http.Client{
		Transport:     outproxy.New(&http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, DisableKeepAlives: true}),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}, nil
}

func get(ctx context.Context, client *http.Client, address, bearerFile string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	if bearerFile != "" {
		bearer, err := textfile.Read(bearerFile, maxDocument)
		if err != nil {
			return nil, fmt.Errorf("bearer_token_file: %w", err)
		}
		req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(bearer)))
	}
	resp, err := client.Do(req) //nolint:gosec // the URL comes from the node's configuration or its issuer
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
		return textfile.ReadAll(address, resp.Body, maxDocument)
	case http.StatusUnauthorized, http.StatusForbidden:
		return nil, fmt.Errorf("%s answered HTTP %d; set bearer_token_file to a token that may read it", address, resp.StatusCode)
	}
	return nil, fmt.Errorf("%s answered HTTP %d", address, resp.StatusCode)
}
