package wire

import (
	"strings"
	"testing"
)

const (
	claudeSearch     = `{"type":"web_search_20250305","name":"web_search"`
	claudeToolSearch = `{"type":"tool_search_tool_bm25_20251119","name":"find"}`
)

func hostedLimits() Limits {
	return Limits{ContextWindow: 1_000_000, DefaultOutput: 500, TemplateOverhead: 1024, SearchTokens: 20_000, HostedSearch: true}
}

func TestHostedSearchAddsTheMissingLimit(t *testing.T) {
	for _, c := range []struct {
		api          API
		fields, sent string
		most         uint64
		searches     uint64
	}{
		{Messages, `"tools":[` + claudeSearch + `}]`, `"max_uses":10}`, 0, 10},
		{Messages, `"tools":[` + claudeSearch + `,"max_uses":null}]`, `"max_uses":10}`, 0, 10},
		{Messages, `"tools":[` + claudeSearch + `,"max_uses":15}]`, `"max_uses":15}`, 0, 15},
		{Messages, `"tools":[` + claudeSearch + `,"max_uses":15}]`, `"max_uses":2}`, 2, 2},
		{Messages, `"tools":[` + claudeToolSearch + `]`, claudeToolSearch, 0, 0},
		{Responses, `"tools":[{"type":"web_search"}]`, `"max_tool_calls":10`, 0, 10},
		{Responses, `"tools":[{"type":"web_search"}],"max_tool_calls":1`, `"max_tool_calls":1,`, 2, 1},
		{Responses, `"tools":[{"type":"tool_search"}]`, `"max_tool_calls":10`, 0, 0},
		{Chat, `"web_search_options":{}`, `"web_search_options":{}`, 2, 10},
	} {
		r, l := mustParse(t, c.api, with(c.api, c.fields)), hostedLimits()
		l.MaxSearches = c.most
		b := r.Bounds(l)
		if len(b.Unbounded) > 0 || len(b.Estimated) != 1 || b.Searches != c.searches {
			t.Errorf("%s: got %+v, want an estimate of %d searches", c.fields, b, c.searches)
		}
		if sent, err := r.Encode("m", l, ada); err != nil || !wellFormed(sent) || !strings.Contains(string(sent), c.sent) {
			t.Errorf("%s: sent %s, %v, want %s", c.fields, sent, err, c.sent)
		}
	}
}

func TestHostedSearchLeavesOtherRequestsAlone(t *testing.T) {
	for _, c := range []struct {
		api               API
		fields, unbounded string
		change            func(*Limits)
	}{
		{Responses, `"tools":[{"type":"function"}]`, "", nil},
		{Responses, `"tools":[{"type":"web_search"},{"type":"code_interpreter"}]`, "tools.code_interpreter tools.web_search", nil},
		{Responses, `"tools":[{"type":"web_search"}],"max_tool_calls":0`, "tools.web_search", nil},
		{Messages, `"tools":[` + claudeSearch + `,"max_uses":-1}]`, "tools.web_search_20250305", nil},
		{CountTokens, `"tools":[` + claudeSearch + `}]`, "", nil},
		{Responses, `"tools":[{"type":"web_search"}]`, "tools.web_search", func(l *Limits) { l.SearchTokens = 0 }},
		{Responses, `"tools":[{"type":"web_search"}]`, "", func(l *Limits) { l.AllowFields = []string{"tools.web_search"} }},
		{Responses, `"tools":[{"type":"web_search"},{"type":"tool_search"}]`, "tools.tool_search tools.web_search", func(l *Limits) { l.HostedSearch = false }},
	} {
		r, l := mustParse(t, c.api, with(c.api, c.fields)), hostedLimits()
		if c.change != nil {
			c.change(&l)
		}
		if got := strings.Join(r.Bounds(l).Unbounded, " "); got != c.unbounded || r.SearchLimit(l) != 0 {
			t.Errorf("%s: got %q unbounded and the limit %d, want %q and no limit", c.fields, got, r.SearchLimit(l), c.unbounded)
		}
	}
}

func TestHostedSearchEstimates(t *testing.T) {
	input := func(tools, content string) uint64 {
		body := `{"model":"m","tools":[` + tools + `],"messages":[{"role":"assistant","content":[` + content + `]}]}`
		return mustParse(t, Messages, body).Bounds(hostedLimits()).Input
	}
	if got := input(claudeSearch+`}`, ""); got < 10*11/2*10_000 {
		t.Errorf("got %d tokens, want room to read ten results of 10,000 tokens in every later pass", got)
	}
	deferred := `{"name":"a","defer_loading":true,"description":"` + strings.Repeat("x", 300_000) + `"}`
	if got := input(claudeToolSearch+","+deferred, ""); got < 300_000 || got > 450_000 {
		t.Errorf("got %d tokens, want 300,000 bytes of deferred tools counted about once", got)
	}
	const history = `{"type":"server_tool_use","input":{}},{"type":"tool_search_tool_result","content":{"tool_references":[{"tool_name":"a"}]}}`
	if got := input(claudeToolSearch+`,{"name":"a"}`, history); got > 10_000 {
		t.Errorf("got %d tokens, want an earlier search estimated by its size", got)
	}
	if got := input(`{"name":"a"}`, history); got != 1_000_000 {
		t.Errorf("got %d tokens, want the context window for a call that is not an estimate", got)
	}
}

