package secrets

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/internal/yamlfile"
)

const marker = "s3cr3t-marker"

func open(dir, text string) (*Store, error) {
	cfg := Config{Dir: dir}
	if err := yamlfile.DecodeConfig([]byte(text), &cfg); err != nil {
		return nil, err
	}
	return Open(cfg)
}

// openSecret returns the secret named key.
func openSecret(t *testing.T, dir, format string, args ...any) *Secret {
	t.Helper()
	store, err := open(dir, fmt.Sprintf(format, args...))
	if err != nil {
		t.Fatal(err)
	}
	s, _ := store.Get("key")
	return s
}

func write(t *testing.T, dir, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func wantValue(t *testing.T, s *Secret, want string) {
	t.Helper()
	if got, err := s.Value(t.Context()); err != nil || string(got) != want {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}

func wantError(t *testing.T, s *Secret, want string) {
	t.Helper()
	if got, err := s.Value(t.Context()); got != nil || err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), marker) {
		t.Errorf("got %q, %v, want an error with %q and without the value", got, err, want)
	}
}

func TestInvalidConfig(t *testing.T) {
	const server = "vault: {address: 'https://vault.test', token_file: t}\n"
	for text, want := range map[string]string{
		"items: {Key: {file: f, hosts: [a.test]}}":                                 "the name must",
		"items: {key: {file: f}}":                                                  "set hosts",
		"items: {key: {hosts: [a.test]}}":                                          "either file or vault",
		"items: {1key: {file: f, hosts: [a.test]}}":                                `env "1KEY"`,
		"items: {key: {file: f, delivery: disk}}":                                  "proxy or memory",
		"items: {key: {file: f, delivery: memory, ttl: -1s}}":                      "negative",
		"items: {key: {file: f, delivery: memory, hosts: [a.test]}}":               "cannot limit",
		"items: {key: {file: f, hosts: ['*']}}":                                    "DNS name",
		"items: {key: {file: f, hosts: ['*.test']}}":                               "DNS name",
		"items: {key: {file: f, hosts: ['a.test:443']}}":                           "DNS name",
		"items: {key: {file: f, hosts: [192.0.2.1]}}":                              "DNS name",
		"items: {key: {file: f, hosts: [a.test], ports: [0]}}":                     "ports must",
		"items: {key: {file: f, hosts: [a.test], methods: [get]}}":                 "upper case",
		"items: {key: {file: f, hosts: [a.test], paths: ['/v1/*']}}":               "without wildcards",
		"items: {key: {delivery: memory, vault: {path: p, field: f}}}":             "set secrets.vault",
		server + "items: {key: {delivery: memory, vault: {path: p}}}":              "a path and a field",
		server + "items: {k: {delivery: memory, vault: {path: ../p, field: f}}}":   "dot segment",
		server + "items: {k: {delivery: memory, vault: {path: p,field: f,kv: 3}}}": "1 or 2",
		"vault: {address: 'http://vault.test', token_file: t}":                     "must use https",
		"vault: {address: 'https://vault.test'}":                                   "token_file",
		"vault: {address: 'https://vault.test', token_file: t, ca_file: none}":     "ca_file",
	} {
		if _, err := open(t.TempDir(), text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestMatches(t *testing.T) {
	s := openSecret(t, "", "items: {key: {file: f, hosts: [api.test, '*.cdn.test'], ports: [443], methods: [GET], paths: [/v1, /files/]}}")
	for request, want := range map[string]bool{
		"api.test 443 GET /v1": true, "api.test 443 GET /v1/a%2Fb": true, "a.b.cdn.test 443 GET /files/a..b": true,
		"cdn.test 443 GET /v1": false, "xcdn.test 443 GET /v1": false, "x.api.test 443 GET /v1": false, "api.test.other.test 443 GET /v1": false,
		"api.test 80 GET /v1": false, "api.test 443 POST /v1": false, "api.test 443 GET /v10": false, "api.test 443 GET /files": false,
		"api.test 443 GET /v1/../admin": false, "api.test 443 GET /v1/%2e%2E/admin": false, "api.test 443 GET /v1/%252e%252e/admin": false,
		"api.test 443 GET /v1/..;/admin": false, "api.test 443 GET /v1/a%5c..%5c..": false, "api.test 443 GET /v1%2fa": false,
	} {
		var host, method, path string
		var port uint16
		fmt.Sscan(request, &host, &port, &method, &path)
		if got := s.Matches(host, port, method, path); got != want {
			t.Errorf("%s: got %t, want %t", request, got, want)
		}
	}
}

func TestFileValues(t *testing.T) {
	dir := t.TempDir()
	secret := func(text, options string) *Secret {
		write(t, dir, "f", text)
		return openSecret(t, dir, "items: {key: {file: f, %s}}", options)
	}
	const proxy, memory = "hosts: [a.test]", "delivery: memory"
	wantValue(t, secret(marker+"\n", proxy), marker)
	wantValue(t, secret("\ufeff"+marker+"\r\n", proxy), marker)
	wantValue(t, secret("a\x00\r\nb\n\n", memory), "a\x00\r\nb\n")
	wantError(t, secret(marker+"\r\nHost: b", proxy), "control character")
	wantError(t, secret("\n", memory), "1 to 65536 bytes")
	wantError(t, secret(strings.Repeat("a", MaxValue)+"\r\nb", memory), "1 to 65536 bytes")
	wantError(t, openSecret(t, dir, "items: {key: {file: ., delivery: memory}}"), "not a regular file")

	s := secret(marker, proxy)
	value, _ := s.Value(t.Context())
	clear(value)
	wantValue(t, s, marker)
	encoded, err := json.Marshal(s)
	shown := fmt.Sprintf("%v %+v %#v %s", s, *s, *s, encoded)
	if err != nil || strings.Contains(shown, marker) || strings.Contains(shown, strings.Trim(fmt.Sprint([]byte(marker)), "[]")) {
		t.Errorf("got %s, %v, want no value", shown, err)
	}
}

func TestRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		s := openSecret(t, dir, "items: {key: {file: f, delivery: memory}}")
		wantError(t, s, "no such file")
		write(t, dir, "f", "old")
		wantError(t, s, "no such file")
		time.Sleep(retryTime)
		wantValue(t, s, "old")
		write(t, dir, "f", "new")
		wantValue(t, s, "old")
		time.Sleep(cacheTime)
		wantValue(t, s, "new")
		os.Remove(filepath.Join(dir, "f"))
		time.Sleep(cacheTime)
		wantError(t, s, "no such file")
	})
}

