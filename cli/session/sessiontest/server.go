// Package sessiontest is a fake of a node's OAuth endpoints and of an inference gateway.
package sessiontest

import (
	"crypto/rand"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"

	"golang.org/x/oauth2"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	creto "github.com/creto-systems/creto/sdk/go"
)

// JWT is the only workload identity that the server accepts.
const JWT = "header.claims.signature"

// State is what tests can read and change through [Server.Do].
type State struct {
	Details  creto.TokenDetails
	Roles    []string // if set, the person has no team and gets role tokens
	Lifetime int      // seconds
	// Status and Code, if set, fail refreshes and sign-ins. With Rotate, a failed refresh has a new credential.
	Status int
	Code   string
	Rotate bool

	Credential string          // the only valid one; each use replaces it
	Live       map[string]bool // the tokens that the gateway accepts
	Ended      string          // a token that has lost its delegation
	Issued     int
	challenge  string
}

// A Server signs everybody in without asking. Its gateway, at /v1, echoes the token and the body.
type Server struct {
	URL    string
	Tenant nhi.ID

	mu    sync.Mutex
	state State
}

// Start starts a server that ends with the test.
func Start(t testing.TB) *Server {
	s := &Server{Tenant: nhi.ID{7}}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	s.URL = server.URL
	s.state = State{Lifetime: 3600, Live: map[string]bool{}, Details: creto.TokenDetails{
		Tenant: s.Tenant.String(), Person: nhi.ID{1}.String(), PersonName: "Ada", Agent: nhi.ID{2}.String(), AgentName: "ada-agent",
		Account: nhi.ID{3}.String(), InferenceURL: s.URL + "/v1", Addrs: []string{"127.0.0.1:1"}, CA: "the CA", Trust: "the trust file",
	}}
	return s
}

// Do calls f while no request is running.
func (s *Server) Do(f func(*State)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(&s.state)
}

// Issued returns how many tokens the server has issued.
func (s *Server) Issued() (n int) {
	s.Do(func(st *State) { n = st.Issued })
	return n
}

type object = map[string]any

func reply(w http.ResponseWriter, status int, body object) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body)
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	st, prefix := &s.state, "/oauth/tenants/"+s.Tenant.String()
	switch base := s.URL + prefix; r.URL.Path {
	case "/oauth/metadata", prefix + "/metadata":
		reply(w, http.StatusOK, object{
			"tenant": s.Tenant.String(), "authorization_endpoint": base + "/authorize", "device_authorization_endpoint": base + "/device",
			"token_endpoint": base + "/token", "revocation_endpoint": base + "/revoke",
		})
	case prefix + "/authorize":
		st.challenge = r.FormValue("code_challenge")
		query := url.Values{"state": {r.FormValue("state")}, "code": {"code"}}
		if st.Code != "" {
			query = url.Values{"state": {r.FormValue("state")}, "error": {st.Code}, "error_description": {description}}
		}
		http.Redirect(w, r, r.FormValue("redirect_uri")+"?"+query.Encode(), http.StatusFound)
	case prefix + "/device":
		reply(w, http.StatusOK, object{"device_code": "device", "user_code": "ABCD-EFGH", "verification_uri": s.URL + "/verify", "expires_in": 600, "interval": 1})
	case prefix + "/token":
		s.serveToken(w, r)
	case prefix + "/status":
		reply(w, http.StatusOK, object{"refresh": r.FormValue("token") == st.Ended})
	case prefix + "/revoke":
		if delete(st.Live, r.FormValue("token")); r.FormValue("token") == st.Credential {
			st.Credential = ""
		}
	case "/v1/messages":
		token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
		if !st.Live[token] {
			reply(w, http.StatusUnauthorized, object{"error": "the gateway rejects the token"})
			return
		}
		body, _ := io.ReadAll(r.Body)
		reply(w, http.StatusOK, object{"token": token, "body": string(body)})
	default:
		http.NotFound(w, r)
	}
}

// description has text that would clear a terminal.
const description = "no access\x1b[2J\nhere"

func (s *Server) serveToken(w http.ResponseWriter, r *http.Request) {
	st, body := &s.state, object{}
	valid := map[string]bool{
		"authorization_code": oauth2.S256ChallengeFromVerifier(r.FormValue("code_verifier")) == st.challenge,
		"refresh_token":      st.Credential != "" && r.FormValue("refresh_token") == st.Credential,
		"urn:ietf:params:oauth:grant-type:device_code":    r.FormValue("device_code") == "device",
		"urn:ietf:params:oauth:grant-type:token-exchange": r.FormValue("subject_token") == JWT,
	}
	if !valid[r.FormValue("grant_type")] {
		reply(w, http.StatusBadRequest, object{"error": "invalid_grant", "error_description": "unknown grant"})
		return
	}
	role := r.FormValue("role")
	if role == "" && r.FormValue("subject_token") == "" && (st.Code == "" || st.Rotate) {
		st.Credential = "refresh-" + strings.Repeat(rand.Text(), 200) // larger than a keyring's entry
		body["refresh_token"] = st.Credential
	}
	if st.Code != "" {
		body["error"], body["error_description"] = st.Code, description
		reply(w, st.Status, body)
		return
	}
	token, _ := registry.NewToken(rand.Reader, s.Tenant)
	st.Live[token] = true
	st.Issued++
	body["access_token"], body["token_type"], body["expires_in"], body["creto"] = token, "Bearer", st.Lifetime, st.profile(role)
	reply(w, http.StatusOK, body)
}

// profile returns the creto object of a token response, for a client that may have asked for a role.
func (st *State) profile(role string) any {
	p := struct {
		creto.TokenDetails
		Roles []string `json:"roles,omitempty"`
	}{st.Details, st.Roles}
	if role != "" {
		p.Roles = []string{role}
	}
	if len(p.Roles) > 0 {
		p.Agent, p.AgentName, p.Account, p.InferenceURL = "", "", "", ""
	}
	return p
}
