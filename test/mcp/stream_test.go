//go:build unix

package mcp

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// slowServer has the tool "slow", which reports each text from steps as progress, and ends on "".
func slowServer(t *testing.T, protocol string) (url string, steps chan<- string) {
	c := make(chan string)
	server := mcp.NewServer(&mcp.Implementation{Name: "bank"}, nil)
	schema := map[string]any{"type": "object", "properties": map[string]any{"region": map[string]any{"type": "string", "x-mcp-header": "Region"}}}
	server.AddTool(&mcp.Tool{Name: "slow", InputSchema: schema}, func(ctx context.Context, req *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		for n := 1.0; ; n++ {
			select {
			case text := <-c:
				if text == "" {
					return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: "done"}}}, nil
				}
				_ = req.Session.NotifyProgress(ctx, &mcp.ProgressNotificationParams{ProgressToken: req.Params.GetProgressToken(), Progress: n, Message: text})
			case <-ctx.Done():
				t.Error("the tool was cancelled")
				return nil, ctx.Err()
			}
		}
	})
	s := httptest.NewServer(mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, &mcp.StreamableHTTPOptions{Stateless: protocol == stateless}))
	t.Cleanup(s.Close)
	return s.URL, c
}

// readUntil returns what a stream sends up to the line that has text.
func readUntil(t *testing.T, stream io.Reader, text string) (read string) {
	t.Helper()
	for lines := bufio.NewScanner(stream); lines.Scan(); {
		if read += lines.Text() + "\n"; strings.Contains(lines.Text(), text) {
			return read
		}
	}
	t.Fatalf("the stream ended without %q:\n%s", text, read)
	return ""
}

const withMetrics = "metrics_listen: 127.0.0.1:0\n"

func (g *gateway) hasMetrics(lines ...string) error {
	resp, err := http.Get(g.metricsURL)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	for _, want := range lines {
		if !strings.Contains(string(text), "\n"+want+"\n") {
			err = errors.Join(err, fmt.Errorf("the metrics lack %s", want))
		}
	}
	return err
}

// testLongCall drops the connection of an approved call, and replaces its token while it runs.
func testLongCall(t *testing.T, d *dev) {
	a, other := d.newAgent(t, "long-call"), d.newAgent(t, "long-call-other")
	url, steps := slowServer(t, withSessions)
	g := d.startGateway(t, withMetrics+fmt.Sprintf("servers: [{name: bank, url: %q}]", url))
	first := d.token(t, a.name)
	_, id := g.post(t, "bank", first, initialize)
	in := []string{"Mcp-Session-Id", id, "Mcp-Protocol-Version", withSessions}
	g.post(t, "bank", first, `{"jsonrpc":"2.0","method":"notifications/initialized"}`, in...)
	const call = `{"jsonrpc":"2.0","id":2,"method":"tools/call","params":{"name":"slow","arguments":` + large + `,"_meta":{"progressToken":"p"}}}`
	got, _ := g.post(t, "bank", first, call, in...)
	request := requestID.FindStringSubmatch(got)[1]
	d.vote(t, "approve", request)

	resp := g.send(t, "bank", first, call, in...) // the headers come before any message
	steps <- "one"
	ids := regexp.MustCompile(`(?m)^id: (.*)$`).FindAllStringSubmatch(readUntil(t, resp.Body, `"one"`), -1)
	resume := append([]string{"Last-Event-ID", ids[len(ids)-1][1]}, in...)
	check(t, resp.Body.Close())
	steps <- "two"
	d.creto(t, "agent", "renew", a.name)
	d.creto(t, "token", "revoke", fmt.Sprintf("%x", sha256.Sum256([]byte(first))))
	second := d.token(t, a.name)
	steps <- ""
	eventually(t, "the tool's result", func() error {
		return g.hasMetrics(`creto_mcp_requests_total{method="tools/call",result="ok",server="bank"} 1`)
	})

	got, _ = g.post(t, "bank", first, "", resume...)
	match(t, got, "^404 .*session not found")
	got, _ = g.post(t, "bank", d.token(t, other.name), "", resume...)
	match(t, got, `^200 event: message\ndata: [^\n]*"id":2,"error"[^\n]*lost the session[^\n]*\n\n$`)
	got, _ = g.post(t, "bank", second, "", resume...)
	if match(t, got, `^200 .*"two".*"id":2.*"done"`); strings.Contains(got, `"one"`) {
		t.Errorf("got an event twice: %s", got)
	}
	d.waitForState(t, request, "executed")

	// The result came while no client was connected, so a repeat is not taken for a new call.
	got, _ = g.post(t, "bank", second, call, in...)
	match(t, got, "already used approval request "+request)
}

