package wire

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/genai"
)

var turnLimits = Limits{ContextWindow: 1_000_000, DefaultOutput: 128_000, TemplateOverhead: 100, ImageTokens: 3000}

// countStore stands in for the ledger's table of counts.
type countStore map[Key]uint64

func (s countStore) history(r *Request, scope string) *History {
	h := r.History([]byte("secret"), scope)
	keys := h.Keys()
	counts := make([]uint64, len(keys))
	for i, key := range keys {
		counts[i] = s[key]
	}
	h.SetCounts(keys, counts)
	return h
}

func (s countStore) settle(r *Request, input, output uint64, res Result) {
	res.Call = &genai.Call{Tokens: genai.Tokens{CacheRead: input / 2, Input: input - input/2, Output: output}}
	for _, c := range s.history(r, "ada").Counts(res) {
		s[c.Key] = c.Tokens
	}
}

func (s countStore) bound(r *Request, scope string) uint64 {
	l := turnLimits
	l.History = s.history(r, scope)
	return r.Bounds(l).Input
}

func conversation(fields string, messages ...string) string {
	return `{"model":"m",` + fields + `"messages":[` + strings.Join(messages, ",") + `]}`
}

func userSays(text string) string { return `{"role":"user","content":"` + text + `"}` }

func thinks(signature string) string {
	return `{"role":"assistant","content":[{"type":"thinking","thinking":"","signature":"` + signature + `"}]}`
}

func TestEarlierCountBoundsNextTurn(t *testing.T) {
	text := strings.Repeat("x", 400_000)
	long, next := userSays(text), userSays("go on")
	marked := `{"role":"user","content":[{"type":"text","text":"` + text + `","cache_control":{"type":"ephemeral"}}]}`
	system := func(marker string) string {
		return `"system":[{"type":"text","text":"x-anthropic-billing-header: ` + marker + `"},{"type":"text","text":"Be brief."}],`
	}
	store := countStore{}
	store.settle(mustParse(t, Messages, conversation(system("1")+`"max_tokens":9,`, marked)), 100_000, 2000, Result{Carried: Carried{Reasoning: []string{"sig"}}})

	const window = 1_000_000
	for name, c := range map[string]struct {
		body, scope string
		want        uint64 // without overheads
	}{
		"next turn":          {conversation(system("2"), long, thinks("sig"), next), "ada", 102_000},
		"retry":              {conversation(system("1")+`"stream":true,`, long), "ada", 100_000},
		"repeated reasoning": {conversation(system("1"), long, thinks("sig"), thinks("sig"), next), "ada", 104_000},
		"edited history":     {conversation(system("1"), userSays(text+"y"), thinks("sig"), next), "ada", 402_000},
		"other system":       {conversation("", long, thinks("sig"), next), "ada", 402_000},
		"other tools":        {conversation(system("1")+`"tools":[{"name":"f"}],`, long, thinks("sig"), next), "ada", 402_000},
		"other order":        {conversation(system("1"), next, long), "ada", 400_000},
		"foreign reasoning":  {conversation(system("1"), long, thinks("other"), next), "ada", window},
		"other agent":        {conversation(system("1"), long, thinks("sig"), next), "bob", window},
		"text in a marker": {
			conversation(system("1"), strings.Replace(marked, "ephemeral", strings.Repeat("y", 50_000), 1)), "ada", 150_000,
		},
	} {
		if got := store.bound(mustParse(t, Messages, c.body), c.scope); got < c.want || got > c.want+500 {
			t.Errorf("%s: got a bound of %d tokens, want %d and a small overhead", name, got, c.want)
		}
	}
}

func TestReducedCountIsNotReused(t *testing.T) {
	input := `"input":[` + userSays(strings.Repeat("x", 400_000)) + `]`
	for name, c := range map[string]struct {
		fields  string
		counted uint64
		result  Result
	}{
		"cleared context":     {input, 50_000, Result{Carried: Carried{Reduced: true}}},
		"truncation":          {`"truncation":"auto",` + input, 50_000, Result{}},
		"only uncached input": {input, 10, Result{}},
	} {
		store, r := countStore{}, mustParse(t, Responses, with(Responses, c.fields))
		c.result.SealedID = "resp"
		if store.settle(r, c.counted, 1, c.result); len(store) > 0 {
			t.Errorf("%s: got %d stored counts, want none", name, len(store))
		}
	}
}

