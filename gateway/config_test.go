package gateway

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func loadConfig(t testing.TB, settings string) (*Config, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "gateway.yaml")
	if err := os.WriteFile(path, append(StarterConfig([]string{"[::1]:7401"}), settings...), 0o600); err != nil {
		t.Fatal(err)
	}
	return LoadConfig(path)
}

func TestConfigDefaults(t *testing.T) {
	c, err := loadConfig(t, "deployments: [{name: a, url: 'http://a', key_file: a.key, template_overhead: 0, unbilled_statuses: [], allowance: 0.50}]")
	if err != nil {
		t.Fatal(err)
	}
	d := c.Deployments[0]
	allowance, _ := d.allowance()
	if !filepath.IsAbs(d.KeyFile) || *d.TemplateOverhead != 0 || len(d.UnbilledStatuses) != 0 || d.DefaultOutput != 0 || allowance != 500_000_000 {
		t.Errorf("got %+v", d)
	}
	if d.URL != "http://a/v1" || c.MaxRequestBytes != 32<<20 || c.Cluster.Addresses[0] != "[::1]:7401" {
		t.Errorf("got %+v", c)
	}
}

func TestConfigErrors(t *testing.T) {
	const one = "deployments: [{name: a, url: 'http://a'}]\n"
	with := func(setting string) string { return "deployments: [{name: a, url: 'http://a', " + setting + "}]" }
	for settings, want := range map[string]string{
		"":                          "deployments is empty",
		one + "wait: 5":             "wait",
		one + "tls: {cert_file: c}": "both cert_file and key_file",
		one + "deployment: []":      "deployment",
		"deployments: [{name: a}]":  "url must start with",
		"deployments: [{name: a, url: 'http://a/v1/chat/completions'}]": "base URL",
		with("allowance: '0,50'"):        "not an amount",
		with("context_window: 128k"):     "context_window",
		with("apis: [images]"):           "must be among",
		with("unbilled_statuses: [200]"): "between 400 and 599",
		with("key_file: k, key_env: K"):  "not both",
		with("upstream_model: m"):        "needs model",
		with("limit_field: n_predict"):   "limit_field",
		with("key_header: 'a: b'"):       "key_header",
		with("timeout: 13h"):             "timeout",
		with("model: m}, {name: a"):      "listed twice",
		with("model: 'two words'"):       "without spaces",

		strings.Replace(one, "//", "//u:secret@", 1):           "must not contain credentials",
		one + "aliases: [{name: x, deployments: [{name: b}]}]": `no deployment "b"`,
		one + "aliases: [{name: x, deployments: [{name: a}]}]": "needs a model",
	} {
		if _, err := loadConfig(t, settings); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want %q", settings, err, want)
		}
	}
}

func TestPlainHTTPOnlyOnLoopback(t *testing.T) {
	c, err := loadConfig(t, "deployments: [{name: a, url: 'http://a'}]")
	if err != nil {
		t.Fatal(err)
	}
	c.Listen = ":7480"
	if err := c.complete(); err == nil {
		t.Error("plain HTTP on all interfaces was accepted")
	}
	c.TLS.Disabled = true
	if err := c.complete(); err != nil {
		t.Error(err)
	}
}
