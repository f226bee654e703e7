package gateway

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLoadNodeConfig(t *testing.T) {
	load := func(setting string) (*Config, error) {
		path := filepath.Join(t.TempDir(), "gateway.yaml")
		check(t, os.WriteFile(path, []byte("deployments: [{name: a, url: 'http://a'}]\n"+setting), 0o600))
		return LoadNodeConfig(path, Node{KeyFile: "keys/gateway.key", DataDir: "inference"})
	}
	c, err := load("")
	check(t, err)
	check(t, c.complete()) // as Start and Reload do
	if c.DataDir != "inference" || c.Cluster.KeyFile != "keys/gateway.key" {
		t.Errorf("got %+v, want the node's paths", c)
	}
	for _, setting := range []string{"listen: 'localhost:1'", "metrics_listen: 'localhost:1'", "data_dir: d", "tls: {disabled: true}", "cluster: {key_file: k}"} {
		if _, err := load(setting); err == nil || !strings.Contains(err.Error(), "remove cluster, listen") {
			t.Errorf("%s: got %v, want it refused", setting, err)
		}
	}
	if _, err := load("node: {}"); err == nil {
		t.Error("the key node was accepted")
	}
}

func TestServeNotStarted(t *testing.T) {
	private := errors.New("/private/gateway.yaml: no such file")
	for _, c := range []struct {
		path   string
		cause  error
		status int
		want   string
	}{
		{"/v1/chat/completions", nil, 503, `"code":"ledger_unavailable"`},
		{"/v1/responses", private, 503, `"code":"gateway_not_started"`},
		{"/v1/messages", fmt.Errorf("%w: %w", errNoIdentity, private), 503, `"details":{"code":"gateway_identity_invalid"`},
		{"/model/m/converse", bookChoiceError("private"), 503, `},"message":"no_price_book`},
		{"/v1beta/models/m:generateContent", private, 503, `"status":"UNAVAILABLE"`},
		{"/readyz", private, 503, "gateway_not_started: "},
		{"/healthz", private, 200, ""},
	} {
		w := httptest.NewRecorder()
		ServeNotStarted(w, httptest.NewRequest(http.MethodPost, c.path, nil), c.cause)
		if body := w.Body.String(); w.Code != c.status || !strings.Contains(body, c.want) || strings.Contains(body, "private") {
			t.Errorf("%s: got %d %s, want %d with %s and without the cause's text", c.path, w.Code, body, c.status, c.want)
		}
	}
}
