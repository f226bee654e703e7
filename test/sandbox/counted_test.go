//go:build linux

package sandbox

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/sandbox/sandboxtest"
)

const postJSON = `
import os, sys, urllib.error, urllib.request
headers = {"content-type": "application/json", "x-api-key": os.environ["ANTHROPIC_API_KEY"], "anthropic-version": "2023-06-01"}
try:
    response = urllib.request.urlopen(urllib.request.Request(sys.argv[1], sys.argv[2].encode(), headers))
except urllib.error.HTTPError as error:
    response = error
print(response.status, response.read().decode())
`

func TestRunIsSupervisedAndCounted(t *testing.T) {
	lane.System(t)
	sandboxtest.Binary(t)
	upstream, err := provider.Start(provider.Options{})
	must(t, err)
	defer upstream.Close()
	prices := filepath.Join(t.TempDir(), "prices.json")
	must(t, os.WriteFile(prices, provider.CodingPriceList(), 0o600))
	c := sandboxtest.Start(t, sandboxtest.Options{DevArgs: []string{"--upstream", upstream.URL, "--prices", prices}})
	c.Permit(t, `@id("no-fetch") forbid (principal in Group::"supervision/sandbox", action == Action::"tool.WebFetch", resource);`)
	agent := c.Agent(t, "--scope", "inference.*,sandbox.create,sandbox.kill")
	s := agent.Create(t, creto.SandboxOptions{Secrets: []string{kind.InferenceSecret, kind.RunSecret}})

	const messages, hook = "http://inference.creto.internal/v1/messages", "http://hook.creto.internal/claude"
	call := func(content string) string {
		return `{"model":"` + provider.Claude + `","max_tokens":9,"messages":[{"role":"user","content":` + content + `}]}`
	}
	event := func(tool string) string {
		return `{"hook_event_name":"PreToolUse","session_id":"s","tool_use_id":"` + tool + `","tool_name":"` + tool + `","tool_input":{}}`
	}
	image := call(`[{"type":"image","source":{"type":"url","url":"https://example.test/a"}}]`)
	posts := []struct{ url, body, want string }{
		{messages, call(`"hello"`), "200 "},
		{messages, image, "A run cannot use url_source"},
		{messages + "/count_tokens", image, "A run cannot use url_source"},
		{hook, event("Read"), "200 {}"},
		{hook, event("WebFetch"), "no-fetch"},
	}
	for _, p := range posts {
		if got := sandboxtest.Python(t, s, postJSON, p.url, p.body); !strings.Contains(got, p.want) {
			t.Errorf("%s: got %s, want %s", p.body, got, p.want)
		}
	}
	ended := kill(t, s)
	if got, want := ended.GetReason(), "the last command exited with code 0"; got != want {
		t.Errorf("got the reason %q, want %q", got, want)
	}
	run := ended.GetSession().GetRun()
	if run.GetModelCalls() != 1 || run.GetRequests() != uint64(len(posts)+1) || len(run.GetTokenDigests()) != 2 {
		t.Errorf("got %v, want one model call, each command, one tool call and two tokens", run)
	}
	t.Run("budget", func(t *testing.T) { checkRunBudget(t, c, agent, upstream) })
}

func TestSamplesCountTransfers(t *testing.T) {
	lane.System(t)
	c := cluster(t)
	s := c.Agent(t).Create(t, creto.SandboxOptions{})
	must(t, s.Upload(t.Context(), "in", strings.NewReader(strings.Repeat("x", 1000)), 0o600))
	sandboxtest.Shell(t, s, "cat in in in >out; cat in in")
	must(t, s.Download(t.Context(), "out", io.Discard))
	kill(t, s)

	var got kind.Transfers
	events := cretov1.NewEventServiceClient(c.Dial(t, c.Ready.ReadToken))
	for _, sample := range c.Samples(t, s.ID()) {
		r, err := events.GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: c.Tenant(), Index: sample.GetIndex()})
		must(t, err)
		event, err := nhi.DecodeEvent(r.GetEvent().GetPayload())
		must(t, err)
		b, err := kind.DecodeSampleBody(event.Body)
		must(t, err)
		got.Uploaded += b.Transfers.Uploaded
		got.Downloaded += b.Transfers.Downloaded
		got.Output += b.Transfers.Output
	}
	if want := (kind.Transfers{Uploaded: 1000, Downloaded: 3000, Output: 2000}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
