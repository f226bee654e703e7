package clients

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/internal/devtest"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

const patience = 2 * time.Minute

type object = map[string]any

var languages = []string{"python", "typescript"}

// A call is one request for testdata/calls.py or calls.mjs to make.
type call struct {
	API string `json:"api"`
	// Mode is "plain", "stream" to iterate over events, or "helper" for the client's stream helper.
	Mode     string `json:"mode"`
	Params   object `json:"params"`
	Extra    object `json:"extra,omitempty"`    // fields that the client does not know
	Continue bool   `json:"continue,omitempty"` // name the last response in previous_response_id
}

// prompt returns a call of the chat, responses or messages API with one user message.
func prompt(api, mode, model, text string, limit int) call {
	params := object{"model": model, "messages": []object{{"role": "user", "content": text}}}
	switch api {
	case "chat":
		params["max_completion_tokens"] = limit
		if mode != "plain" {
			params["stream_options"] = object{"include_usage": true}
		}
	case "responses":
		params = object{"model": model, "input": text, "max_output_tokens": limit}
	case "messages":
		params["max_tokens"] = limit
	}
	return call{API: api, Mode: mode, Params: params}
}

// withTools adds tools with one JSON schema, in the format of the call's API.
func (c call) withTools(schema object, names ...string) call {
	var tools []object
	for _, name := range names {
		tools = append(tools, map[string]object{
			"chat":      {"type": "function", "function": object{"name": name, "parameters": schema, "strict": true}},
			"responses": {"type": "function", "name": name, "parameters": schema, "strict": true},
			"messages":  {"name": name, "input_schema": schema},
		}[c.API])
	}
	c.Params["tools"] = tools
	return c
}

// A result is what the client returned for a call.
type result struct {
	CallID        string `json:"call_id"` // empty for stream helpers
	Text          string
	Input, Output uint64 // tokens, including cached ones
	Tool          string
	Arguments     object
	Vectors       [][]float64
	Models        []string
	Error         *clientError
}

type clientError struct {
	Class, Code, Text string
	Status            int
}

// A client runs the official clients of one language.
type client struct {
	command []string
	env     []string
}

func newClient(t *testing.T, language string) client {
	t.Helper()
	dir := os.Getenv("CRETO_MODEL_CLIENTS")
	packages := filepath.Join(dir, map[string]string{"python": "python", "typescript": "node_modules"}[language])
	if _, err := os.Stat(filepath.Join(packages, "openai")); dir == "" || err != nil {
		lane.Missing(t, "CRETO_MODEL_CLIENTS names no directory with the %s clients", language)
	}
	if language == "python" {
		return client{[]string{lane.Program(t, "python3"), "-S", "testdata/calls.py"}, []string{"PYTHONPATH=" + packages}}
	}
	// Node resolves imports from the script's directory.
	work := t.TempDir()
	script, err := os.ReadFile("testdata/calls.mjs")
	check(t, err)
	check(t, os.WriteFile(filepath.Join(work, "calls.mjs"), script, 0o600))
	check(t, os.Symlink(packages, filepath.Join(work, "node_modules")))
	return client{command: []string{lane.Program(t, "node"), filepath.Join(work, "calls.mjs")}}
}

// run makes calls in order. The clients get a base URL and an API key, and no other setting.
func (c client) run(t *testing.T, url, key string, calls ...call) []result {
	t.Helper()
	if !strings.HasPrefix(url, "http://127.0.0.1:") { // without a URL, a client would call its vendor
		t.Fatalf("base URL %q is not on loopback", url)
	}
	input, err := json.Marshal(calls)
	check(t, err)
	cmd := exec.CommandContext(t.Context(), c.command[0], c.command[1:]...)
	cmd.Stdin = bytes.NewReader(input)
	cmd.Env = append([]string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(),
		"OPENAI_BASE_URL=" + url, "OPENAI_API_KEY=" + key,
		"ANTHROPIC_BASE_URL=" + strings.TrimSuffix(url, "/v1"), "ANTHROPIC_API_KEY=" + key,
	}, c.env...)
	decoder := json.NewDecoder(bytes.NewReader(output(t, cmd)))
	results := make([]result, len(calls))
	for i := range results {
		check(t, decoder.Decode(&results[i]))
	}
	return results
}

