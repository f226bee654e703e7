package gateway

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
)

// at sends a request to a path outside the base URL.
func (g *gateway) at(a *agent, path string, r request) *reply {
	g.s.t.Helper()
	root := &gateway{s: g.s}
	root.ready.Store(&readyFile{InferenceURL: strings.TrimSuffix(g.ready.Load().InferenceURL, "/v1") + path})
	return root.send(a, r)
}

// awaitReadiness waits until /readyz starts with a word.
func (g *gateway) awaitReadiness(word string) {
	g.s.t.Helper()
	waitFor(g.s.t, "/readyz to say "+word, func() bool {
		reply := g.at(&agent{}, "", request{method: http.MethodGet, api: "/readyz"})
		return bytes.HasPrefix(reply.body, []byte(word)) && (reply.StatusCode == http.StatusOK) == (word == "ready")
	})
}

func (g *gateway) hasMetric(line string) bool {
	return bytes.Contains(g.metrics(), []byte("\ncreto_inference_"+line+"\n"))
}

// reload sends SIGHUP and waits until the gateway has counted n reloads with a result.
func (g *gateway) reload(result string, n int) {
	g.s.t.Helper()
	must(g.s.t, g.cmd.Process.Signal(syscall.SIGHUP))
	waitFor(g.s.t, "a reload", func() bool { return g.hasMetric(fmt.Sprintf("reloads_total{result=%q} %d", result, n)) })
}

func contains(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("got %s, want it to contain %q", got, want)
	}
}

func routesFitEveryClient(t *testing.T, s *scenario) {
	_, g := s.basic()
	a := s.newAgent(dollar)
	for _, prefix := range []string{"", "/v1/", "/v1/v1"} {
		for _, api := range textAPIs {
			equal(t, prefix+api, g.at(a, prefix, request{api: api}).StatusCode, http.StatusOK)
		}
	}
	for _, path := range []string{"/", "/healthz", "/readyz"} {
		equal(t, "HEAD "+path, g.at(&agent{}, "", request{method: http.MethodHead, api: path}).StatusCode, http.StatusOK)
	}
	model := request{method: http.MethodGet, api: "/models/" + provider.Large}
	contains(t, string(g.succeed(a, model).body), `"id":"`+provider.Large+`"`)
	g.fail(&agent{}, model, http.StatusUnauthorized, "invalid_api_key")
	g.fail(a, request{method: http.MethodGet, api: "/models/vendor%2Funpriced"}, http.StatusNotFound, "model_not_found")
	contains(t, string(g.fail(a, request{api: "/files"}, http.StatusNotFound, "not_found").body), "/responses/compact")
	upgrade := map[string]string{"Connection": "Upgrade", "Upgrade": "websocket"}
	g.fail(a, request{method: http.MethodGet, api: responses, header: upgrade}, http.StatusUpgradeRequired, "websocket_unsupported")

	var zipped bytes.Buffer
	w := gzip.NewWriter(&zipped)
	_, err := w.Write(request{}.encode())
	must(t, err)
	must(t, w.Close())
	g.succeed(a, request{body: zipped.String(), header: map[string]string{"Content-Encoding": "gzip"}})
}

func refusalStopsEachClient(t *testing.T, s *scenario) {
	_, g := s.basic()
	a := s.newAgent(1)
	var refusal *reply
	for userAgent, status := range map[string]int{"claude-cli/2.1.0 (external, cli)": 402, "Anthropic/Python 2.0.0": 400} {
		header := map[string]string{"User-Agent": userAgent}
		g.fail(a, request{api: messages, header: header, model: "unpriced"}, status, "model_not_priced")
		g.fail(a, request{api: messages, header: header, fields: object{"n_predict": 9}}, status, "unbounded_request")
		g.fail(a, request{api: messages, header: header, body: "{}"}, http.StatusBadRequest, "invalid_request")
		refusal = g.fail(a, request{api: messages, header: header}, status, "budget_exceeded")
	}
	command := regexp.MustCompile("`creto (budget raise [^`]+)`").FindSubmatch(refusal.body)
	if command == nil {
		t.Fatalf("got %s, want a command that raises the budget", refusal)
	}
	s.run(t, append(strings.Fields(string(command[1])), "--as", "tenant/authority.key")...)
	g.succeed(a, request{api: messages})
}

