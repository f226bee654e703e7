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
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/messaging/messagesidecar"
	"github.com/creto-systems/creto/meter/enforce/sidecar"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/compat/internal/sso"
	"github.com/creto-systems/creto/test/lane"
)

const restRules = "proto/creto/v1/rest.yaml"

// The routes that the release's docs show and that are not in rest.yaml, by listener.
// GET /spine/witnessed answers 404 until a witness has cosigned, so test/witness covers it.
var (
	apiRoutes = []string{
		"GET /v1/openapi.json",
		"GET /v1/openapi3.json",
		"GET /v1/tenants/{tenant}/watch",
		"POST /v1/tenants/{tenant}/usage",
		"POST /v1/events",
		"POST /openmeter/api/v1/events",
		"GET /openmeter/api/v1/meters/{meter}/query",
		"POST /openmeter/api/v1/meters/{meter}/query",
		"GET /openmeter/api/v1/subjects/{subject}/entitlements/{feature}/value",
		"GET /openmeter/api/v1/customers/{subject}/entitlements/{feature}/value",
		"GET /openmeter/api/v2/customers/{subject}/entitlements/{feature}/value",
		"GET /openmeter/api/v1/customers/{subject}/access",
		"GET /openmeter/api/v1/meters",
		"GET /openmeter/api/v1/meters/{meter}",
		"GET /openmeter/api/v1/events",
		"POST /lago/api/v1/events",
		"POST /lago/api/v1/events/batch",
		"GET /lago/api/v1/events/{id}",
		"GET /lago/api/v1/customers/{customer}/current_usage",
		"GET /lago/api/v1/billable_metrics",
		"GET /lago/api/v1/billable_metrics/{code}",
		"POST /hooks/stripe/{tenant}",
		"POST /hooks/slack/{tenant}/{channel}",
		"POST /hooks/webhook/{tenant}/{channel}",
		"GET " + emailPage,
		"POST " + emailPage,
		"GET /oauth/tenants/{tenant}/jwks",
	}
	consoleRoutes = under("/console",
		"GET /", "GET /signin", "GET /t/{tenant}/", "GET /t/{tenant}/requests/{id}", "GET /t/{tenant}/connections/{server}/callback",
	)
	oidcRoutes = slices.Concat(
		under("/console/oidc/{tenant}", "GET /signin", "GET /callback"),
		under("/oauth", "GET /metadata"),
		under("/oauth/tenants/{tenant}", "GET /metadata", "GET /authorize", "POST /device", "POST /token", "POST /revoke"),
		under("/oauth/tenants/{tenant}", "POST /register", "POST /status", "POST /consent"),
	)
	gatewayRoutes = []string{
		"GET /healthz", "GET /v1/models", "POST /v1/chat/completions", "POST /v1/responses",
		"POST /v1/embeddings", "POST /v1/messages", "POST /v1/messages/count_tokens",
		"GET /readyz", "GET /v1/models/{id}", "GET /inference-profiles", "POST /v1/responses/compact", "POST /v1/responses/input_tokens",
		"POST /model/{id}/invoke", "POST /model/{id}/invoke-with-response-stream", "POST /model/{id}/count-tokens",
		"POST /model/{id}/converse", "POST /model/{id}/converse-stream",
		"POST /v1beta/models/{id}:generateContent", "POST /v1beta/models/{id}:streamGenerateContent", "POST /v1beta/models/{id}:countTokens",
		"POST " + vertexModel + ":rawPredict", "POST " + vertexModel + ":streamRawPredict",
		"POST /v1beta/models/{id}:embedContent", "POST /v1beta/models/{id}:batchEmbedContents", "POST /v1beta/models/{id}:predict",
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
		"POST /v1/messages/info", "POST /v1/messages/send", "POST /v1/messages/receive",
		"POST /v1/messages/ack", "POST /v1/messages/status", "POST /v1/messages/disclose",
	}
)

const vertexModel = "/v1/projects/{project}/locations/{location}/publishers/anthropic/models/{id}"