func TestCancellationIsNotCached(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	read := cached(func(ctx context.Context) ([]byte, error) { cancel(); return []byte("v"), ctx.Err() }, cacheTime)
	if _, err := read(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want a cancellation", err)
	}
	if _, err := read(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestVault(t *testing.T) {
	var leaked atomic.Bool
	other := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { leaked.Store(true) }))
	defer other.Close()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Vault-Token") != "current" || r.Header.Get("X-Vault-Namespace") != "team" {
			http.Error(w, marker, http.StatusForbidden)
			return
		}
		switch r.URL.Path {
		case "/v1/secret/data/ci/a b?":
			fmt.Fprintf(w, `{"data":{"data":{"token":%q,"number":1},"metadata":{"version":3}}}`, marker)
		case "/v1/old/ci":
			fmt.Fprintf(w, `{"data":{"token":%q}}`, marker)
		case "/v1/old/moved":
			http.Redirect(w, r, "/v1/old/ci", http.StatusTemporaryRedirect)
		case "/v1/secret/data/standby":
			http.Redirect(w, r, other.URL, http.StatusTemporaryRedirect)
		case "/v1/secret/data/large":
			w.Write(make([]byte, maxVaultResponse+1))
		case "/v1/secret/data/text":
			fmt.Fprint(w, marker)
		case "/v1/secret/data/sealed":
			http.Error(w, marker, http.StatusServiceUnavailable)
		default:
			http.NotFound(w, r)
		}
	}))
	defer server.Close()
	dir := t.TempDir()
	write(t, dir, "ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	const config = "vault: {address: %q, token_file: token, namespace: team, ca_file: %q}\nitems: {key: {hosts: [a.test], vault: {%s}}}"
	secret := func(key string) *Secret { return openSecret(t, dir, config, server.URL, "ca.pem", key) }

	write(t, dir, "token", "expired\n")
	early, late := secret("path: 'ci/a b?', field: token"), secret("path: 'ci/a b?', field: token")
	wantError(t, early, "permission denied")
	write(t, dir, "token", "current\n")
	wantValue(t, late, marker)
	wantValue(t, secret("mount: old, kv: 1, path: ci, field: token"), marker)
	wantValue(t, secret("mount: old, kv: 1, path: moved, field: token"), marker)
	wantError(t, secret("path: 'ci/a b?', field: number"), "not a string")
	wantError(t, secret("path: 'ci/a b?', field: other"), "is missing")
	for path, want := range map[string]string{"standby": "redirects", "large": "larger than", "text": "version 2", "sealed": "503", "none": "not found"} {
		wantError(t, secret("field: token, path: "+path), want)
	}
	wantError(t, openSecret(t, dir, config, server.URL, "", "path: p, field: f"), "certificate")
	if leaked.Load() {
		t.Error("the client followed a redirect to another server")
	}
}

func FuzzParseField(f *testing.F) {
	f.Add([]byte(`{"data":{"data":{"f":"v"}}}`))
	f.Add([]byte(`{"data":{"data":null}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		if _, err := parseField(body, VaultKey{KV: 2, Field: "f"}); err == nil && !json.Valid(body) {
			t.Errorf("got a value from %q, which is not JSON", body)
		}
	})
}