// A gateway is a `creto dev` process with its own gateway, or with `creto inference serve` beside it.
type gateway struct {
	bin, dir string
	config   devtest.Config
	dev      *devtest.Cluster
	url      string
	key      string // of the agent "bot" in a cloud session
	tenant   nhi.ID
	ledger   *creto.Client
	next     uint64 // index of the first reservation that settled has not returned
}

func startGateway(t *testing.T, upstream, upstreamKey string, prices []byte, flags ...string) *gateway {
	t.Helper()
	g := newGateway(t, prices)
	keyFile := filepath.Join(g.dir, "upstream.key")
	check(t, os.WriteFile(keyFile, []byte(upstreamKey), 0o600))
	g.startCluster(t, append([]string{"--upstream", upstream, "--upstream-key-file", keyFile}, flags...)...)
	return g
}

// newGateway prepares a gateway's directory and starts nothing.
func newGateway(t *testing.T, prices []byte) *gateway {
	t.Helper()
	// A path with the test's name can be too long for the nodes' sockets.
	dir, err := os.MkdirTemp("", "creto-clients")
	check(t, err)
	t.Cleanup(func() { check(t, os.RemoveAll(dir)) })
	g := &gateway{dir: dir}
	g.bin, err = cluster.Binary(g.dir)
	check(t, err)
	check(t, os.WriteFile(filepath.Join(g.dir, "prices.json"), prices, 0o600))
	return g
}

func (g *gateway) startCluster(t *testing.T, flags ...string) {
	t.Helper()
	g.config = devtest.Config{Bin: g.bin, Dir: g.dir, Env: g.config.Env, Args: append([]string{
		"--dir", filepath.Join(g.dir, "data"), "--prices", filepath.Join(g.dir, "prices.json"),
	}, flags...)}
	g.dev = devtest.Run(t, g.config)
	ready := g.dev.Ready
	g.url = ready.InferenceURL
	check(t, g.tenant.UnmarshalText([]byte(ready.Tenant)))
	var err error
	g.ledger, err = creto.Dial(t.Context(), creto.Options{Addrs: ready.GRPC, CA: ready.CA, Token: ready.ReadToken})
	check(t, err)
	t.Cleanup(func() { check(t, g.ledger.Close()) })
}

// restart stops the process and starts another on its data. The gateway must have a fixed port.
func (g *gateway) restart(t *testing.T) {
	t.Helper()
	check(t, g.dev.Stop())
	g.dev = devtest.Run(t, g.config)
}

func (g *gateway) command(args ...string) *exec.Cmd {
	cmd := exec.Command(g.bin, args...)
	cmd.Dir = g.dir
	cmd.Env = []string{"HOME=" + g.dir, "CRETO_READY=" + filepath.Join(g.dir, "ready.json")}
	return cmd
}

// createAgent returns the API key of a new agent.
func (g *gateway) createAgent(t *testing.T, name, budget string, flags ...string) string {
	t.Helper()
	var agent struct{ Token string }
	args := append([]string{"agent", "create", name, "--budget", budget, "-o", "json"}, flags...)
	check(t, json.Unmarshal(output(t, g.command(args...)), &agent))
	return agent.Token
}

// A record is what the ledger has about one call.
type record struct {
	id       string
	agent    nhi.ID
	reserved *kind.CallReserveBody
	*kind.CallSettleBody
}

func (r record) input() uint64 {
	return r.Quantities[kind.TokensInput] + r.Quantities[kind.TokensCacheRead] + r.Quantities[kind.TokensCacheWrite]
}

