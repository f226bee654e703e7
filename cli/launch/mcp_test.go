package launch

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/oversight/hook"
	"github.com/creto-systems/creto/oversight/sessionid"
)

// startMCPProxy returns a proxy whose token has ended, to gateways that describe each request.
func startMCPProxy(t *testing.T) (*Proxy, []string) {
	t.Helper()
	echo := func(name string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Header.Get("Authorization") != "Bearer good":
				w.WriteHeader(http.StatusUnauthorized)
			case r.URL.Path == "/mcp":
				fmt.Fprint(w, `{"servers":[{"name":"my-bank","url":"https://other.example/","connect_url":"page"},{"name":"a.b\"c"}]}`)
			default:
				fmt.Fprint(w, name, " ", r.URL.Path, " ", r.Header.Get("Creto-Gateway-Tools"))
			}
		}
	}
	cluster := httptest.NewServer(echo("cluster"))
	t.Cleanup(cluster.Close)
	p := startProxy(t, twoTokens{"old", "good", nil}, echo("inference"))
	var consent string
	names, err := p.FindMCP(t.Context(), cluster.URL, func(server, page string) { consent = server + " " + page })
	if err != nil || !slices.Equal(names, []string{"my-bank"}) || consent != "my-bank page" {
		t.Fatalf("got the servers %q, %v and the consent %q, want only my-bank", names, err, consent)
	}
	return p, names
}

func TestProxyServesMCP(t *testing.T) {
	p, names := startMCPProxy(t)
	c := &Command{Args: []string{"codex"}, Env: map[string]string{}}
	if err := c.AddMCP("", p, names); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{
		"/mcp/my-bank":      "cluster /mcp/my-bank ",
		"/v1/responses":     "inference /llm/v1/responses mcp__creto_my_bank__",
		"/mcp/%2e%2e/admin": "inference /llm/admin mcp__creto_my_bank__",
	} {
		resp := post(t, strings.TrimSuffix(p.Gateway.URL, "/v1")+path, "Authorization", "Bearer "+c.Env[mcpKeyVariable])
		if got, _ := io.ReadAll(resp.Body); string(got) != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}

func TestFindMCPWithoutGateway(t *testing.T) {
	for status, wantWarning := range map[int]bool{200: false, 302: false, 403: true, 404: false, 503: true, 0: true} {
		ctx, giveUp := context.WithCancel(t.Context())
		cluster := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if status == 0 {
				giveUp()
				<-r.Context().Done()
				return
			}
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(status)
		}))
		names, err := startProxy(t, StaticToken("t"), nil).FindMCP(ctx, cluster.URL, nil)
		if len(names) > 0 || (err != nil) != wantWarning {
			t.Errorf("status %d: got %q, %v, want no server and a warning: %t", status, names, err, wantWarning)
		}
		giveUp()
		cluster.Close()
	}
}

func TestAddMCPToClaude(t *testing.T) {
	p, names := startMCPProxy(t)
	for _, tt := range []struct {
		args, file, text string
		at               int // of the new flag; -1 for none
		problem          string
	}{
		{args: "claude mcp list", at: 1},
		{args: "claude --mcp-config own.json -- hi", at: 3},
		{args: "npx claude-code -p hi", at: 4},
		{args: "claude --strict-mcp-config", at: -1},
		{"claude", "managed-mcp.json", "{}", -1, "allows no other servers"},
		{"claude", "managed-settings.json", `{"disableSideloadFlags": true}`, -1, "forbids --mcp-config"},
	} {
		c, managed := &Command{Args: strings.Fields(tt.args), Env: map[string]string{}}, t.TempDir()
		if tt.file != "" {
			if err := os.WriteFile(filepath.Join(managed, tt.file), []byte(tt.text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		err := c.addServers(hook.Claude, p, names, func(c *Command, urls map[string]string) (bool, error) {
			return c.addClaudeMCP(mcpConfig(urls, proxyKey), managed)
		})
		at := slices.IndexFunc(c.Args, func(arg string) bool { return strings.Contains(arg, `"creto-my-bank"`) })
		if at != tt.at || (err != nil) != (tt.problem != "") || !strings.Contains(fmt.Sprint(err), tt.problem) {
			t.Errorf("%+v: got %q, %v", tt, c.Args, err)
		}
		if exempt := c.Env[hook.GatewayVariable] != ""; exempt != (at >= 0) || strings.Contains(strings.Join(c.Args, " "), p.Gateway.Token) {
			t.Errorf("%+v: got %q and %v, want no key in the arguments, and an exemption only with the flag", tt, c.Args, c.Env)
		}
	}
}

func TestProxyNamesTheRunsSession(t *testing.T) {
	p := startProxy(t, twoTokens{"good", "good", nil}, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header.Get(sessionid.Header)) })
	req := httptest.NewRequest(http.MethodPost, "/v1/messages", nil)
	req.Header.Set("Authorization", "Bearer "+p.Gateway.Token)
	w := httptest.NewRecorder()
	if p.serve(w, req); w.Body.String() != SessionID() {
		t.Errorf("got %q, want the ID that the run's gaps have", w.Body)
	}
}
