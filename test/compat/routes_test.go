package compat

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/meter/enforce/sidecar"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/lane"
)

const restRules = "proto/creto/v1/rest.yaml"

// The routes that the release registers in Go code instead of rest.yaml, by listener.
// GET /spine/witnessed answers 404 until a witness has cosigned, so test/witness covers it.
var (
	apiRoutes = []string{
		"GET /v1/openapi.json",
		"GET /v1/tenants/{tenant}/watch",
		"POST /v1/tenants/{tenant}/usage",
		"POST /v1/events",
		"POST /openmeter/api/v1/events",
		"GET /openmeter/api/v1/meters/{meter}/query",
		"POST /openmeter/api/v1/meters/{meter}/query",
		"POST /lago/api/v1/events",
		"POST /lago/api/v1/events/batch",
		"POST /hooks/stripe/{tenant}",
	}
	readRoutes = []string{
		"GET /trust.txt",
		"GET /spine/audit",
		"GET /spine/checkpoint",
		"HEAD /spine/checkpoint",
		"OPTIONS /spine/checkpoint",
		"GET /spine/tile/0/000.p/1",
		"GET /spine/tile/entries/000.p/1",
		"GET /t/{tenant}/checkpoint",
		"GET /t/{tenant}/tile/0/000.p/1",
		"GET /t/{tenant}/tile/entries/000.p/1",
	}
	metricsRoutes = []string{
		"GET /metrics", "GET /livez", "GET /readyz", "GET /debug/goroutines", "GET /debug/log",
	}
	sidecarRoutes = []string{
		"POST /v1/allow", "POST /v1/spend", "POST /v1/hold", "POST /v1/settle", "POST /v1/report",
		"GET /v1/status", "GET /v1/healthz", "GET /metrics",
	}
)

// TestRouteBindings checks that each released route still maps to the same RPC and body.
func TestRouteBindings(t *testing.T) {
	lane.Integration(t)
	released := readText(t, releaseSource(t), restRules)
	breaks := func(rules string) (out []string) {
		current := bindings(t, rules)
		for route, want := range bindings(t, released) {
			if got := current[route]; got != want {
				out = append(out, fmt.Sprintf("%s: got %q, want %q", route, got, want))
			}
		}
		return out
	}
	for _, change := range breaks(readText(t, moduleRoot, restRules)) {
		t.Error(change)
	}
	for _, e := range []edit{
		{"  rules:\n", "  rules:\n    - {selector: Added, get: /v1/added}\n", ""},
		{"get: /v1/trust", "get: /v1/keys", "GET /v1/trust"},
		{"get: /v1/trust", "post: /v1/trust", "GET /v1/trust"},
		{"LedgerService.GetTrust", "LedgerService.GetHeads", "GET /v1/trust"},
		{`body: "*"`, "body: usage", "/usage"},
	} {
		e.expect(t, breaks(e.apply(t, released)))
	}
}

// bindings maps each "METHOD /path" of a rest.yaml to its RPC and body fields.
func bindings(t *testing.T, text string) map[string]string {
	t.Helper()
	type rule struct {
		Selector, Body string
		ResponseBody   string            `yaml:"response_body"`
		Additional     []rule            `yaml:"additional_bindings"`
		Paths          map[string]string `yaml:",inline"` // by method
	}
	var file struct{ HTTP struct{ Rules []rule } }
	check(t, yaml.Unmarshal([]byte(text), &file))
	routes := make(map[string]string)
	for _, r := range file.HTTP.Rules {
		for _, b := range append(r.Additional, r) {
			for method, path := range b.Paths {
				routes[strings.ToUpper(method)+" "+path] = r.Selector + "(" + b.Body + ")" + b.ResponseBody
			}
		}
	}
	return routes
}

// TestNodeRoutes requests every released route from a running node.
func TestNodeRoutes(t *testing.T) {
	lane.Integration(t)
	dir := unpack(t, baseline)
	renew(t, dir)
	enableStripeHook(t, dir)
	c := start(t, dir, resumeClock(t, baseline))
	defer c.stop()
	ready, err := c.Ready()
	check(t, err)

	api := apiRoutes
	for route := range bindings(t, readText(t, releaseSource(t), restRules)) {
		api = append(api, route)
	}
	parameter := regexp.MustCompile(`\{\w+\}`)
	for _, listener := range []struct {
		url, token string
		routes     []string
	}{
		// Without a token, no API request changes state or opens a stream.
		{ready.API, "", api},
		{strings.TrimSuffix(ready.SpineURL, "/spine"), c.ReadToken, readRoutes},
		{ready.Metrics[0], "", metricsRoutes},
	} {
		probe := func(route string) error {
			method, path, _ := strings.Cut(parameter.ReplaceAllString(route, ready.Tenant), " ")
			code, body := request(t, method, listener.url+path, listener.token, "")
			// A handler may answer 404 too, but not with the router's text.
			prefix, _, _ := strings.Cut(path[1:], "/")
			_, unrouted := request(t, method, listener.url+"/"+prefix+"/no/such/route", listener.token, "")
			if code == http.StatusNotFound && body == unrouted || code == http.StatusMethodNotAllowed || code >= 500 {
				return fmt.Errorf("status %d: %s", code, body)
			}
			return nil
		}
		for _, route := range listener.routes {
			// Checkpoints and the audit statement appear some time after the start.
			check(t, cluster.Eventually(t.Context(), 2*time.Minute, route, func(context.Context) error {
				return probe(route)
			}))
			method, path, _ := strings.Cut(route, " ")
			if probe("PATCH "+path) == nil || method != "OPTIONS" && probe(route+"/no/such/route") == nil {
				t.Errorf("%s: the probe also accepts a wrong method or path", route)
			}
		}
		t.Logf("%d routes at %s", len(listener.routes), listener.url)
	}
}

// enableStripeHook configures Stripe for the tenant; the webhook answers 404 otherwise.
func enableStripeHook(t *testing.T, dir string) {
	t.Helper()
	stripe := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(stripe.Close)
	key, _, err := keyfile.Read(filepath.Join(dir, "tenant/authority.key"), nil)
	check(t, err)
	secret := filepath.Join(dir, "stripe-secret")
	check(t, os.WriteFile(secret, []byte("test\n"), 0o600))
	configure(t, dir, func(c *datadir.Config) {
		c.Stripe = []datadir.StripeConfig{{Tenant: key.Tenant, KeyFile: secret, WebhookSecretFile: secret, URL: stripe.URL}}
	})
}

// TestSidecarRoutes asks the sidecar which methods each released path allows.
func TestSidecarRoutes(t *testing.T) {
	handler := sidecar.New(sidecar.Config{})
	served := func(route string) bool {
		method, path, _ := strings.Cut(route, " ")
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest(http.MethodOptions, path, nil))
		return strings.Contains(w.Header().Get("Allow"), method)
	}
	for _, route := range sidecarRoutes {
		if !served(route) {
			t.Errorf("%s: removed", route)
		}
	}
	if served("PATCH /v1/allow") || served("POST /v1/missing") {
		t.Error("the probe also accepts a wrong method or path")
	}
}

// request sends an HTTP request and returns the status and body of the response.
func request(t *testing.T, method, url, token, body string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	check(t, err)
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := http.DefaultClient.Do(req)
	check(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	check(t, err)
	return resp.StatusCode, string(text)
}
