package wire

import (
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/genai"
)

// routedAPIs has what the tests of all APIs with the model in the path need.
var routedAPIs = map[API]struct {
	turns, turn string // the field of the conversation, and a user's turn with TEXT
	cutShort    string // a response that reached the output limit
}{
	Converse: {"messages", `{"role":"user","content":[{"text":"TEXT"}]}`,
		`{"stopReason":"max_tokens","usage":{"inputTokens":5,"outputTokens":9,"totalTokens":14}}`},
	GenerateContent: {"contents", `{"role":"user","parts":[{"text":"TEXT"}]}`,
		`{"candidates":[{"finishReason":"MAX_TOKENS"}],"usageMetadata":{"promptTokenCount":5,"candidatesTokenCount":9,"totalTokenCount":14}}`},
}

func parseRouted(t *testing.T, api API, body string) *Request {
	t.Helper()
	r, err := ParseRoute(api, Route{Model: "m"}, []byte(body))
	if err != nil {
		t.Fatalf("%s %.200s: %v", api, body, err)
	}
	return r
}

// routedTurns returns a request with some fields, each followed by a comma, and a turn for each text.
func routedTurns(t *testing.T, api API, fields string, texts ...string) *Request {
	t.Helper()
	var turns []string
	for _, text := range texts {
		turns = append(turns, strings.Replace(routedAPIs[api].turn, "TEXT", text, 1))
	}
	return parseRouted(t, api, `{`+fields+quote(routedAPIs[api].turns)+`:[`+strings.Join(turns, ",")+`]}`)
}

func TestEveryDescriptorIsComplete(t *testing.T) {
	names := map[string]bool{}
	for api := range numAPIs {
		d := api.descriptor()
		if d.name == "" || names[d.name] || d.path == "" || d.operation == "" || d.vendor == nil || d.vendor.errorBody == nil ||
			d.parse == nil || d.tokens == nil || d.prices == nil || d.encodeLimit != nil && d.limitField == nil ||
			!d.embeds && (d.response == nil || d.usage == nil || d.relay == nil || d.event == nil || d.errorEvent == nil) {
			t.Errorf("API %d (%q) lacks a required field or repeats a name", api, d.name)
		}
		if d.countRequest != nil && (!d.countAPI.Counts() || d.countAPI.Family() != d.family || d.countField == "") {
			t.Errorf("%s has the wrong counting API %s", api, d.countAPI)
		}
		if _, tested := routedAPIs[d.family]; d.routed != tested {
			t.Errorf("%s: routed is %t, but listed in routedAPIs is %t", api, d.routed, tested)
		}
		names[d.name] = true
	}
}

func TestRoutedRequestSendsTheReservedOutputLimit(t *testing.T) {
	for _, c := range []struct {
		api             API
		fields          string
		maxOutput, want uint64
	}{
		{Converse, ``, 0, 128_000},
		{Converse, ``, 5000, 5000},
		{Converse, `"inferenceConfig":{"maxTokens":9000},`, 5000, 5000},
		{Converse, `"inferenceConfig":{"maxTokens":100},`, 1, 100},
		{Converse, `"additionalModelRequestFields":{"thinking":{"budget_tokens":8000}},`, 1, 9024},
		{GenerateContent, ``, 0, 128_000},
		{GenerateContent, `"model":"other",`, 5000, 5000},
		{GenerateContent, `"generation_config":{"max_output_tokens":"9000"},`, 5000, 5000},
		{GenerateContent, `"generationConfig":{"maxOutputTokens":100},`, 1, 100},
		{GenerateContent, `"generationConfig":{"thinkingConfig":{"thinkingBudget":8000}},`, 1, 9024},
	} {
		r, l := routedTurns(t, c.api, c.fields, "hi"), turnLimits
		l.MaxOutput = c.maxOutput
		body, err := r.Encode("m", l, agent("a"))
		if err != nil {
			t.Fatal(err)
		}
		if sent, reserved := parseRouted(t, c.api, string(body)).StatedLimit(), r.Bounds(l).Output; sent != c.want || reserved != c.want {
			t.Errorf("%s %s: sent %d and reserved %d, want %d", c.api, c.fields, sent, reserved, c.want)
		}
	}
}

