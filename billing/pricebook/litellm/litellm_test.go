package litellm

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/price"
)

// Prices are whole dollars per token so that the expected costs are easy to check.
const testList = `{
 "sample_spec": {"input_cost_per_token": "a number"},
 "oak": {"litellm_provider": "openai", "input_cost_per_token": 2, "output_cost_per_token": 8, "cache_read_input_token_cost": 1,
  "input_cost_per_token_flex": 1, "output_cost_per_token_flex": 4, "input_cost_per_token_priority": 3,
  "input_cost_per_token_above_272k_tokens": 4, "output_cost_per_token_above_272k_tokens": 12, "input_cost_per_token_above_272k_tokens_priority": 6,
  "cache_creation_input_token_cost": 3, "cache_creation_input_token_cost_above_12hr": 5,
  "search_context_cost_per_query": {"search_context_size_low": 50, "search_context_size_medium": 100}},
 "ft:oak": {"litellm_provider": "openai", "input_cost_per_token": 7},
 "oak-latest": {"alias_of": "oak"},
 "azure/oak": {"litellm_provider": "azure", "input_cost_per_token": 2.5},
 "elm": {"litellm_provider": "anthropic", "input_cost_per_token": 4, "output_cost_per_token": 20, "cache_read_input_token_cost": 0.4,
  "cache_creation_input_token_cost": 5, "cache_creation_input_token_cost_above_1hr": 8, "input_cost_per_token_batches": 2, "output_cost_per_token_batches": 10,
  "input_cost_per_token_above_200k_tokens": 8, "cache_read_input_token_cost_above_200k_tokens": 0.8,
  "provider_specific_entry": {"us": 1.5, "fast": 2}, "search_context_cost_per_query": {"search_context_size_medium": 100}},
 "mistral/fir": {"litellm_provider": "mistral", "input_cost_per_token": 1, "output_cost_per_token": 2},
 "fireworks_ai/box": {"litellm_provider": "fireworks_ai", "input_cost_per_token": 4},
 "bay": {"output_cost_per_token": 4, "output_cost_per_reasoning_token": 6, "output_cost_per_token_flex": 2},
 "groq/ash": {"litellm_provider": "groq", "input_cost_per_token": 1},
 "nebius/ash": {"litellm_provider": "nebius", "input_cost_per_token": 3},
 "ollama/yew": {"litellm_provider": "ollama", "input_cost_per_token": 0.0, "output_cost_per_token": 0},
 "xai/pine": {"litellm_provider": "xai", "input_cost_per_token": 1, "input_cost_per_token_above_200k_tokens": 2},
 "gemini/teak": {"litellm_provider": "gemini", "input_cost_per_token": 1, "output_cost_per_token": 2, "output_cost_per_image_token": 30,
  "cache_read_input_token_cost": 0.1, "cache_read_input_audio_token_cost": 0.3, "search_context_cost_per_query": {"search_context_size_medium": 100}},
 "lime": {"tiered_pricing": [
  {"range": [32000.0, 128000.0], "input_cost_per_token": 2, "output_cost_per_token": 10},
  {"range": [0, 32000.0], "input_cost_per_token": 1, "output_cost_per_token": 5, "cache_read_input_token_cost": 0.5}]},
 "odd": {"input_cost_per_token": 1, "input_cost_per_token_above_77k_tokens": 2},
 "later": {"input_cost_per_token": 1, "scheduled_pricing": [
  {"effective_at": "2026-01-01T00:00:00Z", "input_cost_per_token": 2}, {"effective_at": "2030-01-01T00:00:00Z", "input_cost_per_token": 3}]},
 "reserved": {"litellm_provider": "bedrock", "input_cost_per_second": 1}
}`

var testTime = time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)

// rate prices a provider's response.
func rate(t *testing.T, book *price.Book, provider, response string) price.Invoice {
	t.Helper()
	call, err := genai.ParseResponse([]byte(response))
	if err != nil {
		t.Fatalf("%s: %v", response, err)
	}
	call.Provider = provider
	of := map[string]string{}
	for _, d := range call.Dims() {
		of[d.Name] = d.Value
	}
	// Only the matching charges are priced: Rate would also visit every idle one.
	var bill price.Invoice
	for _, q := range call.Quantities() {
		c, err := book.Find(q.Meter, of)
		if err != nil {
			bill.Unpriced = append(bill.Unpriced, err.(*price.UnpricedError))
			continue
		}
		b, err := book.Price(c, price.Total(price.Int(int64(q.N))), price.Ended)
		if err != nil {
			t.Fatal(err)
		}
		bill.Items, bill.Exact = append(bill.Items, price.Item{Charge: c.ID, Bill: b}), bill.Exact.Add(b.Exact)
	}
	return bill
}