func TestCountCoversOnlyInlineMedia(t *testing.T) {
	for part, want := range map[string]uint64{
		`{"type":"image","source":{"type":"base64","data":"AA"}}`:       50,
		`{"type":"image","source":{"type":"url","url":"https://a"}}`:    3000,
		`{"type":"document","source":{"type":"base64","data":"AA"}}`:    50,
		`{"type":"document","source":{"type":"url","url":"https://a"}}`: 1_000_000,
	} {
		store, first := countStore{}, `{"role":"user","content":[`+part+`]}`
		store.settle(mustParse(t, Messages, conversation("", first)), 50, 1, Result{})
		if got := store.bound(mustParse(t, Messages, conversation("", first, userSays("more"))), "ada"); got < want || got > want+200 {
			t.Errorf("%s: got a bound of %d tokens, want %d and a small overhead", part, got, want)
		}
	}
}

func TestStoredOutputIsBoundedByItsResponse(t *testing.T) {
	store := countStore{}
	store.settle(mustParse(t, Responses, with(Responses, `"input":"hi"`)), 7000, 2000,
		Result{Carried: Carried{SealedID: "resp", ItemIDs: []string{"rs"}, Reasoning: []string{"blob"}}})
	store.settle(mustParse(t, Compact, with(Responses, `"input":"hi"`)), 30_000, 1000, Result{Carried: Carried{Compactions: []string{"summary"}, Reduced: true}})
	for fields, want := range map[string]uint64{
		`"previous_response_id":"resp","input":"more"`:                           9000,
		`"previous_response_id":"resp","reasoning":{"context":"all_turns"}`:      1_000_000,
		`"previous_response_id":"rs"`:                                            1_000_000,
		`"input":[{"type":"item_reference","id":"rs"}]`:                          2000,
		`"input":[{"type":"reasoning","summary":[],"encrypted_content":"blob"}]`: 2000,
		`"input":[{"type":"compaction","encrypted_content":"summary"}]`:          31_000,
		`"tools":[{"type":"apply_patch"}]`:                                       builtinToolSize,
	} {
		if got := store.bound(mustParse(t, Responses, with(Responses, fields)), "ada"); got < want || got > want+200 {
			t.Errorf("%s: got a bound of %d tokens, want %d and a small overhead", fields, got, want)
		}
	}
}

func TestToolReferenceCountsItsDefinition(t *testing.T) {
	tools := `"tools":[{"name":"find","defer_loading":true,"description":"` + strings.Repeat("x", 9000) + `"}],`
	store, first := countStore{}, userSays("hi")
	store.settle(mustParse(t, Messages, conversation(tools, first)), 20, 1, Result{})
	for name, want := range map[string]uint64{"find": 9000, "other": 1_000_000} {
		result := `{"role":"user","content":[{"type":"tool_result","content":[{"type":"tool_reference","tool_name":"` + name + `"}]}]}`
		if got := store.bound(mustParse(t, Messages, conversation(tools, first, result)), "ada"); got < want || got > want+400 {
			t.Errorf("%s: got a bound of %d tokens, want %d and a small overhead", name, got, want)
		}
	}
}

// A client appends, removes, swaps and repeats messages. The provider's count, in which text has
// between one and eight bytes per token, must never exceed the bound.
func TestBoundHoldsWhenHistoryIsRewritten(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	store, tokens := countStore{}, map[string]uint64{}
	var messages []string
	tight := 0
	for turn := range 300 {
		size := 1 + random.IntN(2000)
		text := userSays(fmt.Sprint(turn) + strings.Repeat("x", size))
		tokens[text], messages = uint64(size/(1+random.IntN(8))), append(messages, text)
		switch i, j := random.IntN(len(messages)), random.IntN(len(messages)); random.IntN(10) {
		case 0:
			messages[i], messages[j] = messages[j], messages[i]
		case 1:
			messages = slices.Insert(messages, i, messages[j])
		case 2:
			messages = messages[i:]
		}
		var counted uint64
		for _, m := range messages {
			counted += tokens[m]
		}
		r := mustParse(t, Messages, conversation("", messages...))
		bound := store.bound(r, "ada")
		if bound < counted || bound == turnLimits.ContextWindow {
			t.Fatalf("turn %d: got a bound of %d for %d tokens", turn, bound, counted)
		}
		if bound < counted+2500 {
			tight++
		}
		signature, output := fmt.Sprint("sig", turn), uint64(1+random.IntN(5000))
		store.settle(r, counted, output, Result{Carried: Carried{Reasoning: []string{signature}}})
		tokens[thinks(signature)], messages = output, append(messages, thinks(signature))
	}
	if tight < 200 {
		t.Errorf("got %d tight bounds in 300 turns, want at least 200", tight)
	}
}

