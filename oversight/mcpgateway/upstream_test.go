package mcpgateway

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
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
		{"403", `key (HTTP 403, error \"insufficient_scope\", error_description \"KEY is weak\", scope \"write\")`, false},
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
			r := &remote{server: config, keys: keys, failures: newMetrics().serverFailures.WithLabelValues("s"), base: &http.Transport{DisableKeepAlives: true}, logf: func(format string, args ...any) {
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
