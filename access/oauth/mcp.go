package oauth

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/nhi"
)

const (
	// MetadataPrefix is the path under which an issuer's path has its metadata (RFC 8414).
	MetadataPrefix = "/.well-known/oauth-authorization-server"

	// mcpClientID is the ID of every MCP client. Anybody can register any loopback URI, so separate
	// IDs would prove nothing, and a node would have to store them.
	mcpClientID = "creto-mcp"
	maxMCPState = 1024 // bytes
)

var (
	// mcpRedirectURI is loopbackURI with localhost and an optional port, as MCP clients write it.
	mcpRedirectURI = regexp.MustCompile(`^http://(?:127\.0\.0\.1|\[::1\]|localhost)(?::([1-9][0-9]{0,4}))?` + redirectPath)
	// gatewayPath matches the paths of the MCP gateway and its servers.
	gatewayPath = regexp.MustCompile(`^/mcp(?:/([a-z0-9_-]{1,24}))?/?$`)
)

const mcpRedirectRule = "a redirect URI must be on http://127.0.0.1, http://[::1] or http://localhost, without a query"

func (r *request) isMCPClient() bool { return r.params.Get("client_id") == mcpClientID }

func (s *Server) issuer(r *request) string {
	return s.cfg.Origin + Prefix + "tenants/" + r.tenant.String()
}

func (s *Server) issuerMetadata(r *request) error {
	if _, err := s.provider(r); err != nil {
		return err
	}
	issuer, public := s.issuer(r), []string{"none"}
	writeJSON(r.w, http.StatusOK, map[string]any{
		"issuer":                                         issuer,
		"authorization_endpoint":                         issuer + "/authorize",
		"token_endpoint":                                 issuer + "/token",
		"registration_endpoint":                          issuer + "/register",
		"revocation_endpoint":                            issuer + "/revoke",
		"jwks_uri":                                       issuer + "/jwks",
		"response_types_supported":                       []string{"code"},
		"response_modes_supported":                       []string{"query"},
		"grant_types_supported":                          []string{"authorization_code", "refresh_token"},
		"code_challenge_methods_supported":               []string{"S256"},
		"token_endpoint_auth_methods_supported":          public,
		"revocation_endpoint_auth_methods_supported":     public,
		"authorization_response_iss_parameter_supported": true,
	})
	return nil
}

// register implements RFC 7591, which lets a server replace what a client asks for. It keeps only
// the loopback URIs, and makes every client public.
func (s *Server) register(r *request) error {
	if _, err := s.provider(r); err != nil {
		return err
	}
	var client struct {
		RedirectURIs []string `json:"redirect_uris"`
	}
	if json.NewDecoder(http.MaxBytesReader(r.w, r.Body, maxBody)).Decode(&client) != nil {
		return failure(http.StatusBadRequest, "invalid_client_metadata", "the body must be a JSON object of at most %d KiB, with a list of redirect_uris", maxBody>>10)
	}
	uris := slices.DeleteFunc(client.RedirectURIs, func(uri string) bool { return !isRedirectURI(mcpRedirectURI, uri) })
	if len(uris) == 0 {
		return failure(http.StatusBadRequest, "invalid_redirect_uri", "%s; a hosted client needs an agent's token instead", mcpRedirectRule)
	}
	writeJSON(r.w, http.StatusCreated, map[string]any{
		"client_id": mcpClientID, "redirect_uris": uris, "token_endpoint_auth_method": "none",
		"grant_types": []string{"authorization_code", "refresh_token"}, "response_types": []string{"code"},
	})
	return nil
}

// bindResource refuses a token for any resource (RFC 8707) but this cluster's MCP gateway. Otherwise a
// foreign MCP server could name Creto as its authorization server, and a client would send it the token.
// Such a server can also choose the client's ID, so this applies to the CLI's, which sends no resource.
//
// It sets r.server.
func (s *Server) bindResource(r *request, required bool) error {
	if !required && !r.params.Has("resource") {
		return nil
	}
	resource, origin := r.params.Get("resource"), s.cfg.Origin
	invalid := failure(http.StatusBadRequest, "invalid_target", "resource must be the URL of a server at this cluster's MCP gateway, %s/mcp/NAME", origin)
	n := min(len(origin), len(resource))
	match := gatewayPath.FindStringSubmatch(resource[n:])
	if match == nil || !strings.EqualFold(resource[:n], origin) {
		return invalid
	}
	if r.server = match[1]; r.server == "" {
		return invalid
	}
	// A refresh is left alone, so that a server that is missing for a while ends no sign-in.
	if !r.isRefresh() && s.cfg.LacksServer != nil && s.cfg.LacksServer(r.tenant, r.server) {
		return failure(http.StatusBadRequest, "invalid_target", "the MCP gateway has no server named %s; check the URL", r.server)
	}
	return nil
}

// bindClient limits a credential to the server of the request. A credential that has a server keeps it.
// One from before the cluster bound clients gets its server at its next refresh.
func (s *Server) bindClient(r *request, c *credential) error {
	if c.Server != "" && r.server != "" && c.Server != r.server {
		return failure(http.StatusBadRequest, "invalid_target", "this sign-in is for the MCP server %s; sign in again for %s", c.Server, r.server)
	}
	if c.Server = cmp.Or(c.Server, r.server); c.Server != "" || !r.isMCPClient() {
		return nil
	}
	return invalidGrant("an MCP client's token is now for one server; send resource, or sign in again")
}

// clientToken is the content of an MCP client's access token. Only a node can open it, so the client
// cannot use the agent's token at the API or at another server.
type clientToken struct {
	Token  string `cbor:"1,keyasint"` // the personal agent's
	Server string `cbor:"2,keyasint"`
}

// OpenClientToken returns the agent's token in an MCP client's access token, and the one server at which
// it is valid. Both are empty for any other text.
func (s *Server) OpenClientToken(tenant nhi.ID, text string) (token, server string) {
	p := s.cfg.Providers[tenant]
	if p == nil {
		return "", ""
	}
	opened, _ := newSealer[clientToken](s, &request{tenant: tenant}, p, purposeAccess).open(text)
	return opened.Token, opened.Server
}

// agentToken returns the request's token parameter, or the agent's token in it.
func (s *Server) agentToken(r *request) string {
	inner, _ := s.OpenClientToken(r.tenant, r.params.Get("token"))
	return cmp.Or(inner, r.params.Get("token"))
}
