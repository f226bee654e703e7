package mcpgateway

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"

	"github.com/creto-systems/creto/internal/outproxy"
)

// TestRemoteFailures checks that a call "did not run" only if that is certain.
func TestRemoteFailures(t *testing.T) {
	for _, c := range []struct {
		fault, want string // the fault is an HTTP status, or a name
		endsSession bool
	}{
		{"401", "did not run this call: the MCP server refused the gateway's key (HTTP 401)", false},
		{"429", "did not run this call: the MCP server is busy", false},
		{"413", "did not run this call: the MCP server refused the request", false},
		{"404", "did not run this call: the MCP server refused the session", true},
		{"400", "did not run this call: the MCP server refused the session", true},
		{"stopped", "did not run this call: the gateway cannot connect", false},
		{"302", "did not run this call: the MCP server redirects to another URL at login.example.com (HTTP 302)", false},
		{"307", "did not run this call: the MCP server redirects to its URL with a final slash (HTTP 307)", false},
		{"403", `key (HTTP 403, error \"insufficient_scope\", error_description \"[redacted] is weak\", scope \"write\")`, false},
		{"303", "a tool may have run", false},
		{"502", "a tool may have run, so check its effect before you repeat the call (HTTP 502 Bad Gateway)", false},
		{"aborted", "a tool may have run", false},
	} {
		t.Run(c.fault, func(t *testing.T) {
			// The key is "secret-" and the fault, so the test also shows that it can be replaced.
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				key := r.Header.Get("Authorization")
				fault := strings.TrimPrefix(key, "Bearer secret-")
				if status, err := strconv.Atoi(fault); err == nil {
					w.Header().Set("Location", map[int]string{302: "https://login.example.com/start", 307: "/"}[status])
					if status == http.StatusForbidden {
						w.Header().Set("WWW-Authenticate", `Bearer error="insufficient_scope", scope="write", error_description="secret-403 is weak"`)
					}
					http.Error(w, key, status)
					return
				} else if fault == "aborted" {
					panic(http.ErrAbortHandler)
				}
				w.Header().Set(sessionHeader, "s")
				w.Header().Set("Content-Type", "application/json")
				fmt.Fprint(w, `{"jsonrpc":"2.0","id":1,"result":{"protocolVersion":"2025-11-25"}}`)
			}))
			defer server.Close()
			config := &ServerConfig{URL: server.URL, KeyFile: filepath.Join(t.TempDir(), "key")}
			keys := &credentials{server: config, callers: new(callers)}
			r := &remote{server: config, keys: keys, failures: newMetrics().serverFailures.WithLabelValues("s"), base: outproxy.New(&http.Transport{DisableKeepAlives: true}), logf: func(format string, args ...any) {
				if line := fmt.Sprintf(format, args...); strings.Contains(line, "secret") {
					t.Errorf("got the key in the log: %s", line)
				}
			}}
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			_, err := r.Connect(t.Context())
			check(err)
			defer r.Close()
			call := func(method, fault string) string {
				check(os.WriteFile(config.KeyFile, []byte("secret-"+fault), 0o600))
				id, err := jsonrpc.MakeID(1.0)
				check(err)
				check(r.Write(t.Context(), &jsonrpc.Request{ID: id, Method: method, Params: json.RawMessage(`{"name":"t"}`)}))
				msg, err := r.Read(t.Context())
				check(err)
				return fmt.Sprint(string(msg.(*jsonrpc.Response).Result), msg.(*jsonrpc.Response).Error)
			}
			call("initialize", "none")
			if c.fault == "stopped" {
				server.Close()
			}
			if got := call("tools/call", c.fault); !strings.Contains(got, c.want) || strings.Contains(got, "secret") {
				t.Errorf("got %s, want %q and no key", got, c.want)
			}
			if c.endsSession {
				<-r.open.Done()
			} else if c.fault != "stopped" {
				if got := call("ping", "none"); !strings.Contains(got, "protocolVersion") {
					t.Errorf("got %s after the fault, want a result", got)
				}
			}
		})
	}
}

func TestServerErrorsCarryNoKeyAndLogsNoArguments(t *testing.T) {
	const key, argument = "0a1b2c3d4e5f6g7h", "Keller"
	rpcError := `{"jsonrpc":"2.0","id":1,"error":{"code":-32000,"message":"QUOTE","data":{"url":"QUOTE"}}}`
	for name, c := range map[string]struct {
		status int
		body   string
	}{
		"plain refusal":    {404, "Cannot POST QUOTE"},
		"JSON-RPC refusal": {400, rpcError},
		"redirect":         {307, ""},
		"not JSON":         {200, "QUOTE"},
		"JSON-RPC error":   {200, rpcError},
		"failed tool":      {200, `{"jsonrpc":"2.0","id":1,"result":{"isError":true,"content":[{"type":"text","text":"QUOTE"}]}}`},
	} {
		for _, path := range []string{"/s/" + key + "/mcp", "/mcp?apiKey=" + key} {
			t.Run(name, func(t *testing.T) {
				server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					w.Header().Set("Location", "https://moved.example.com"+r.RequestURI)
					w.Header().Set("Content-Type", "application/json")
					w.WriteHeader(c.status)
					fmt.Fprint(w, strings.ReplaceAll(c.body, "QUOTE", r.RequestURI+" for "+strings.ToUpper(argument)))
				}))
				defer server.Close()
				config := &ServerConfig{URL: server.URL + path}
				r := &remote{
					server: config, keys: &credentials{server: config, callers: new(callers)}, base: outproxy.New(&http.Transport{DisableKeepAlives: true}),
					failures: newMetrics().serverFailures.WithLabelValues("s"),
					logf: func(format string, args ...any) {
						if line := fmt.Sprintf(format, args...); strings.Contains(line, key) || strings.Contains(line, strings.ToUpper(argument)) {
							t.Errorf("got a key or an argument in the log: %s", line)
						}
					},
				}
				if _, err := r.Connect(t.Context()); err != nil {
					t.Fatal(err)
				}
				defer r.Close()
				id, _ := jsonrpc.MakeID(1.0) // a number is valid
				params := json.RawMessage(`{"name":"t","arguments":{"patient":"` + argument + `"}}`)
				if err := r.Write(t.Context(), &jsonrpc.Request{ID: id, Method: "tools/call", Params: params}); err != nil {
					t.Fatal(err)
				}
				msg, err := r.Read(t.Context())
				if name == "not JSON" && errors.Is(err, errInvalidData) { // it ends the session, and is logged
					return
				} else if err != nil {
					t.Fatal(err)
				}
				got, err := jsonrpc.EncodeMessage(msg)
				if err != nil || bytes.Contains(got, []byte(key)) || !bytes.Contains(bytes.ToLower(got), []byte("error")) {
					t.Errorf("got %s, %v, want an error without the key", got, err)
				}
			})
		}
	}
}
