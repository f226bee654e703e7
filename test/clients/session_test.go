//go:build linux

package clients

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
)

const (
	providerKey    = "key-of-the-fake-provider"
	sessionSteps   = 3
	finalAnswer    = "All three files are read."
	summaryText    = "Notes so far: some of the files are read."
	sessionTimeout = 8 * time.Minute // clients wait minutes between retries
)

// A scenario is what happens in a session besides its tool calls.
type scenario struct {
	name     string
	steps    int   // files to read, if not sessionSteps
	longTurn int64 // output tokens of the second turn
	compact  bool  // the client must compact its history after that turn
	errors   int   // answers with status 500, from the second turn on
	restart  bool  // the gateway restarts during the second tool call

	errorsPerTurn int
}

// A session plays a model that reads three files with a tool, one per turn, and then answers. It
// goes on only when a request contains the content of the last file.
type session struct {
	scenario
	dir      string   // the client's working directory, with the files
	contents []string // of the files
	// tool returns the call that reads a file. It returns no tool for a side request, such as one
	// for a title.
	tool     func(body []byte, file string) provider.Script
	upstream *provider.Server

	mu                   sync.Mutex
	read, failed         int
	summarized, finished bool
	compacted            bool // a request had the summary in place of the first tool result
}

func startSession(t *testing.T, sc scenario, tool func(body []byte, file string) provider.Script) *session {
	t.Helper()
	return newSession(t, sc, tool, provider.Options{Key: providerKey})
}

func newSession(t *testing.T, sc scenario, tool func(body []byte, file string) provider.Script, o provider.Options) *session {
	t.Helper()
	s := &session{scenario: sc, dir: t.TempDir(), tool: tool}
	for step := range cmp.Or(sc.steps, sessionSteps) {
		s.contents = append(s.contents, "content-"+rand.Text())
		check(t, os.WriteFile(filepath.Join(s.dir, stepFile(step)), []byte(s.contents[step]+"\n"), 0o600))
	}
	var err error
	o.KeepRequests = true
	s.upstream, err = provider.Start(o)
	check(t, err)
	t.Cleanup(s.upstream.Close)
	s.upstream.SetPlan(s.next)
	return s
}

func stepFile(step int) string { return fmt.Sprintf("file%d.txt", step+1) }

func (s *session) next(_ string, body []byte) provider.Script {
	s.mu.Lock()
	defer s.mu.Unlock()
	has := func(text string) bool { return bytes.Contains(body, []byte(text)) }
	if s.read < len(s.contents) && has(s.contents[s.read]) {
		s.read++
	}
	if s.compact && s.read > 0 && !has(summaryText) && asksForSummary(body) {
		s.summarized = true
		return provider.Script{Text: summaryText, Output: 400}
	}
	script := s.tool(body, stepFile(s.read))
	if script.Tool == "" {
		return provider.Script{Text: "Reading files", Output: 10}
	}
	s.compacted = s.compacted || s.summarized && has(summaryText) && !has(s.contents[0])
	if s.failed < min(s.errors, s.read*s.errorsPerTurn) {
		s.failed++
		return provider.Script{Status: http.StatusInternalServerError}
	}
	if s.read == len(s.contents) {
		s.finished, script = true, provider.Script{Text: finalAnswer}
	}
	const visible = 100 // output tokens besides the reasoning
	script.Output = 700
	if s.read == 1 && s.longTurn > 0 {
		script.Output = s.longTurn
	}
	script.Thinking, script.CacheRead = script.Output-visible, int64(s.read)*500
	return script
}

// asksForSummary reports whether the last messages of a request ask for a summary.
func asksForSummary(body []byte) bool {
	var request struct{ Messages, Input []json.RawMessage }
	if json.Unmarshal(body, &request) != nil {
		return false
	}
	items := slices.Concat(request.Messages, request.Input)
	return slices.ContainsFunc(items[max(0, len(items)-2):], func(item json.RawMessage) bool {
		return bytes.Contains(bytes.ToLower(item), []byte("summary of")) || bytes.Contains(item, []byte("summary for")) ||
			bytes.Contains(item, []byte("summary from"))
	})
}

// noMetadata disables the cloud SDKs' metadata sources, or points them at a closed loopback port.
var noMetadata = []string{
	"AWS_EC2_METADATA_DISABLED=true", "METADATA_SERVER_DETECTION=none", "NO_GCE_CHECK=true",
	"GCE_METADATA_HOST=127.0.0.1:1", "GCE_METADATA_IP=127.0.0.1:1", "IDENTITY_ENDPOINT=http://127.0.0.1:1", "IDENTITY_HEADER=none",
}

