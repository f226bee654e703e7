//go:build linux

package clients

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/cloud"
	"github.com/creto-systems/creto/test/lane"
)

// A silence is a provider's first response. It stalls until the caller has had a keep-alive.
type silence struct {
	name      string
	script    provider.Script // without a pause, the silence comes before the headers
	wantError string
}

var silences = []silence{
	{"headers", provider.Script{}, ""},
	{"stream", provider.Script{Pause: "silence"}, ""},
	{"overloaded", provider.Script{Status: 529}, "scripted error"},
	{"failed", provider.Script{Status: 500}, "status 500: scripted error"},
	{"headers-cut", provider.Script{Status: 500, Fail: "drop"}, "broke off"},
	{"stream-cut", provider.Script{Pause: "silence", Fail: "drop"}, "broke off"},
}

// TestKeepAlives checks that SDKs and coding agents skip keep-alives. If the provider then fails, an
// SDK must raise the gateway's error, and a coding agent must try again.
func TestKeepAlives(t *testing.T) {
	lane.Long(t)
	libraries, modules := installed(t, "CRETO_MODEL_CLIENTS", "python"), installed(t, "CRETO_MODEL_CLIENTS", "node_modules")
	node := lane.Program(t, "node")
	for _, a := range agentsByAPI() {
		installed(t, "CRETO_CODING_AGENTS", "node_modules/"+a.binary)
	}
	if !isolated(t) {
		return
	}
	t.Run("python", func(t *testing.T) {
		t.Parallel()
		script, err := filepath.Abs("testdata/streams.py")
		check(t, err)
		testSDKKeepAlives(t, []string{pythonInterpreter(t), "-S", script}, map[string]string{
			"chat": provider.Azure, "responses": provider.Azure, "messages": provider.Vertex, "genai": provider.GeminiAPI,
			"anthropic-bedrock": provider.Bedrock, "boto3-converse": provider.Bedrock, "boto3-invoke": provider.Bedrock,
		}, "PYTHONPATH="+libraries, "AWS_DEFAULT_REGION="+cloud.AWSRegion)
	})
	t.Run("typescript", func(t *testing.T) {
		t.Parallel()
		scripts := t.TempDir() // Node resolves imports from the script's directory
		check(t, os.CopyFS(scripts, os.DirFS("testdata")))
		check(t, os.Symlink(modules, filepath.Join(scripts, "node_modules")))
		testSDKKeepAlives(t, []string{node, filepath.Join(scripts, "streams.mjs")},
			map[string]string{"chat": provider.Azure, "responses": provider.Azure, "messages": provider.Vertex})
	})
	// Six copies of opencode would take minutes to start.
	for _, name := range []string{"claude", "claude-bedrock", "codex", "gemini"} {
		t.Run(name, agentsByAPI()[name].testKeepAlives)
	}
}

func testSDKKeepAlives(t *testing.T, command []string, platforms map[string]string, env ...string) {
	s, front, calls := startSilentCalls(t, platforms)
	for model, c := range calls {
		command = append(command, c.client+"="+model)
	}
	var results map[string]struct{ Text, Error string }
	check(t, json.Unmarshal(output(t, s.command(t, t.TempDir(), command, append(env, cloudEnv(t, front)...))), &results))
	for model, c := range calls {
		got := results[model]
		if c.wantError == "" && got.Text != finalAnswer || !strings.Contains(got.Error, c.wantError) {
			t.Errorf("%s: got %+v, want the error %q or else the answer", model, got, c.wantError)
		}
		c.checkRequests(t, 1)
	}
}

func (a cloudAgent) testKeepAlives(t *testing.T) {
	t.Parallel()
	s, front, calls := startSilentCalls(t, map[string]string{"model": a.platform})
	if a.name == "codex" { // only then does it print why it retries
		a.args = append(slices.Clone(a.args), "--json")
	}
	var running sync.WaitGroup // the cases mostly wait, so they need not count as parallel tests
	for model, c := range calls {
		test := func(t *testing.T) {
			out, err := a.runAt(t, s, front, model)
			if err != nil || !bytes.Contains(out, []byte(finalAnswer)) {
				t.Errorf("got exit %v, want the answer:\n%s", err, out)
			}
			if a.name == "codex" && !bytes.Contains(out, []byte(c.wantError)) {
				t.Errorf("the output lacks %q:\n%s", c.wantError, out)
			}
			if c.wantError == "" {
				c.checkRequests(t, 1)
			} else {
				c.checkRequests(t, 2)
			}
		}
		running.Go(func() { t.Run(c.name, test) })
	}
	running.Wait()
}

// A silentCall is one client's call to a provider of its own.
type silentCall struct {
	silence
	client    string
	upstream  *provider.Server
	requests  atomic.Int32
	keptAlive atomic.Bool
	resume    func()
}

// startSilentCalls takes the platform of each client, and prepares a call for each client and silence.
// It returns the calls by model.
func startSilentCalls(t *testing.T, platforms map[string]string) (_ *session, front *gateway, _ map[string]*silentCall) {
	s := startCloudSession(t, scenario{}, readFileTool)
	calls := map[string]*silentCall{}
	var deployments []string
	for client, platform := range platforms {
		for _, silence := range silences {
			model := client + "-" + silence.name
			upstream, deployment := s.ownDeployment(t, model, platform)
			stalled, resume := context.WithCancel(t.Context())
			c := &silentCall{silence: silence, client: client, upstream: upstream, resume: resume}
			upstream.SetPlan(func(_ string, body []byte) provider.Script { return c.next(stalled, body) })
			calls[model], deployments = c, append(deployments, deployment)
		}
	}
	g, _ := s.startGateway(t, deployments...)
	url := g.startFront(t, func(resp *http.Response) {
		if c := calls[resp.Header.Get("Creto-Deployment")]; c != nil {
			resp.Body = keepAliveWatcher{resp.Body, c}
		}
	})
	return s.session, &gateway{bin: g.bin, url: url, key: g.createAgent(t, "patient", "1000USD/day")}, calls
}

func (c *silentCall) next(stalled context.Context, body []byte) (script provider.Script) {
	if bytes.Contains(body, []byte(task)) && c.requests.Add(1) == 1 { // the gateway's probes do not count
		script = c.script
		if script.Pause == "" {
			<-stalled.Done()
		}
	}
	script.Text = finalAnswer
	return script
}

func (c *silentCall) checkRequests(t *testing.T, want int32) {
	t.Helper()
	if got := c.requests.Load(); got != want || !c.keptAlive.Load() {
		t.Errorf("%s-%s: got %d requests and keep-alive %t, want %d and a keep-alive", c.client, c.name, got, c.keptAlive.Load(), want)
	}
}

// A keepAliveWatcher ends a call's silence when a keep-alive passes.
type keepAliveWatcher struct {
	io.ReadCloser
	call *silentCall
}

func (w keepAliveWatcher) Read(p []byte) (int, error) {
	n, err := w.ReadCloser.Read(p)
	for _, api := range []wire.API{wire.Chat, wire.Messages, wire.GenerateContent, wire.Converse} {
		if _, event := api.KeepAlive(""); bytes.Equal(p[:n], event) {
			w.call.keptAlive.Store(true)
			w.call.upstream.Release(w.call.script.Pause)
			w.call.resume()
		}
	}
	return n, err
}