func (r record) output() uint64 {
	return r.Quantities[kind.TokensOutput] + r.Quantities[kind.TokensReasoning]
}

// settled returns the calls since its last use, in order. It waits until there are at least n and
// each has a settlement, which takes a minute for a spare that stays unused. It leaves those out.
func (g *gateway) settled(t *testing.T, n int) (records []record) {
	t.Helper()
	var next uint64
	eventually(t, "the settlements", func(ctx context.Context) error {
		records, next = nil, g.next
		settlements := map[uint64]*kind.CallSettleBody{}
		err := g.ledger.EachAccepted(ctx, g.tenant, kind.CallSettle, g.next, 0, func(leaf *verify.Leaf, payload []byte) error {
			body, err := kind.ReadCallUsage(leaf, payload)
			if err == nil {
				settlements[body.Call] = body
			}
			return err
		})
		if err != nil {
			return err
		}
		err = g.ledger.EachAccepted(ctx, g.tenant, kind.CallReserve, g.next, 0, func(leaf *verify.Leaf, payload []byte) error {
			switch settlement := settlements[leaf.Index]; {
			case settlement == nil:
				return fmt.Errorf("call %d has no settlement", leaf.Index)
			case settlement.Unused:
				return nil
			}
			event, err := nhi.DecodeEvent(payload)
			if err != nil {
				return err
			}
			body, err := kind.DecodeCallReserveBody(event.Body)
			records, next = append(records, record{strconv.FormatUint(leaf.Index, 10), leaf.Agent, body, settlements[leaf.Index]}), leaf.Index+1
			return err
		})
		if err == nil && len(records) < n {
			err = fmt.Errorf("got %d calls, want %d", len(records), n)
		}
		return err
	})
	g.next = next
	return records
}

// runSettled makes calls that must succeed, and returns one result and one record for each.
func (g *gateway) runSettled(t *testing.T, c client, key string, calls ...call) ([]result, []record) {
	t.Helper()
	results := c.run(t, g.url, key, calls...)
	for i, r := range results {
		if r.Error != nil {
			t.Fatalf("call %d, %s %s: %+v", i, calls[i].API, calls[i].Mode, *r.Error)
		}
	}
	records := g.settled(t, len(calls))
	if len(records) != len(calls) {
		t.Fatalf("the ledger has %d calls, want %d", len(records), len(calls))
	}
	for i, r := range records {
		name := fmt.Sprintf("call %d, %s %s", i, calls[i].API, calls[i].Mode)
		if calls[i].Mode != "helper" && results[i].CallID != r.id {
			t.Errorf("%s: got Creto-Call-Id %q, want %s", name, results[i].CallID, r.id)
		}
		if r.Unresolved || r.reserved.Estimated || r.Cost > r.reserved.MaxCost {
			t.Errorf("%s: got %+v, want a settlement within the guaranteed reservation %+v", name, r.CallSettleBody, r.reserved)
		}
	}
	return results, records
}

// start runs a server until the test ends. It returns a function that reads the server's output.
func start(t *testing.T, cmd *exec.Cmd) (log func() []byte) {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "output"))
	check(t, err)
	defer file.Close()
	cmd.Stdout, cmd.Stderr = file, file
	check(t, cmd.Start())
	log = func() []byte {
		text, err := os.ReadFile(file.Name())
		check(t, err)
		return text
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // fails only if the process has ended
		_ = cmd.Wait()
		if t.Failed() {
			text := log()
			t.Logf("end of the output of %s:\n%s", filepath.Base(cmd.Path), text[max(0, len(text)-2000):])
		}
	})
	return log
}

func output(t *testing.T, cmd *exec.Cmd) []byte {
	t.Helper()
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &stderr)
	}
	return out
}

func eventually(t *testing.T, what string, fn func(context.Context) error) {
	t.Helper()
	check(t, cluster.Eventually(t.Context(), patience, what, fn))
}

var check = expect.NoError
