//go:build linux

package docs

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/modelcontextprotocol/go-sdk/auth"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/modelcontextprotocol/go-sdk/oauthex"

	"github.com/creto-systems/creto/test/hosts"
	"github.com/creto-systems/creto/test/lane"
)

// TestMCPWithKeycloak runs mcp.sh with the mcp.yaml of the OAuth guide. Keycloak is the authorization
// server of both MCP servers, and a load balancer sends each request to the next of three nodes.
func TestMCPWithKeycloak(t *testing.T) {
	lane.Long(t)
	lane.Reads(t, "docs/guides/mcp-oauth.md")
	home := keycloakHome(t)
	hosts.Isolate(t, func(t *testing.T) {
		const issuer = keycloakURL + "/realms/acme"
		path := binaryDir(t)
		startKeycloak(t, home)
		serveAt(t, "127.0.0.1:7300", balancer("127.0.0.1:7404", "127.0.0.1:7414", "127.0.0.1:7424"))
		serveAt(t, "127.0.0.1:7301", whoamiServer(t, "http://127.0.0.1:7301", issuer))
		serveAt(t, "127.0.0.1:7302", whoamiServer(t, "http://127.0.0.1:7302", issuer))
		config := strings.NewReplacer(
			"https://wiki.example.org", "http://127.0.0.1:7301", "https://tickets.example.org", "http://127.0.0.1:7302", "https://login.example.org", keycloakURL,
			"mcp_servers:", "servers:", // as the guide says for a cluster without setup
		).Replace(FencedScript(read(t, "docs/guides/mcp-oauth.md"), "yaml"))
		browser, err := filepath.Abs(filepath.Join(root, keycloakScripts, "browser.sh"))
		if err != nil {
			t.Fatal(err)
		}
		script := "cat >mcp.yaml <<'YAML'\n" + config + "YAML\n"
		for _, variable := range []string{
			"URL=http://localhost:7300", "WIKI=http://127.0.0.1:7301/mcp", "TICKETS=http://127.0.0.1:7302/mcp", "BROWSER=" + browser,
			"KEYCLOAK=" + keycloakURL, "ISSUER=" + issuer, "CLIENT_ID=creto", "CLIENT_SECRET=client-secret-of-creto",
		} {
			script += fmt.Sprintf("export %q\n", variable)
		}
		script += strings.Replace(read(t, keycloakScripts+"mcp.sh"), "source realm.sh\n", read(t, keycloakScripts+"realm.sh"), 1)
		if out, err := runScript(t, script, path+":"+os.Getenv("PATH")); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	})
}

func serveAt(t *testing.T, address string, h http.Handler) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: h}
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
}

// balancer sends each request to the next node that accepts a connection.
func balancer(nodes ...string) http.Handler {
	var turn atomic.Uint32
	dial := func(ctx context.Context, network, _ string) (conn net.Conn, err error) {
		for range nodes {
			if conn, err = new(net.Dialer).DialContext(ctx, network, nodes[int(turn.Add(1))%len(nodes)]); err == nil {
				break
			}
		}
		return conn, err
	}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: nodes[0]})
	proxy.Transport = &http.Transport{DialContext: dial, DisableKeepAlives: true}
	return proxy
}

// whoamiServer is an MCP server that verifies Keycloak's access tokens. Its tool returns the token's
// user and ID.
func whoamiServer(t *testing.T, origin, issuer string) http.Handler {
	const metadata = "/.well-known/oauth-protected-resource/mcp"
	verifier := oidc.NewVerifier(issuer, oidc.NewRemoteKeySet(t.Context(), issuer+"/protocol/openid-connect/certs"), &oidc.Config{ClientID: origin + "/mcp"})
	verify := func(ctx context.Context, text string, _ *http.Request) (*auth.TokenInfo, error) {
		token, err := verifier.Verify(ctx, text)
		if err != nil {
			return nil, fmt.Errorf("%w: %v", auth.ErrInvalidToken, err)
		}
		info := &auth.TokenInfo{UserID: token.Subject, Expiration: token.Expiry}
		return info, token.Claims(&info.Extra)
	}
	server := mcp.NewServer(&mcp.Implementation{Name: "whoami"}, nil)
	mcp.AddTool(server, &mcp.Tool{Name: "whoami"}, func(_ context.Context, r *mcp.CallToolRequest, _ struct{}) (*mcp.CallToolResult, any, error) {
		claims := r.Extra.TokenInfo.Extra
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: fmt.Sprint(claims["preferred_username"], " ", claims["jti"])}}}, nil, nil
	})
	mux := http.NewServeMux()
	mux.Handle(metadata, auth.ProtectedResourceMetadataHandler(&oauthex.ProtectedResourceMetadata{
		Resource: origin + "/mcp", AuthorizationServers: []string{issuer}, ScopesSupported: []string{"profile"},
	}))
	mux.Handle("/mcp", auth.RequireBearerToken(verify, &auth.RequireBearerTokenOptions{ResourceMetadataURL: origin + metadata})(
		mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, &mcp.StreamableHTTPOptions{Stateless: true})))
	return mux
}
