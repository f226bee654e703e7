package mcpgateway

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
)

const validServers = "servers:\n- {name: a, url: 'https://example.com/mcp', key_file: key}\n- {name: b, command: [b], env_files: {KEY: key}}\n"

func TestVariableInEnvNeedsAnEscape(t *testing.T) {
	_, err := parseConfig([]byte("servers: [{name: a, command: [a], env: {PROMPT: 'Hello ${USER:-secret}'}}]"), t.TempDir(), "")
	const want = "line 1: servers[0].env.PROMPT: ${USER...} is not expanded; write the value itself, or use pass_env"
	if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "secret") {
		t.Errorf("got %q, want %q", got, want)
	}
	c, err := parseConfig([]byte(`servers: [{name: a, command: [a], env: {PROMPT: "Hello \u0024{USER}"}}]`), t.TempDir(), "")
	if err != nil {
		t.Fatal(err)
	}
	if env, err := c.Servers[0].environment(); err != nil || !slices.Contains(env, "PROMPT=Hello ${USER}") {
		t.Errorf("got %q, %v, want the value unexpanded", env, err)
	}
}

func TestConfigErrors(t *testing.T) {
	for text, want := range map[string]string{
		"":                                                                    "add a server with a name",
		validServers + "listen: ':80'":                                        "in clear text",
		validServers + "tls: {cert_file: c}":                                  "both cert_file and key_file",
		validServers + "max_sessions: 0":                                      "at least 1",
		validServers + "lisen: x":                                             "lisen",
		validServers + "- {name: a, command: [a]}":                            "used twice",
		"servers: [{name: a.b, command: [a]}]":                                "must start with a letter",
		"servers: [{name: a}]":                                                "either a url or a command",
		"servers: [{name: a, command: [a], key_file: k}]":                     "use env_files or pass_env",
		"servers: [{name: a, command: [a], expose: [tasks]}]":                 "only resources and prompts",
		"servers: [{name: a, url: 'http://example.com/?k=secret'}]":           "allow_http",
		"servers: [{name: a, url: 'https://u:secret@example.com'}]":           "use key_file or key_env",
		"servers: [{name: a, url: 'https://e.com', key_header: X}]":           "needs key_file or key_env",
		"servers: [{name: a, url: 'https://e.com', auth: jwt}]":               "must be creto or oauth",
		"servers: [{name: a, url: 'https://e.com', auth: oauth}]":             "needs the gateway in creto server",
		"servers: [{name: a, command: [a], auth: creto}]":                     "needs a url",
		"servers: [{name: a, url: 'https://e.com', auth: creto, key_env: K}]": "cannot be used with key_file",
		"servers: [{name: a, url: 'https://e.com', oauth: {client_id: c}}]":   "needs auth: oauth",
	} {
		if _, err := parseConfig([]byte(text), "/etc", ""); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want an error with %q and no secret", text, err, want)
		}
	}
}

func TestNodeConfig(t *testing.T) {
	for text, want := range map[string]string{
		"servers: []": "<nil>",
		"servers: [{name: a, url: 'https://e.com', auth: oauth, oauth: {client_id: c, scopes: [read]}}]": "<nil>",
		"servers: [{name: a, url: 'https://e.com', auth: oauth, oauth: {client_secret_file: f}}]":        "needs oauth.client_id",
		"servers: [{name: a, command: [a]}]": "could read the node's keys",
		"listen: 127.0.0.1:7420":             "does not apply to a gateway in creto server",
	} {
		if _, err := nodeDefaults().parse([]byte(text), "/etc", ""); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestSecrets(t *testing.T) {
	dir := t.TempDir()
	c, err := parseConfig([]byte(validServers), dir, "")
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := c.Servers[0].credential(); err == nil {
		t.Error("got no error for a missing key file")
	}
	if err := os.WriteFile(filepath.Join(dir, "key"), []byte("k\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if name, value, err := c.Servers[0].credential(); name != "Authorization" || value != "Bearer k" || err != nil {
		t.Errorf("got %s: %s, %v, want a bearer token", name, value, err)
	}
	c.Servers[0].KeyHeader = "X-Key"
	if name, value, err := c.Servers[0].credential(); name != "X-Key" || value != "k" || err != nil {
		t.Errorf("got %s: %s, %v, want the bare key", name, value, err)
	}
	t.Setenv("PASSED", "1")
	t.Setenv("PRIVATE", "1")
	c.Servers[1].PassEnv = []string{"PASSED"}
	if env, err := c.Servers[1].environment(); !slices.Contains(env, "KEY=k") || !slices.Contains(env, "PASSED=1") || slices.Contains(env, "PRIVATE=1") || err != nil {
		t.Errorf("got %v, %v, want KEY and PASSED but not PRIVATE", env, err)
	}
}

func FuzzConfig(f *testing.F) {
	f.Add(validServers)
	f.Fuzz(func(t *testing.T, text string) {
		if c, err := parseConfig([]byte(text), "/etc", ""); err == nil && len(c.Servers) == 0 {
			t.Fatal("got a configuration without servers")
		}
	})
}

func FuzzScanEvents(f *testing.F) {
	f.Add(": ok\r\n\r\nid: 1\ndata:\n\ndata: {\"jsonrpc\":\"2.0\",\"id\":1,\"result\":{}}")
	f.Fuzz(func(t *testing.T, stream string) {
		var last string
		scanEvents(strings.NewReader(stream+"\n\nevent: message\ndata: {\"jsonrpc\":\"2.0\",\ndata:\"method\":\"last\"}\n\n"),
			func(msg jsonrpc.Message) { last = msg.(*jsonrpc.Request).Method })
		if last != "last" {
			t.Fatalf("got the method %q, want that of the event after the stream", last)
		}
	})
}
