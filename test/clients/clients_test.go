package clients

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
)

var (
	textAPIs   = []string{"chat", "responses", "messages"}
	modes      = []string{"plain", "stream", "helper"}
	noteSchema = object{
		"type": "object", "properties": object{"text": object{"type": "string"}},
		"required": []string{"text"}, "additionalProperties": false,
	}
)

func TestOfficialClients(t *testing.T) {
	lane.System(t)
	for _, language := range languages {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			c := newClient(t, language)
			upstream, err := provider.Start(provider.Options{Key: "provider-key"})
			check(t, err)
			t.Cleanup(upstream.Close)
			g := startGateway(t, upstream.URL, "provider-key", provider.PriceList())
			key := g.createAgent(t, "bot", "50USD/day")
			t.Run("billed calls", func(t *testing.T) { testBilledCalls(t, c, g, key, upstream) })
			t.Run("free calls", func(t *testing.T) { testFreeCalls(t, c, g, key) })
			t.Run("budget refusal", func(t *testing.T) { testBudgetRefusal(t, c, g, upstream) })
		})
	}
}

// billedCalls returns calls and their expected results, without call IDs.
func billedCalls() (calls []call, want []result) {
	const script = "[[fake input=40 cache_read=10 cache_write=5 output=3 reasoning=1"
	text := strings.Repeat(provider.Word, 3)
	add := func(c call, r result) { calls, want = append(calls, c), append(want, r) }
	answer := result{Text: text, Input: 40, Output: 3}
	for _, api := range textAPIs {
		for _, mode := range modes {
			add(prompt(api, mode, provider.Large, script+"]]", 64), answer)
		}
		for _, mode := range []string{"plain", "helper"} {
			add(prompt(api, mode, provider.Small, script+" tool=note]]", 64).withTools(noteSchema, "note"),
				result{Tool: "note", Arguments: object{"text": text}, Input: 40, Output: 3})
		}
		add(toolResult(api, script+"]]"), answer)
	}

	// The gateway adds a limit and asks for usage, and the client must not notice either.
	bare := prompt("chat", "stream", provider.Large, script+"]]", 0)
	delete(bare.Params, "max_completion_tokens")
	delete(bare.Params, "stream_options")
	add(bare, result{Text: text})

	// The gateway rewrites response IDs.
	add(prompt("responses", "plain", provider.Small, script+"]]", 64), answer)
	for _, mode := range []string{"stream", "helper", "plain"} {
		next := prompt("responses", mode, provider.Small, script+"]]", 64)
		next.Continue = true
		add(next, answer)
	}

	vector := []float64{0.5, -0.5, 0.5, -0.5}
	add(call{API: "embeddings", Params: object{"model": provider.Embed, "input": []string{"left", "side"}}},
		result{Vectors: [][]float64{vector, vector}, Input: 2})
	return calls, want
}

// toolResult returns the call that sends a tool's result to the model.
func toolResult(api, text string) call {
	c := prompt(api, "plain", provider.Small, "", 64).withTools(noteSchema, "note")
	user := object{"role": "user", "content": "Take a note."}
	switch api {
	case "chat":
		use := object{"id": "call_1", "type": "function", "function": object{"name": "note", "arguments": `{"text":"a"}`}}
		c.Params["messages"] = []object{
			user, {"role": "assistant", "content": nil, "refusal": nil, "annotations": []any{}, "tool_calls": []object{use}},
			{"role": "tool", "tool_call_id": "call_1", "content": text},
		}
	case "responses":
		c.Params["input"] = []object{
			user, {"type": "function_call", "id": "fc_1", "status": "completed", "call_id": "call_1", "name": "note", "arguments": `{"text":"a"}`},
			{"type": "function_call_output", "call_id": "call_1", "output": text},
		}
	case "messages":
		c.Params["messages"] = []object{
			user, {"role": "assistant", "content": []object{{"type": "tool_use", "id": "toolu_1", "name": "note", "input": object{"text": "a"}}}},
			{"role": "user", "content": []object{{"type": "tool_result", "tool_use_id": "toolu_1", "content": text}}},
		}
	}
	return c
}

