// Package mock serves what a cluster connects to: an identity provider, a model provider, and an MCP
// server with its authorization server. The fixtures from level 5 were written with it.
package mock

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/compat/internal/sso"
)

// The addresses are fixed, because connections are bound to them and recovery files contain them.
// They lie below the range of package ports. The listener on address also reserves Host's five ports.
const (
	address = "127.0.0.1:11900"

	Host    = "127.0.0.1:11910" // the node of the cluster from "creto setup"
	HostAPI = "http://127.0.0.1:11914"

	URL      = "http://" + address
	Issuer   = URL + "/provider"
	ModelURL = URL + "/v1"
	MCPURL   = URL + "/mcp"

	// Code is the authorization code for which the authorization server issues "access-1".
	Code = "consent"

	authServer   = URL + "/auth"
	clientSecret = "secret-of-the-registration"
)

// Server is the running mock. It stores no tokens: the refresh token "refresh-N" yields
// "access-N+1" and "refresh-N+1", and none expires.
type Server struct {
	// Generation is the N of the only access token that the MCP server accepts.
	Generation atomic.Int32
	// Refreshes counts the refresh tokens that were redeemed.
	Refreshes atomic.Int32

	http.Server
}

// Start waits until no other process runs the mock, and starts it.
func Start(ctx context.Context) (*Server, error) {
	var listener net.Listener
	err := cluster.Eventually(ctx, 5*time.Minute, "the port "+address, func(context.Context) (err error) {
		listener, err = net.Listen("tcp", address)
		return err
	})
	if err != nil {
		return nil, err
	}
	s, mux := new(Server), Providers(URL)
	mux.Handle("/mcp", s.mcpServer())
	mux.Handle("GET /.well-known/oauth-protected-resource/mcp", object{"resource": MCPURL, "authorization_servers": []string{authServer}})
	mux.Handle("GET /.well-known/oauth-authorization-server/auth", object{
		"issuer": authServer, "authorization_endpoint": authServer + "/authorize", "token_endpoint": authServer + "/token",
		"registration_endpoint": authServer + "/register", "code_challenge_methods_supported": []string{"S256"},
	})
	mux.Handle("POST /auth/register", object{"client_id": "creto", "client_secret": clientSecret})
	mux.HandleFunc("POST /auth/token", s.token)
	s.Handler = mux
	go func() { _ = s.Serve(listener) }() // until Close
	return s, nil
}

// Providers returns the part of the mock that works at any URL: the identity provider at /provider,
// the issuer of CI jobs' JWTs at /ci, and the model provider at /v1.
func Providers(url string) *http.ServeMux {
	mux := http.NewServeMux()
	mux.Handle("/provider/", sso.Provider(url+"/provider"))
	mux.Handle("/ci/", sso.Provider(url+"/ci"))
	mux.Handle("GET /v1/models", object{"data": []any{}})
	mux.Handle("POST /v1/chat/completions", object{
		"model": "small", "choices": []any{}, "usage": object{"prompt_tokens": 20, "completion_tokens": 10},
	})
	return mux
}

// object is a handler that answers with itself as JSON.
type object map[string]any

func (o object) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(o) // fails only if the client has gone
}

func (s *Server) token(w http.ResponseWriter, r *http.Request) {
	if _, secret, _ := r.BasicAuth(); secret != clientSecret && r.PostFormValue("client_secret") != clientSecret {
		http.Error(w, `{"error": "invalid_client"}`, http.StatusUnauthorized)
		return
	}
	var n int
	if r.PostFormValue("code") != Code {
		if _, err := fmt.Sscanf(r.PostFormValue("refresh_token"), "refresh-%d", &n); err != nil {
			http.Error(w, `{"error": "invalid_grant"}`, http.StatusBadRequest)
			return
		}
		s.Refreshes.Add(1)
	}
	object{
		"token_type": "bearer", "access_token": fmt.Sprint("access-", n+1), "refresh_token": fmt.Sprint("refresh-", n+1),
	}.ServeHTTP(w, r)
}

// mcpServer has the tool whoami, which returns the caller's access token.
func (s *Server) mcpServer() http.HandlerFunc {
	server := mcp.NewServer(&mcp.Implementation{Name: "wiki"}, nil)
	tool := &mcp.Tool{Name: "whoami", InputSchema: object{"type": "object"}}
	server.AddTool(tool, func(_ context.Context, req *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		token := strings.TrimPrefix(req.GetExtra().Header.Get("Authorization"), "Bearer ")
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: token}}}, nil
	})
	handler := mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, &mcp.StreamableHTTPOptions{Stateless: true})
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != fmt.Sprint("Bearer access-", s.Generation.Load()) {
			http.Error(w, "invalid token", http.StatusUnauthorized)
			return
		}
		handler.ServeHTTP(w, r)
	}
}

// bearer is a transport that sends its token.
type bearer string

func (b bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+string(b))
	return http.DefaultTransport.RoundTrip(r)
}

// WhoAmI calls the tool through the gateway of the node at apiURL, with an agent's token. It
// returns the access token that the MCP server received, or the text of a refusal.
func WhoAmI(ctx context.Context, apiURL, token string) string {
	transport := &mcp.StreamableClientTransport{Endpoint: apiURL + "/mcp/wiki", HTTPClient: &http.Client{Transport: bearer(token)}, MaxRetries: -1}
	session, err := mcp.NewClient(&mcp.Implementation{Name: "compat"}, nil).Connect(ctx, transport, nil)
	if err != nil {
		return err.Error()
	}
	defer session.Close()
	result, err := session.CallTool(ctx, &mcp.CallToolParams{Name: "whoami"})
	if err != nil {
		return err.Error()
	}
	var text strings.Builder
	for _, content := range result.Content {
		if c, ok := content.(*mcp.TextContent); ok {
			text.WriteString(c.Text)
		}
	}
	return text.String()
}