func TestOutputLimitIsLowered(t *testing.T) {
	for _, c := range []struct {
		api          API
		fields, want string
		most         uint64
	}{
		{Messages, `"max_tokens":128000`, `"max_tokens":9000`, 9000},
		{Messages, `"max_tokens":128000`, `"max_tokens":4096`, 1},
		{Messages, `"max_tokens":100`, `"max_tokens":100`, 1},
		{Messages, `"max_tokens":32000,"thinking":{"budget_tokens":20000}`, `"max_tokens":21024,"thinking":{"budget_tokens":20000}`, 1},
		{Chat, `"max_tokens":9000,"max_completion_tokens":8000`, `"max_tokens":5000,"max_completion_tokens":5000`, 5000},
		{Responses, `"store":false`, `"store":false,"max_output_tokens":7000`, 7000},
		{Responses, `"store":false`, `"store":false,"max_output_tokens":128000`, 0},
	} {
		r, l := mustParse(t, c.api, with(c.api, c.fields)), turnLimits
		l.MaxOutput = c.most
		got, err := r.Encode("m", l, ada)
		if err != nil || string(got) != with(c.api, c.want) {
			t.Errorf("%s: got %s (%v), want %s", c.fields, got, err, c.want)
		} else if sent := mustParse(t, c.api, string(got)).StatedLimit(); r.Bounds(l).Output != sent {
			t.Errorf("%s: reserved %d output tokens, but sent a limit of %d", c.fields, r.Bounds(l).Output, sent)
		}
	}
}

func TestEstimates(t *testing.T) {
	l := turnLimits
	l.ForwardUnknown, l.SearchTokens = true, 20_000
	for _, c := range []struct {
		api                          API
		fields, estimated, unbounded string
		searches                     uint64
	}{
		{Chat, `"chat_template_kwargs":{"enable_thinking":false}`, "chat_template_kwargs", "", 0},
		{Chat, `"n_predict":-1,"N_Cmpl":2,"best_of":2,"max_output_tokens":9`, "", "N_Cmpl best_of max_output_tokens n_predict", 0},
		{Messages, `"fallbacks":"default","mcp_servers":[{}]`, "", "fallbacks mcp_servers", 0},
		{Messages, `"tools":[{"type":"wait_20261101"},{"type":"web_fetch_20250910"}]`, "tools.wait_20261101", "tools.web_fetch_20250910", 0},
		{Messages, `"tools":[{"type":"web_search_20250305","max_uses":8}]`, "tools.web_search_20250305", "", 8},
		{Messages, `"tools":[{"type":"web_search_20250305","max_uses":8},{"type":"web_search_20250305"}]`, "", "tools.web_search_20250305", 0},
		{Messages, `"context_management":{"edits":[{"type":"compact_20260112"}]}`, "context_management.compact_20260112", "", 0},
		{Responses, `"tools":[{"type":"web_search"}],"max_tool_calls":2`, "tools.web_search", "", 2},
		{Responses, `"tools":[{"type":"web_search"}]`, "", "tools.web_search", 0},
		{Responses, `"input":[{"type":"compaction_trigger"}]`, "", "", 0},
		{Compact, `"input":"hi"`, "compaction without an output limit", "", 0},
	} {
		b := mustParse(t, c.api, with(c.api, c.fields)).Bounds(l)
		if strings.Join(b.Estimated, " ") != c.estimated || strings.Join(b.Unbounded, " ") != c.unbounded || b.Searches != c.searches || b.Input < c.searches*l.SearchTokens {
			t.Errorf("%s: got %+v, want estimated %q, unbounded %q and %d searches", c.fields, b, c.estimated, c.unbounded, c.searches)
		}
	}
}

func TestCountRequestHasOnlyCountedFields(t *testing.T) {
	body := with(Messages, `"max_tokens":9,"stream":true,"system":"s","metadata":{}`)
	api, got, ok := mustParse(t, Messages, body).CountRequest([]byte(body))
	if want := with(Messages, `"system":"s"`); !ok || api != CountTokens || string(got) != want {
		t.Errorf("got %s %s, want %s", api, got, want)
	}
	if _, _, ok := mustParse(t, Chat, with(Chat, "")).CountRequest(nil); ok {
		t.Error("got a count request for Chat, which has no such API")
	}
}