func TestLimitThatIsNotSentIsNotLowered(t *testing.T) {
	r := routedTurns(t, Converse, `"additionalModelRequestFields":{"reasoningConfig":{"type":"enabled","maxReasoningEffort":"high"}},`, "hi")
	l := turnLimits
	l.MaxOutput = 1
	if got := r.Bounds(l).Output; got != l.DefaultOutput {
		t.Errorf("reserved %d output tokens, want %d", got, l.DefaultOutput)
	}
}

func TestRoutedResponseReportsTheOutputLimit(t *testing.T) {
	for api, c := range routedAPIs {
		if _, res := routedTurns(t, api, "", "hi").ReadResponse(Source{}, []byte(c.cutShort), agent("a")); !res.ReachedLimit() || res.Call == nil {
			t.Errorf("%s: got %+v", api, res)
		}
	}
}

func TestEarlierCountBoundsNextRoutedTurn(t *testing.T) {
	const clears = `"additionalModelRequestFields":{"context_management":{"edits":[{"type":"clear_tool_uses_20250919"}]}},`
	long := strings.Repeat("x", 400_000)
	for _, c := range []struct {
		api         API
		first, next string
		reused      bool
	}{
		{Converse, ``, `"inferenceConfig":{"maxTokens":9},`, true},
		{Converse, ``, `"system":[{"text":"new"}],`, false},
		{Converse, clears, clears, false}, // the count can be that of a cleared prompt
		{GenerateContent, ``, `"generationConfig":{"maxOutputTokens":9},`, true},
		{GenerateContent, ``, `"systemInstruction":{"parts":[{"text":"new"}]},`, false},
		{GenerateContent, ``, `"generationConfig":{"mediaResolution":"MEDIA_RESOLUTION_HIGH"},`, false},
	} {
		store := countStore{}
		store.settle(routedTurns(t, c.api, c.first, long), 100_000, 10, Result{})
		least := uint64(len(long))
		if c.reused {
			least = 100_000
		}
		if got := store.bound(routedTurns(t, c.api, c.next, long, "go on"), "ada"); got < least || got > least+1000 {
			t.Errorf("%s %s: reserved %d input tokens, want a little over %d", c.api, c.next, got, least)
		}
	}
}

func TestImageModelIsUnboundedUnlessAskedForText(t *testing.T) {
	images := []string{"responseModalities.IMAGE"}
	for modalities, want := range map[string][]string{
		`null`: images, `[]`: images, `["MODALITY_UNSPECIFIED"]`: images, `["TEXT","IMAGE"]`: images, `["IMAGE"]`: images, `["TEXT"]`: nil,
	} {
		r, l := routedTurns(t, GenerateContent, `"generationConfig":{"responseModalities":`+modalities+`},`, "hi"), testLimits
		l.ReturnsImages = true
		if got := r.Bounds(l).Unbounded; !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", modalities, got, want)
		}
		if l.AllowFields = images; len(r.Bounds(l).Unbounded) > 0 {
			t.Errorf("%s: allow_fields has no effect", modalities)
		}
	}
}

func TestGeminiPriorityIsReservedAndBilled(t *testing.T) {
	const response = `{"candidates":[{"finishReason":"STOP"}],"usageMetadata":{"promptTokenCount":5,"totalTokenCount":5,"serviceTier":"priority"}}`
	for _, tier := range []string{"priority", "SERVICE_TIER_PRIORITY", "3"} {
		r := routedTurns(t, GenerateContent, `"serviceTier":"`+tier+`",`, "hi")
		if got := r.Bounds(testLimits).ServiceTiers; !slices.Contains(got, "priority") {
			t.Errorf("%s: reserved for the tiers %q", tier, got)
		}
		want := genai.Call{ServiceTier: "priority", Tokens: genai.Tokens{Input: 5}}
		if _, res := r.ReadResponse(Source{}, []byte(response), agent("a")); res.Call == nil || *res.Call != want {
			t.Errorf("%s: got %+v with the problem %q", tier, res.Call, res.Problem)
		}
	}
}