func ceilings(book *price.Book, bill price.Invoice) []string {
	var ids []string
	for _, item := range bill.Items {
		ids = append(ids, item.Charge)
	}
	return book.Ceilings(ids...)
}

func TestCosts(t *testing.T) {
	book, _, err := Convert([]byte(testList), "test", testTime)
	if err != nil {
		t.Fatal(err)
	}
	const small = `"input_tokens":10,"output_tokens":1`
	for _, c := range []struct{ name, provider, model, usage, want string }{
		{"plain", "", "oak", small, "28"},
		{"alias", "", "oak-latest", small, "28"},
		{"prefix of a bare name", "", "openai/oak", small, "28"},
		{"fine-tuned", "openai", "ft:oak:acme::x1", `"input_tokens":10`, "70"},
		{"provider's own entry", "azure.ai.openai", "oak", `"input_tokens":10`, "25"},
		{"provider apart", "mistral_ai", "fir", small, "12"},
		{"provider in the name", "", "mistral/fir", small, "12"},
		{"only one provider", "", "fir", small, "12"},
		{"one of two providers", "nebius", "ash", `"input_tokens":10`, "30"},
		{"either of two providers", "", "ash", `"input_tokens":10`, "unpriced"},
		{"not from this provider", "groq", "fir", `"input_tokens":10`, "ceiling"},
		{"unlisted", "", "palm", `"input_tokens":10`, "ceiling"},
		{"listed without a price", "", "reserved", small, "unpriced"},
		{"search without a price", "", "fir", small + `,"server_tool_use":{"web_search_requests":1}`, "unpriced"},
		{"free", "ollama", "yew", small, "0"},
		{"fallbacks", "", "fir", `"prompt_tokens":10,"completion_tokens":5,"prompt_tokens_details":{"cached_tokens":4,"audio_tokens":3},"completion_tokens_details":{"reasoning_tokens":4}`, "20"},
		{"flex", "", "oak", small + `,"service_tier":"flex"`, "14"},
		{"tier without a price", "", "oak", small + `,"service_tier":"scale"`, "28"},
		{"reasoning price", "", "bay", `"input_tokens":0,"output_tokens":1,"reasoning_tokens":1`, "6"},
		{"reasoning in a tier", "", "bay", `"input_tokens":0,"output_tokens":1,"reasoning_tokens":1,"service_tier":"flex"`, "2"},
		{"half-price cache", "fireworks_ai", "box", `"prompt_tokens":1,"cached_tokens":1`, "2"},
		{"batch", "", "elm", small + `,"service_tier":"batch"`, "30"},
		{"at the threshold", "", "oak", `"input_tokens":272000,"output_tokens":1`, "544008"},
		{"above the threshold", "", "oak", `"input_tokens":272001,"output_tokens":1`, "1088016"},
		{"long and priority", "", "oak", `"input_tokens":300000,"output_tokens":1,"service_tier":"priority"`, "1800012"},
		{"cache counts towards the threshold", "", "elm", `"input_tokens":1,"cache_read_input_tokens":200000`, "160008"},
		{"inclusive threshold", "x_ai", "pine", `"input_tokens":200000`, "400000"},
		{"below an inclusive threshold", "x_ai", "pine", `"input_tokens":199999`, "199999"},
		{"first range", "", "lime", `"input_tokens":32000,"output_tokens":1`, "32005"},
		{"second range has no cache price", "", "lime", `"input_tokens":32000,"cache_read_input_tokens":1,"output_tokens":1`, "64012"},
		{"beyond the last range", "", "lime", `"input_tokens":500000`, "1000000"},
		{"below an unusual threshold", "", "odd", `"input_tokens":64000`, "64000"},
		{"near an unusual threshold", "", "odd", `"input_tokens":80000`, "unpriced"},
		{"above an unusual threshold", "", "odd", `"input_tokens":100000`, "200000"},
		{"scheduled", "", "later", `"input_tokens":10`, "20"},
		{"lifetimes", "", "elm", `"input_tokens":0,"cache_creation":{"ephemeral_5m_input_tokens":10,"ephemeral_1h_input_tokens":1}`, "58"},
		{"12 hours", "", "oak", `"input_tokens":11,"input_tokens_details":{"cache_write_tokens":11,"cache_write_tokens_details":{"ttl_12h_tokens":1,"ttl_30m_tokens":10}}`, "35"},
		{"multipliers spare searches", "", "elm", small + `,"speed":"fast","inference_geo":"us","server_tool_use":{"web_search_requests":2}`, "380"},
		{"search context", "", "oak", small + `,"search_context_size":"low","num_search_queries":1`, "78"},
		{"searches billed per prompt", "gcp.gemini", "teak", `"total_input_tokens":10,"grounding_tool_count":[{"type":"google_search","count":3}]`, "110"},
		{"images and cached audio", "", "models/teak", `"promptTokenCount":10,"cachedContentTokenCount":10,"candidatesTokenCount":3,` +
			`"promptTokensDetails":[{"modality":"AUDIO","tokenCount":10}],"cacheTokensDetails":[{"modality":"AUDIO","tokenCount":10}],` +
			`"candidatesTokensDetails":[{"modality":"IMAGE","tokenCount":2}]`, "65"},
	} {
		bill := rate(t, book, c.provider, fmt.Sprintf(`{"model":%q,"usage":{%s}}`, c.model, c.usage))
		got := bill.Exact.String()
		if len(bill.Unpriced) > 0 {
			got = "unpriced"
		}
		if ceilings(book, bill) != nil {
			got = "ceiling"
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestNotes(t *testing.T) {
	_, got, err := Convert([]byte(testList), "test", testTime)
	want := []string{
		"input_cost_per_second (reserved)",
		"models without a price per token or image, whose usage stays unpriced (reserved)",
		"scheduled_pricing from 2030-01-01T00:00:00Z, which needs a book effective from then (later)",
		"the price change at 77000 prompt tokens, which leaves prompts near that size unpriced (odd)",
	}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("notes (-want +got): %v\n%s", err, diff)
	}
}

func TestConvertRefuses(t *testing.T) {
	for list, want := range map[string]string{
		`[]`:                                  "one entry per model",
		"{\n\"a\": }":                         "line 2",
		`{"a": 1}`:                            `model "a": got 1`,
		`{"a": {"mode": "chat"}}`:             "no model has a price",
		`{"a": {"input_cost_per_token": -1}}`: `model "a": input_cost_per_token: got -1`,
		`{"a": {"tiered_pricing": [{"range": [0, 8000]}, {"range": [9000, 16000]}]}}`: "starts at 9000 tokens, want 8000",
	} {
		if _, _, err := Convert([]byte(list), "test", testTime); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", list, err, want)
		}
	}
}

func TestIsList(t *testing.T) {
	book, _, err := Convert([]byte(testList), "test", testTime)
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]bool{
		testList: true, `{"a": {"input_cost_per_token": 1}}`: true,
		string(book.Canonical()): false, "id: book": false, "{}": false, "[]": false,
	} {
		if got := IsList([]byte(text)); got != want {
			t.Errorf("%.40s: got %t, want %t", text, got, want)
		}
	}
}

// A book that Convert returns survives encoding, and never gives a listed model the ceiling.
func FuzzConvert(f *testing.F) {
	f.Add([]byte(testList))
	f.Add([]byte(`{"a": {"alias_of": "a"}, "b": {"input_cost_per_token_above_1_tokens": 1, "aliases": ["c"]}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		book, _, err := Convert(text, "fuzz", testTime)
		if err != nil {
			return
		}
		again, err := price.ParseBook(book.Canonical())
		if err != nil || again.Hash() != book.Hash() {
			t.Fatalf("the book changed when it was encoded and parsed: %v", err)
		}
		for _, m := range book.ModelTable.Models {
			for _, meter := range meters {
				if c, err := book.Find(meter, map[string]string{"model": m.Names[0]}); err == nil && c.Ceiling {
					t.Errorf("%s of %q has the ceiling price", meter, m.Names[0])
				}
			}
		}
	})
}