func testStateless(t *testing.T, d *dev) {
	a := d.newAgent(t, "stateless")
	url, steps := slowServer(t, stateless)
	g := d.startGateway(t, fmt.Sprintf("servers: [{name: bank, url: %q}]", url))
	token := d.token(t, a.name)
	body := func(version, method, params string) string {
		return fmt.Sprintf(`{"jsonrpc":"2.0","id":"c","method":%q,"params":{%s"_meta":{"progressToken":"p",`+
			`"io.modelcontextprotocol/protocolVersion":%q,"io.modelcontextprotocol/clientCapabilities":{}}}}`, method, params, version)
	}
	headers := func(version, method string, more ...string) []string {
		return append([]string{"Mcp-Protocol-Version", version, "Mcp-Method", method}, more...)
	}
	const slow = `"name":"slow","arguments":{"region":"eu"},`
	callHeaders := headers(stateless, "tools/call", "Mcp-Name", "=?base64?c2xvdw==?=", "Mcp-Param-Region", "eu")
	for _, c := range []struct {
		body    string
		headers []string
		want    string
	}{
		{body(stateless, "server/discover", ""), headers(stateless, "server/discover"), `^200 .*"id":"c".*"supportedVersions":\["2026-07-28"`},
		{body(stateless, "tools/list", ""), headers(stateless, "tools/list"), `^200 .*"cacheScope":"private".*"slow"`},
		{body(stateless, "resources/list", ""), headers(stateless, "resources/list"), `^404 .*-32601`},
		{body(stateless, "tasks/get", `"taskId":"t",`), headers(stateless, "tasks/get"), `^400 .*no such task`},
		{body("2030-01-01", "tools/list", ""), headers("2030-01-01", "tools/list"), `^400 .*-32022.*"supported":\["2026-07-28"\]`},
		{body(stateless, "tools/list", ""), nil, `^400 .*-32020.*Mcp-Protocol-Version`},
		{body(stateless, "tools/call", slow), headers(stateless, "tools/list"), `^400 .*-32020.*Mcp-Method`},
		{body(stateless, "tools/call", slow), headers(stateless, "tools/call", "Mcp-Name", "fast"), `^400 .*-32020.*Mcp-Name`},
		{body(stateless, "tools/call", slow), headers(stateless, "tools/call", "Mcp-Name", "slow", "Mcp-Param-Region", "us"), `-32020.*Region`},
		{body(stateless, "tools/call", `"name":"other",`+slow), callHeaders, `^400 .*repeats no member`},
		{body(stateless, "tools/call", slow+`"inputResponses":{"r":{"roots":[]}},`), callHeaders, `^400 .*roots`},
	} {
		// An error sets the status only if it comes before the gateway has had to send the headers.
		var got string
		eventually(t, "an answer before the first keep-alive", func() error {
			got, _ = g.post(t, "bank", token, c.body, c.headers...)
			if strings.HasPrefix(got, "200 : keep-alive") && strings.Contains(got, `"error"`) {
				return fmt.Errorf("got %q", got)
			}
			return nil
		})
		match(t, got, c.want)
	}

	// Two clients of one agent use the same IDs at once.
	one := g.send(t, "bank", token, body(stateless, "tools/call", slow), callHeaders...)
	steps <- "working"
	match(t, readUntil(t, one.Body, "working"), `"progressToken":"p"`)
	two := g.send(t, "bank", token, body(stateless, "tools/call", slow), callHeaders...)
	steps <- ""
	steps <- ""
	match(t, readUntil(t, one.Body, "done"), `"id":"c"`)
	match(t, readUntil(t, two.Body, "done"), `"id":"c"`)
}

func testReload(t *testing.T, d *dev) {
	a := d.newAgent(t, "reload")
	url, _ := slowServer(t, withSessions)
	g := d.startGateway(t, withMetrics+fmt.Sprintf("servers: [{name: bank, url: %q}, {name: old, url: %[1]q}]", url))
	token := d.token(t, a.name)
	_, kept := g.post(t, "bank", token, initialize)
	_, removed := g.post(t, "old", token, initialize)
	reload := func(config string, wantMetrics ...string) {
		check(t, os.WriteFile(g.config, []byte(withMetrics+config), 0o600))
		check(t, g.process.Process.Signal(syscall.SIGHUP))
		eventually(t, "the reload", func() error { return g.hasMetrics(wantMetrics...) })
	}
	want := func(server, session, pattern string) {
		t.Helper()
		got, _ := g.post(t, server, token, `{"jsonrpc":"2.0","id":2,"method":"ping"}`, "Mcp-Session-Id", session)
		match(t, got, pattern)
	}
	reload("servers: [{name: bank}]", "creto_mcp_config_ok 0", `creto_mcp_requests_total{method="initialize",result="ok",server="old"} 1`)
	want("old", removed, "^200 ")
	reload(fmt.Sprintf("servers: [{name: bank, url: %q}, {name: new, url: %[1]q}]", url),
		"creto_mcp_config_ok 1", `creto_mcp_sessions{server="old"} 0`, `creto_mcp_sessions{server="bank"} 1`)
	want("old", removed, "^404 ")
	want("bank", kept, "^200 ")
	got, _ := g.post(t, "new", token, initialize)
	match(t, got, "^200 .*protocolVersion")
}