func testBilledCalls(t *testing.T, c client, g *gateway, key string, upstream *provider.Server) {
	calls, want := billedCalls()
	results, records := g.runSettled(t, c, key, calls...)
	bill := upstream.Bill()
	if len(bill.Calls) != len(calls) {
		t.Fatalf("the provider got %d requests, want %d", len(bill.Calls), len(calls))
	}
	for i, got := range results {
		got.CallID = ""
		if diff := cmp.Diff(want[i], got); diff != "" {
			t.Errorf("call %d, %s %s (-want +got):\n%s", i, calls[i].API, calls[i].Mode, diff)
		}
		if r, billed := records[i], bill.Calls[i]; r.Cost != uint64(billed.Cost) || r.RequestID != billed.RequestID {
			t.Errorf("call %d: Creto charged %d for %q, want the provider's %d for %q", i, r.Cost, r.RequestID, billed.Cost, billed.RequestID)
		}
	}

	var cost struct{ Amount string }
	check(t, json.Unmarshal(output(t, g.command("usage", "cost", "--agent", "bot", "-o", "json")), &cost))
	if want := money.Amount(uint64(bill.Total)).String(); cost.Amount != want {
		t.Errorf("creto usage cost: got %s, want the provider's bill of %s", cost.Amount, want)
	}
}

func testFreeCalls(t *testing.T, c client, g *gateway, key string) {
	results := c.run(t, g.url, key,
		prompt("count_tokens", "plain", provider.Large, "[[fake input=42]]", 0),
		call{API: "openai_models"}, call{API: "anthropic_models"})
	if got := results[0]; got.Input != 42 {
		t.Errorf("count_tokens: got %d tokens and error %+v, want 42", got.Input, got.Error)
	}
	want := []string{provider.Embed, provider.Free, provider.Large, provider.Long, provider.Small}
	for _, got := range results[1:] {
		if slices.Sort(got.Models); !slices.Equal(got.Models, want) {
			t.Errorf("got models %q and error %+v, want %q", got.Models, got.Error, want)
		}
	}
	for _, r := range g.settled(t, 0) {
		if r.Cost != 0 || r.Unresolved {
			t.Errorf("got settlement %+v, want no charge", r.CallSettleBody)
		}
	}
}

func testBudgetRefusal(t *testing.T, c client, g *gateway, upstream *provider.Server) {
	key := g.createAgent(t, "broke", "0.000000001USD/day")
	calls := []call{{API: "embeddings", Params: object{"model": provider.Embed, "input": "Hello"}}}
	for _, api := range textAPIs {
		for _, mode := range modes {
			calls = append(calls, prompt(api, mode, provider.Large, "Hello", 64))
		}
	}

	target, err := url.Parse(strings.TrimSuffix(g.url, "/v1"))
	check(t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	var requests atomic.Int64
	counter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		proxy.ServeHTTP(w, r)
	}))
	defer counter.Close()

	before := upstream.Bill().Requests
	for i, got := range c.run(t, counter.URL+"/v1", key, calls...) {
		e := got.Error
		if e == nil || e.Class != "BadRequestError" || e.Status != http.StatusBadRequest || e.Code != "budget_exceeded" || !strings.Contains(e.Text, "USD") {
			t.Errorf("%s %s: got error %+v, want a BadRequestError with the code budget_exceeded and an amount", calls[i].API, calls[i].Mode, e)
		}
	}
	if got := requests.Load(); got != int64(len(calls)) {
		t.Errorf("the client sent %d requests, want %d without retries", got, len(calls))
	}
	if got := upstream.Bill().Requests - before; got != 0 {
		t.Errorf("the provider got %d refused requests, want none", got)
	}
}