func TestHostedToolNames(t *testing.T) {
	for r, want := range map[*Request]string{
		mustParse(t, Messages, with(Messages, `"mcp_servers":[],"tools":[`+claudeSearch+`},`+claudeToolSearch+`]`)):                   "mcp tool_search web_search",
		mustParse(t, Messages, with(Messages, `"novel":1,"tools":[{"type":"bash_20250124"},{"type":"novel_20270101"}]`)):              "novel",
		mustParse(t, Responses, with(Responses, `"tools":[{"type":"tool_search","execution":"client"},{"type":"code_interpreter"}]`)): "code_execution",
		mustParse(t, Responses, with(Responses, `"input":[{"type":"additional_tools","tools":[{"type":"web_search_preview"}]}]`)):     "web_search",
		mustParse(t, Responses, with(Responses, `"prompt":{"id":"p"}`)):                                                               "unknown",
		mustParse(t, Chat, with(Chat, `"web_search_options":{}`)):                                                                     "web_search",
		parseGemini(t, GenerateContent, geminiWith(`"tools":[{"google_search":{},"urlContext":{}}]`)):                                 "web_fetch web_search",
	} {
		if got := strings.Join(r.HostedTools(), " "); got != want {
			t.Errorf("%s: got %q, want %q", r.body, got, want)
		}
	}
}

func TestGeminiSearchesAreCountedOnce(t *testing.T) {
	const (
		part     = `{"toolCall":{"toolType":"GOOGLE_SEARCH_WEB","args":{"queries":["a","b"]}}}`
		search   = `{"candidates":[{"content":{"parts":[` + part + `]}}],"usageMetadata":{"promptTokenCount":9,"thoughtsTokenCount":50,"totalTokenCount":59}}`
		restart  = `{"usageMetadata":{"promptTokenCount":9,"totalTokenCount":9}}`
		grounded = `{"candidates":[{"groundingMetadata":{"webSearchQueries":["","a","b"]}}]}`
		history  = `"contents":[{"role":"model","parts":[` + part + `]}]`
		shown    = `,"toolConfig":{"includeServerSideToolInvocations":true}`
	)
	for _, c := range []struct {
		name, request, stream string
		want                  uint64
	}{
		{"only a part", `"contents":[]` + shown, events(search, geminiLast), 2},
		{"counts that restart", `"contents":[]` + shown, events(search, restart, grounded, geminiLast), 2},
		{"listed a turn later", history + shown, events(grounded, geminiLast), 0},
		{"repeated", history + shown, events(search, grounded, geminiLast), 2},
		{"a history that could hide a search", history, events(grounded, geminiLast), 2},
	} {
		_, res := relay(t, parseGemini(t, GenerateContent, "{"+c.request+"}"), c.stream)
		if res.Call == nil || res.Call.WebSearches != c.want || res.Call.Tokens != wantTokens {
			t.Errorf("%s: got %+v (%s), want %d searches and the last counts", c.name, res.Call, res.Problem, c.want)
		}
	}
}

func TestWaysOutOfARun(t *testing.T) {
	message := func(part string) string { return `"messages":[{"role":"user","content":[` + part + `]}]` }
	const image = `{"type":"image","source":{"type":"url","url":"https://example.test/a"}}`
	for _, c := range []struct {
		api          API
		fields, want string
	}{
		{Messages, message(image), "url_source"},
		{Messages, message(`{"type":"tool_result","tool_use_id":"a","content":[` + image + `]}`), "url_source"},
		{Messages, message(`{"type":"document","source":{"type":"content","content":[` + image + `]}}`), "url_source"},
		{CountTokens, message(image), "url_source"},
		{CountTokens, `"messages":[],"mcp_servers":[]`, "mcp"},
		{CountTokens, `"messages":[],"tools":[` + claudeSearch + `}]`, ""},
		{Chat, message(`{"type":"image_url","image_url":{"url":"https://example.test/a"}}`), "url_source"},
		{Chat, message(`{"type":"image_url","image_url":{"url":"data:image/png;base64,AA=="}}`), ""},
		{Responses, `"input":[{"role":"user","content":[{"type":"input_file","file_url":"https://example.test/a"}]}]`, "url_source"},
		{Responses, `"input":[{"type":"computer_call_output","output":{"type":"computer_screenshot","image_url":"https://example.test/a"}}]`, "url_source"},
		{Responses, `"input":[{"type":"function_call_output","output":[{"type":"input_image","image_url":"https://example.test/a"}]}]`, "url_source"},
	} {
		if got := strings.Join(mustParse(t, c.api, `{"model":"m",`+c.fields+`}`).HostedInRun(), " "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.fields, got, c.want)
		}
	}
}
