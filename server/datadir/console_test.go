package datadir

import (
	"errors"
	"strings"
	"testing"
)

func TestConsoleOrigin(t *testing.T) {
	for text, want := range map[string]string{
		"https://Creto.Example.org:443/console/": "https://creto.example.org",
		"https://creto.example.org:8443":         "https://creto.example.org:8443",
		"http://localhost:7404/":                 "http://localhost:7404",
	} {
		if got := (&ConsoleConfig{URL: text}).Origin(); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestConsoleConfigErrors(t *testing.T) {
	const url, tenant = "url: https://a.example, ", "tenant: aaaaaaaaaaaaaaaaaaaaaaaaay"
	for text, want := range map[string]string{
		`url: creto.example.org`:                                        "is not a URL",
		`url: "http://creto.example.org"`:                               "must use https://",
		`url: "https://10.0.0.1"`:                                       "host name",
		`url: "https://a.example/creto"`:                                "only a scheme, host and port",
		`url: "https://a.example:70000"`:                                "invalid port",
		`single_port: true`:                                             "single_port needs console.url",
		`oidc: [{` + tenant + `}]`:                                      "needs console.url",
		url + `oidc: [{` + tenant + `}]`:                                "oidc[0].client_id is missing",
		url + `oidc: [{issuer: "http://id.example"}]`:                   "must be an https:// URL",
		url + `oidc: [{issuer: "https://id.example/.well-known/open"}]`: "must not include /.well-known/",
		url + `oidc: [{` + tenant + `}, {` + tenant + `}]`:              "oidc[1].tenant is missing or duplicated",
	} {
		c, err := ParseConfig([]byte("console: {" + text + "}"))
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(c.Console.check()...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
