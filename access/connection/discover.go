package connection

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/modelcontextprotocol/go-sdk/auth"
	"github.com/modelcontextprotocol/go-sdk/oauthex"
)

const (
	offlineAccess = "offline_access"

	// registrationLifetime is how long new connections share a dynamically registered client. The
	// authorization server does not tell Creto when it deletes one.
	registrationLifetime = time.Hour

	secretInHeader = "client_secret_basic"
	secretInForm   = "client_secret_post"
	noSecret       = "none"
)

// discovery says how to ask for access to a server.
type discovery struct {
	*oauthex.AuthServerMeta
	resource string // RFC 8707
	scopes   []string
}

func discover(ctx context.Context, server Server) (*discovery, error) {
	client := server.httpClient()
	challenge, err := probe(ctx, client, server.URL)
	if err != nil {
		return nil, err
	}
	address, _, _ := strings.Cut(server.URL, "?") // the query can hold a secret
	resource, err := describeResource(ctx, client, address, challenge["resource_metadata"])
	if err != nil && server.Issuer == "" {
		return nil, fmt.Errorf("the server does not name its authorization server (RFC 9728), so an operator must set oauth.issuer: %.300v", err)
	} else if err != nil {
		resource = &oauthex.ProtectedResourceMetadata{Resource: address, AuthorizationServers: []string{server.Issuer}}
	}
	issuer := cmp.Or(server.Issuer, resource.AuthorizationServers[0])
	meta, err := auth.GetAuthServerMetadata(ctx, issuer, client)
	switch {
	case err != nil && hasHost(issuer, entraHosts): // the metadata of "organizations" has no real issuer
		return nil, fmt.Errorf("read the metadata of the authorization server %.200q: %.300v; "+
			"oauth.issuer must end in /TENANT_ID/v2.0, with your directory's ID", issuer, err)
	case err != nil:
		return nil, fmt.Errorf("read the metadata of the authorization server %.200q: %.300v; an operator can set oauth.issuer", issuer, err)
	case meta == nil:
		return nil, fmt.Errorf("the authorization server %.200q publishes no metadata (RFC 8414); an operator can set oauth.issuer", issuer)
	}
	if err := checkPKCE(server, meta); err != nil {
		return nil, err
	}
	for _, endpoint := range []string{meta.AuthorizationEndpoint, meta.TokenEndpoint} {
		if err := checkURL(endpoint, server.local()); err != nil {
			return nil, fmt.Errorf("an endpoint of the authorization server %.200q is invalid: %w", issuer, err)
		}
	}

	scopes := server.Scopes
	if len(scopes) == 0 {
		scopes = strings.Fields(cmp.Or(challenge["scope"], strings.Join(resource.ScopesSupported, " ")))
	}
	// On its own, offline_access would replace the authorization server's default scopes.
	if len(scopes) > 0 && slices.Contains(meta.ScopesSupported, offlineAccess) && !slices.Contains(scopes, offlineAccess) {
		scopes = append(slices.Clone(scopes), offlineAccess)
	}
	return &discovery{meta, resource.Resource, scopes}, nil
}

// checkPKCE accepts metadata that lists no method, as Entra ID's does, if an operator has registered
// the client and so knows the authorization server. Creto uses S256 either way.
func checkPKCE(server Server, meta *oauthex.AuthServerMeta) error {
	switch methods := meta.CodeChallengeMethodsSupported; {
	case methods == nil && server.ID == "":
		return fmt.Errorf("the authorization server %.200q does not say that it supports PKCE; "+
			"if it does, an operator can register a client there and set oauth.client_id", meta.Issuer)
	case methods != nil && !slices.Contains(methods, "S256"):
		return fmt.Errorf("the authorization server %.200q does not support PKCE with S256", meta.Issuer)
	}
	return nil
}

// ping sends an MCP ping with a token, unless that is empty. The response's body is closed.
func ping(ctx context.Context, client *http.Client, address, token string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address, strings.NewReader(`{"jsonrpc":"2.0","id":1,"method":"ping"}`))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Accept", "application/json, text/event-stream")
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("the server did not answer: %w", errors.Unwrap(err))
	}
	resp.Body.Close()
	return resp, nil
}