// routeFixture is the cluster that the probed nodes open.
var routeFixture = releases[len(releases)-1]

// emailPage answers every method.
const emailPage = "/hooks/email/{tenant}/{channel}/{request}/{human}"

// under puts a prefix before the path of each route.
func under(prefix string, routes ...string) []string {
	for i, route := range routes {
		routes[i] = strings.Replace(route, " ", " "+prefix, 1)
	}
	return routes
}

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
	failOnBreaks(t, breaks(readText(t, moduleRoot, restRules)))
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

// TestNodeRoutes requests those routes, and every route of rest.yaml, from a running node.
func TestNodeRoutes(t *testing.T) {
	lane.Integration(t)
	dir := unpack(t, routeFixture)
	renew(t, dir)
	enableStripeHook(t, dir)
	c := start(t, dir, resumeClock(t, routeFixture))
	defer c.stop()
	ready, err := c.Ready()
	check(t, err)

	api := apiRoutes
	for route := range bindings(t, readText(t, moduleRoot, restRules)) {
		api = append(api, route)
	}
	// Without a token or a session, no request changes state or opens a stream.
	c.serves(ready.API, "", api)
	c.serves(strings.TrimSuffix(ready.ConsoleURL, "/console/"), "", consoleRoutes)
	c.serves(strings.TrimSuffix(ready.SpineURL, "/spine"), c.ReadToken, readRoutes)
	c.serves(ready.Metrics[0], "", metricsRoutes)
}

// TestOIDCRoutes needs a node of its own, because configuring a provider turns off the
// development console's sign-in. SCIM and the MCP gateway's metadata need the provider too.
func TestOIDCRoutes(t *testing.T) {
	lane.Integration(t)
	dir := unpack(t, routeFixture)
	renew(t, dir)
	configure(t, dir, func(c *datadir.Config) { c.Console = sso.Console(tenantOf(t, dir)) })
	enableSCIMAndMCP(t, dir, dir)
	c := start(t, dir, resumeClock(t, routeFixture))
	defer c.stop()
	url, vars := c.Servers()[0].APIURL(), readAbout(t, routeFixture).Vars
	c.serves(url, "", oidcRoutes)

	// These handlers own a whole prefix, so only the exact status shows that a route exists. The
	// requests have no body. Those that delete come last.
	scim, agent := readText(t, dir, "scim.token"), readText(t, dir, "frank.token")
	for _, r := range []struct {
		token  string
		want   int
		routes []string
	}{
		{"", http.StatusUnsupportedMediaType, []string{"POST /grpc/creto.v1.LedgerService/GetTrust"}},
		{"", http.StatusOK, under("/.well-known",
			"GET /oauth-authorization-server/oauth/tenants/"+c.Tenant.String(), "GET /oauth-protected-resource/mcp/wiki",
		)},
		{agent, http.StatusOK, []string{"GET /mcp"}},
		{agent, http.StatusUnsupportedMediaType, []string{"POST /mcp/wiki", "POST /mcp/wiki/"}},
		{agent, http.StatusBadRequest, []string{"GET /mcp/wiki", "DELETE /mcp/wiki"}},
		{agent, http.StatusNotFound, []string{"POST /mcp/missing", "POST /mcp/wiki/missing"}},
		{scim, http.StatusOK, under("/scim/v2",
			"GET /ServiceProviderConfig", "GET /ResourceTypes", "GET /ResourceTypes/User", "GET /Schemas",
			"GET /Schemas/urn:ietf:params:scim:schemas:core:2.0:User",
			"GET /Users", "GET /Users/$GRACE", "GET /Groups", "GET /Groups/$GROUP",
		)},
		{scim, http.StatusBadRequest, under("/scim/v2",
			"POST /Users", "PUT /Users/$GRACE", "PATCH /Users/$GRACE", "POST /Groups", "PUT /Groups/$GROUP", "PATCH /Groups/$GROUP",
		)},
		{scim, http.StatusNotFound, under("/scim/v2", "GET /Missing")},
		{scim, http.StatusNoContent, under("/scim/v2", "DELETE /Users/$GRACE", "DELETE /Groups/$GROUP")},
	} {
		for _, route := range r.routes {
			method, path, _ := strings.Cut(os.Expand(route, func(name string) string { return vars[name] }), " ")
			if got, text := request(t, method, url+path, r.token, ""); got != r.want {
				t.Errorf("%s: got %d %s, want %d", route, got, text, r.want)
			}
		}
	}
}

