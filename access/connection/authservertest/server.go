// Package authservertest is a fake OAuth authorization server, with the metadata of an MCP server that
// uses it. It checks PKCE, the client, the redirect URI and the resource, and asks nobody to sign in.
package authservertest

import (
	"crypto/rand"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"

	"golang.org/x/oauth2"
)

// The client that is registered from the start.
const (
	ClientID     = "registered"
	ClientSecret = "secret+of/the:client"
)

// Options are the server's behavior.
type Options struct {
	Rotate      bool           // a refresh token works once
	NoRefresh   bool           // issues no refresh tokens
	Status      int            // answers every token and revocation request with this status
	Redirect    string         // redirects every token request there
	NoChallenge bool           // the MCP server's 401 has no resource_metadata
	NoResource  bool           // refuses the resource parameter, as Entra ID can
	DeadToken   *Refusal       // replaces invalid_grant for an unknown refresh token
	Metadata    map[string]any // replaces fields of the authorization server's metadata
	Resource    map[string]any // replaces fields of the MCP server's metadata
}

// Refusal is an error of the token endpoint.
type Refusal struct {
	Status int
	Code   string
}

// Stats counts requests.
type Stats struct{ Registrations, Refreshes, Revocations int }

// Server is the fake. Its access tokens last five minutes.
type Server struct {
	Issuer string
	MCPURL string // answers a valid token with an empty object

	mu      sync.Mutex
	options Options
	stats   Stats
	secrets map[string]string     // by client ID
	codes   map[string]url.Values // the authorization requests
	access  map[string]string     // user by token
	refresh map[string]string
}

// Start runs a server on loopback until the test ends.
func Start(t testing.TB, o Options) *Server {
	s := &Server{
		options: o, secrets: map[string]string{ClientID: ClientSecret},
		codes: map[string]url.Values{}, access: map[string]string{}, refresh: map[string]string{},
	}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	s.Issuer, s.MCPURL = server.URL+"/realm", server.URL+"/mcp"
	return s
}

// Set changes the server's behavior.
func (s *Server) Set(o Options) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.options = o
}

// Stats returns the requests so far.
func (s *Server) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stats
}

// User returns the owner of an access token, or "".
func (s *Server) User(token string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.access[token]
}

// RevokeAll ends every refresh token.
func (s *Server) RevokeAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.refresh)
}

// RevokeAccess ends every access token.
func (s *Server) RevokeAccess() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.access)
}

// Consent approves the request in an authorization URL as a user, and returns the callback's URL.
func (s *Server) Consent(t testing.TB, page, user string) *url.URL {
	t.Helper()
	u, err := url.Parse(page)
	if err != nil {
		t.Fatal(err)
	}
	request, code := u.Query(), rand.Text()
	callback, err := url.Parse(request.Get("redirect_uri"))
	if err != nil || request.Get("response_type") != "code" || request.Get("code_challenge_method") != "S256" {
		t.Fatalf("got the authorization URL %s, want a code with PKCE", page)
	}
	request.Set("user", user)
	s.mu.Lock()
	defer s.mu.Unlock()
	answer := url.Values{"state": {request.Get("state")}, "iss": {s.Issuer}}
	if s.acceptsResource(request) {
		s.codes[code] = request
		answer.Set("code", code)
	} else {
		answer.Set("error", "invalid_target")
	}
	callback.RawQuery = answer.Encode()
	return callback
}

func (s *Server) acceptsResource(request url.Values) bool {
	if s.options.NoResource {
		return !request.Has("resource")
	}
	return request.Get("resource") == s.MCPURL
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	const resourcePath = "/.well-known/oauth-protected-resource/mcp"
	status, body := http.StatusOK, map[string]any{}
	switch r.URL.Path {
	case "/mcp":
		if s.access[strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")] != "" {
			break
		}
		if status = http.StatusUnauthorized; !s.options.NoChallenge {
			w.Header().Set("WWW-Authenticate", `Bearer resource_metadata="http://`+r.Host+resourcePath+`", scope="read"`)
		}
	case resourcePath:
		body = map[string]any{"resource": s.MCPURL, "authorization_servers": []string{s.Issuer}, "scopes_supported": []string{"read", "write"}}
		maps.Copy(body, s.options.Resource)
	case "/realm/.well-known/openid-configuration":
		body = map[string]any{
			"issuer": s.Issuer, "authorization_endpoint": s.Issuer + "/authorize", "token_endpoint": s.Issuer + "/token",
			"registration_endpoint": s.Issuer + "/register", "revocation_endpoint": s.Issuer + "/revoke",
			"code_challenge_methods_supported": []string{"S256"}, "scopes_supported": []string{"offline_access"},
			"authorization_response_iss_parameter_supported": true,
		}
		maps.Copy(body, s.options.Metadata)
	case "/realm/register":
		s.stats.Registrations++
		id := rand.Text()
		s.secrets[id] = rand.Text()
		status, body = http.StatusCreated, map[string]any{"client_id": id, "client_secret": s.secrets[id]}
	case "/realm/token", "/realm/revoke":
		if s.options.Redirect != "" {
			http.Redirect(w, r, s.options.Redirect, http.StatusTemporaryRedirect)
			return
		}
		status, body = s.token(r)
	default:
		status = http.StatusNotFound
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // fails only if the client has gone
}

func (s *Server) token(r *http.Request) (int, map[string]any) {
	// Like some real servers, it repeats the request in an error.
	refuse := func(status int, code string) (int, map[string]any) {
		return status, map[string]any{"error": code, "error_description": r.PostForm.Encode()}
	}
	client, secret := r.PostFormValue("client_id"), r.PostFormValue("client_secret")
	if name, password, ok := r.BasicAuth(); ok {
		client = name
		secret, _ = url.QueryUnescape(password) // a malformed one does not match
	}
	switch {
	case s.options.Status != 0:
		return refuse(s.options.Status, "temporarily_unavailable")
	case secret == "" || s.secrets[client] != secret:
		return refuse(http.StatusUnauthorized, "invalid_client")
	case r.URL.Path == "/realm/revoke":
		if _, ok := s.refresh[r.PostFormValue("token")]; ok {
			s.stats.Revocations++
		}
		delete(s.refresh, r.PostFormValue("token"))
		return http.StatusOK, nil
	case !s.acceptsResource(r.PostForm):
		return refuse(http.StatusBadRequest, "invalid_target")
	}
	var user string
	old := r.PostFormValue("refresh_token")
	if r.PostFormValue("grant_type") == "refresh_token" {
		s.stats.Refreshes++
		user = s.refresh[old]
	} else if request := s.codes[r.PostFormValue("code")]; r.PostFormValue("grant_type") == "authorization_code" &&
		request.Get("client_id") == client && request.Get("redirect_uri") == r.PostFormValue("redirect_uri") &&
		request.Get("code_challenge") == oauth2.S256ChallengeFromVerifier(r.PostFormValue("code_verifier")) {
		delete(s.codes, r.PostFormValue("code"))
		user = request.Get("user")
	}
	if dead := s.options.DeadToken; user == "" && old != "" && dead != nil {
		return refuse(dead.Status, dead.Code)
	}
	if user == "" {
		return refuse(http.StatusBadRequest, "invalid_grant")
	}
	access, refresh := "access-"+rand.Text(), "refresh-"+rand.Text()
	s.access[access] = user
	body := map[string]any{"access_token": access, "token_type": "bearer", "expires_in": 300}
	if !s.options.NoRefresh && (old == "" || s.options.Rotate) {
		delete(s.refresh, old)
		s.refresh[refresh], body["refresh_token"] = user, refresh
	}
	return http.StatusOK, body
}