// command returns a client's process, which has a new HOME and no variable of the test's.
func (s *session) command(t *testing.T, home string, args, env []string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), sessionTimeout)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.WaitDelay = s.dir, 5*time.Second
	cmd.Env = slices.Concat([]string{"PATH=/usr/bin:/bin", "HOME=" + home, "TMPDIR=" + t.TempDir()}, noMetadata, env)
	return cmd
}

// directEnv returns the variables that send a model library straight to the provider.
func (s *session) directEnv() []string {
	return []string{
		"OPENAI_BASE_URL=" + s.upstream.URL, "OPENAI_API_KEY=" + providerKey,
		"ANTHROPIC_BASE_URL=" + strings.TrimSuffix(s.upstream.URL, "/v1"), "ANTHROPIC_API_KEY=" + providerKey,
	}
}

// startGateway returns a gateway to the session's provider, and the command that runs a program
// as an agent with 5 USD a day.
func (s *session) startGateway(t *testing.T, flags ...string) (g *gateway, run []string) {
	t.Helper()
	g = startGateway(t, s.upstream.URL, providerKey, provider.CodingPriceList(), flags...)
	g.createAgent(t, "bot", "5USD/day")
	return g, []string{g.bin, "run", "--ready", g.dev.ReadyFile, "--agent", "bot", "--"}
}

// checkFinished checks that a client went through the whole scenario and printed the answer.
func (s *session) checkFinished(t *testing.T, out []byte, err error) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	var longest int64
	calls := s.upstream.Bill().Calls
	for _, call := range calls {
		longest = max(longest, call.Tokens.Output)
	}
	if err == nil && bytes.Contains(out, []byte(finalAnswer)) && s.finished && s.failed == s.errors && s.compacted == s.compact && longest >= s.longTurn {
		return
	}
	for i, call := range calls {
		t.Logf("request %d: %s, %d bytes, status %d, %+v %s", i, call.API, len(call.Body), call.Status, call.Tokens, call.Error)
	}
	t.Fatalf("the session did not finish: exit %v, %d files read, %d errors, compacted %t, longest turn %d\n%s",
		err, s.read, s.failed, s.compacted, longest, out[max(0, len(out)-3000):])
}

// checkBill checks that the ledger has every call of the provider's bill, at the same total cost.
// A model that the price list lacks costs twice as much.
func (s *session) checkBill(t *testing.T, g *gateway) []record {
	t.Helper()
	bill := s.upstream.Bill()
	calls := slices.DeleteFunc(bill.Calls, func(c provider.Call) bool { return strings.HasSuffix(c.API, "_tokens") })
	records := g.settled(t, len(calls))
	var cost, largest uint64
	for _, r := range records {
		if r.Unresolved || r.Cost > r.reserved.MaxCost {
			t.Errorf("call %s: got %+v, want a settlement within the reservation of %d", r.id, r.CallSettleBody, r.reserved.MaxCost)
		}
		cost, largest = cost+r.Cost, max(largest, r.reserved.MaxCost)
	}
	want := bill.Total
	for _, call := range calls {
		if call.Model == provider.NewClaude || call.Model == provider.NewAstra {
			want += call.Cost
		}
	}
	if cost != uint64(want) {
		t.Errorf("Creto charged %s USD, want %s; the provider billed %s", money.Amount(cost), provider.Dollars(want), bill.TotalUSD)
	}
	t.Logf("%s: %d calls cost %s USD; the largest reservation was %s", t.Name(), len(records), bill.TotalUSD, money.Amount(largest))
	return records
}

// installed returns the path of a file that `make clients` installs under a variable's directory.
func installed(t *testing.T, variable, pattern string) string {
	t.Helper()
	dir := os.Getenv(variable)
	paths, err := filepath.Glob(filepath.Join(dir, pattern))
	if dir == "" || err != nil || len(paths) != 1 {
		lane.Missing(t, "%s names no directory with %s; run make clients", variable, pattern)
	}
	return paths[0]
}

// isolated reports whether the test is in its own network namespace, which has only loopback.
// Otherwise it runs the test again in one.
func isolated(t *testing.T) bool {
	t.Helper()
	return lane.Offline(t)
}

func checkOnlyLoopback(t *testing.T) {
	t.Helper()
	interfaces, err := net.Interfaces()
	check(t, err)
	for _, i := range interfaces {
		if i.Flags&net.FlagUp != 0 && i.Flags&net.FlagLoopback == 0 {
			t.Fatalf("the test can reach the interface %s; call isolated first", i.Name)
		}
	}
}