// TestGatewayRoutes requests every released route from a running inference gateway.
func TestGatewayRoutes(t *testing.T) {
	lane.E2E(t)
	dir := unpack(t, routeFixture)
	renew(t, dir)
	u := &user{start(t, dir, resumeClock(t, routeFixture)), cli{currentBinary(t), dir, readAbout(t, routeFixture).Vars}}
	defer u.stop()
	g := u.startGateway()
	defer g.stop()
	u.serves(strings.TrimSuffix(g.URL, "/v1"), "", gatewayRoutes)
	u.serves(strings.TrimSuffix(g.MetricsURL, "/metrics"), "", []string{"GET /metrics", "GET /readyz"})
}

var routeParameter = regexp.MustCompile(`\{\w+\}`)

// serves checks that a listener has each route, and that the check rejects routes that it lacks.
func (c *running) serves(url, token string, routes []string) {
	t := c.t
	t.Helper()
	probe := func(route string) error {
		method, path, _ := strings.Cut(routeParameter.ReplaceAllString(route, c.Tenant.String()), " ")
		code, body := request(t, method, url+path, token, "")
		// A handler may answer 404 too, but not with a router's text.
		prefix, _, _ := strings.Cut(path[1:], "/")
		_, unrouted := request(t, method, url+"/"+prefix+"/no/such/route", token, "")
		if code == http.StatusNotFound && (body == unrouted || strings.Contains(body, "No such route")) || code == http.StatusMethodNotAllowed || code >= 500 {
			return fmt.Errorf("status %d: %s", code, body)
		}
		return nil
	}
	// Checkpoints and the audit statement appear some time after the start.
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for _, route := range routes {
		if err := probe(route); err != nil {
			if cluster.Eventually(ctx, 2*time.Minute, route, func(context.Context) error { return probe(route) }) != nil {
				t.Errorf("%s: %v", route, err)
			}
		}
		method, path, _ := strings.Cut(route, " ")
		if path != emailPage && probe("PATCH "+path) == nil || method != "OPTIONS" && probe(strings.TrimSuffix(route, "/")+"/no/such/route") == nil {
			t.Errorf("%s: the probe also accepts a wrong method or path", route)
		}
	}
	t.Logf("%d routes at %s", len(routes), url)
}

// enableStripeHook configures Stripe for the tenant; the webhook answers 404 otherwise.
func enableStripeHook(t *testing.T, dir string) {
	t.Helper()
	stripe := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(stripe.Close)
	secret := filepath.Join(dir, "stripe-secret")
	check(t, os.WriteFile(secret, []byte("test\n"), 0o600))
	configure(t, dir, func(c *datadir.Config) {
		c.Stripe = []datadir.StripeConfig{{Tenant: tenantOf(t, dir), KeyFile: secret, WebhookSecretFile: secret, URL: stripe.URL}}
	})
}

// tenantOf returns the main tenant of a cluster directory.
func tenantOf(t *testing.T, dir string) nhi.ID {
	t.Helper()
	key, _, err := keyfile.Read(filepath.Join(dir, "tenant/authority.key"), nil)
	check(t, err)
	return key.Tenant
}

// TestSidecarRoutes asks the sidecar which methods each released path allows.
func TestSidecarRoutes(t *testing.T) {
	handler := sidecar.New(sidecar.Config{Messages: messagesidecar.New(messagesidecar.Config{})})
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
	if served("PATCH /v1/allow") || served("POST /v1/missing") || served("POST /v1/messages/missing") {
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
	resp, err := http.DefaultTransport.RoundTrip(req) // follows no redirect
	check(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	check(t, err)
	return resp.StatusCode, string(text)
}