// stalledUploadsStarveNobody takes ten seconds, the time after which an upload counts as stalled.
func stalledUploadsStarveNobody(t *testing.T, s *scenario) {
	_, g := s.basic()
	stalling, other := s.newAgent(dollar), s.newAgent(dollar)
	base, err := url.Parse(g.ready.Load().InferenceURL)
	must(t, err)
	stall := func() net.Conn {
		conn, err := net.Dial("tcp", base.Host)
		must(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		_, err = io.WriteString(conn, "POST /v1/responses HTTP/1.1\r\nHost: gateway\r\nContent-Length: 33554432\r\nAuthorization: Bearer "+stalling.token+"\r\n\r\n{")
		must(t, err)
		return conn
	}
	status := func(conn net.Conn) int {
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		must(t, err)
		must(t, conn.Close())
		_ = resp.Body.Close() // the connection is closed
		return resp.StatusCode
	}
	first := stall()
	for range 39 {
		stall()
	}
	waitFor(t, "the uploads to stall", func() bool { return g.hasMetric("open_requests 40") })
	g.succeed(other, request{size: 10_000})

	s.run(t, "agent", "revoke", stalling.name)
	equal(t, "status of a stalled upload", status(first), http.StatusRequestTimeout)
	// The cached token has expired by now, so the gateway refuses it without waiting for a body.
	waitFor(t, "the revoked key to be refused", func() bool { return status(stall()) == http.StatusUnauthorized })
}

func reloadKeepsRunningCalls(t *testing.T, s *scenario) {
	before, g := s.basic()
	after, a := s.newProvider(), s.newAgent(dollar)
	running := g.startStream(a, request{}, "a")

	config := withFallback(deployment("next", after, object{"model": provider.Small}))
	config["wait"] = "59s"
	g.configure(config)
	records := func() int { return len(strings.Fields(s.run(t, "event", "list", "--kind", "upstream.record", "-q"))) }
	atStart := records()
	g.reload("success", 1)
	equal(t, "a record at the start, and another of the reload", atStart > 0 && records() > atStart, true)
	equal(t, "deployment", g.succeed(a, smart).Header.Get("Creto-Deployment"), "next")
	g.fail(a, request{}, http.StatusNotFound, "model_not_found")

	g.configure(passThrough(before, object{"url": "nowhere"}))
	g.reload("failure", 1)
	equal(t, "a failure in the metrics", g.hasMetric("last_reload_successful 0"), true)
	g.succeed(a, smart)
	log := string(readFiles(t, g.path("log")))
	contains(t, log, "url must start with")
	if !regexp.MustCompile(`need a restart.*settings\W+wait\b`).MatchString(log) {
		t.Errorf("got %s, want a warning that wait needs a restart", log)
	}

	must(t, g.cmd.Process.Signal(syscall.SIGTERM))
	waitFor(t, "the gateway to drain", func() bool { return g.hasMetric("ready 0") })
	before.Release("a")
	running.finishStream(t)
	<-g.done
	g.configure(config)
	g.start()
}

func revokedGatewayTokenIsRenewed(t *testing.T, s *scenario) {
	dir := t.TempDir()
	register := func() { s.run(t, "inference", "register", "--name", "renewed", "--dir", dir) }
	register()
	config := passThrough(s.newProvider(), nil)
	config["cluster"] = object{"addresses": s.cluster.Addrs(), "ca_file": dir + "/ca.pem", "key_file": dir + "/gateway.key", "token_file": dir + "/gateway.token"}
	g, a := s.newGateway(config), s.newAgent(dollar)
	g.awaitReadiness("ready")

	s.run(t, "token", "revoke", fmt.Sprintf("%x", sha256.Sum256(bytes.TrimSpace(readFiles(t, dir+"/gateway.token")))), "--as", "tenant/authority.key")
	g.awaitReadiness("gateway_token_invalid")
	contains(t, string(g.fail(a, request{}, http.StatusServiceUnavailable, "ledger_unavailable").body), "creto inference register")
	report, _ := s.try(t.Context(), "doctor") // the check fails
	contains(t, report, "has no valid token")

	writeFile(t, dir+"/gateway.token", a.token)
	g.reload("failure", 1)
	register()
	g.reload("success", 1)
	g.awaitReadiness("ready")
	g.succeed(a, request{})
}

// outageIsReportedAndResolved follows docs/runbooks/gateway.md.
func outageIsReportedAndResolved(t *testing.T, s *scenario) {
	p := s.newProvider()
	g, a := s.newGateway(object{"deployments": []object{deployment("outage", p, nil)}}), s.newAgent(dollar)
	for range 2 {
		equal(t, "status", g.send(a, request{script: "status=502"}).StatusCode, http.StatusBadGateway)
	}
	g.stop()
	g.start() // counts the calls at once
	if metrics := g.metrics(); !regexp.MustCompile(`(?s)unresolved_calls [1-9].*unresolved_held\{currency="USD"\} [0-9.]*[1-9]`).Match(metrics) {
		t.Errorf("got no unresolved calls in\n%s", metrics)
	}
	report, _ := s.try(t.Context(), "doctor") // other checks can fail
	contains(t, report, "unresolved model calls: ")
	contains(t, s.run(t, "inference", "calls", "--unresolved"), "outage")
	s.run(t, "inference", "resolve", "--deployment", "outage", "--status", "502", "--since", "2020-01-01T00:00:00Z", "--unbilled")
}