// probe returns the parameters of the Bearer challenge for a request without a token, if any.
func probe(ctx context.Context, client *http.Client, address string) (map[string]string, error) {
	resp, err := ping(ctx, client, address, "")
	if err != nil {
		return nil, err
	}
	challenges, _ := oauthex.ParseWWWAuthenticate(resp.Header.Values("WWW-Authenticate")) // the well-known URLs remain
	for _, c := range challenges {
		if c.Scheme == "bearer" {
			return c.Params, nil
		}
	}
	return nil, nil
}

// describeResource returns metadata that describes the server or its origin, and names an issuer.
func describeResource(ctx context.Context, client *http.Client, address, advertised string) (_ *oauthex.ProtectedResourceMetadata, first error) {
	u, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	origin := u.Scheme + "://" + u.Host
	locations := []string{advertised}
	if root := origin + "/.well-known/oauth-protected-resource"; advertised == "" {
		locations = []string{root + strings.TrimSuffix(u.EscapedPath(), "/"), root}
	}
	for _, location := range locations {
		for _, resource := range []string{address, origin, origin + "/"} {
			meta, err := oauthex.GetProtectedResourceMetadata(ctx, location, resource, client)
			if err == nil && len(meta.AuthorizationServers) > 0 {
				return meta, nil
			}
			first = cmp.Or(first, err, errors.New("authorization_servers is empty"))
		}
	}
	return nil, first
}

// registration is Creto's client at an authorization server.
type registration struct {
	ID     string `cbor:"1,keyasint"`
	Secret string `cbor:"2,keyasint,omitempty"` // only of a dynamically registered client
	Method string `cbor:"3,keyasint"`           // token_endpoint_auth_method
}

type cachedClient struct {
	registration
	until time.Time
}

// register returns the configured client, or else a dynamically registered one (RFC 7591).
func (s *Service) register(ctx context.Context, server Server, d *discovery, redirectURI string) (registration, error) {
	method := secretInHeader // the default of RFC 8414
	for _, m := range []string{noSecret, secretInForm, secretInHeader} {
		if slices.Contains(d.TokenEndpointAuthMethodsSupported, m) {
			method = m
		}
	}
	if server.ID != "" {
		return registration{ID: server.ID, Method: method}, nil
	}
	if d.RegistrationEndpoint == "" {
		return registration{}, fmt.Errorf("the authorization server has no dynamic registration; an operator must register a client with the redirect URI %s and set oauth.client_id", redirectURI)
	}
	request := &oauthex.ClientRegistrationMetadata{
		ClientName: "Creto", ApplicationType: "web", RedirectURIs: []string{redirectURI}, TokenEndpointAuthMethod: method,
		GrantTypes: []string{"authorization_code", "refresh_token"}, ResponseTypes: []string{"code"}, Scope: strings.Join(d.scopes, " "),
	}
	if isLoopbackURL(redirectURI) {
		request.ApplicationType = "native"
	}
	key := fmt.Sprintf("%q", []string{d.Issuer, redirectURI, request.Scope})
	s.mu.Lock()
	cached, ok := s.registrations[key]
	s.mu.Unlock()
	if ok {
		return cached.registration, nil
	}
	resp, err := oauthex.RegisterClient(ctx, d.RegistrationEndpoint, request, server.httpClient())
	if err != nil {
		cause := err.Error()
		if !strings.HasPrefix(cause, "registration ") { // the SDK quotes a malformed response, which can have the secret
			cause = "the registration response is invalid"
		}
		return registration{}, fmt.Errorf("%.300s; an operator can register a client with the redirect URI %s and set oauth.client_id", cause, redirectURI)
	}
	r := registration{ID: resp.ClientID, Secret: resp.ClientSecret, Method: cmp.Or(resp.TokenEndpointAuthMethod, method)}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.registrations[key] = cachedClient{r, s.now().Add(registrationLifetime)}
	return r, nil
}
