package ingest

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger/verify"
)

func TestProviderResponseInSpan(t *testing.T) {
	event := func(data string) *Event {
		t.Helper()
		e := &Event{Format: CloudEvents, Type: spanType}
		if err := Decode([]byte(data), &e.Properties); err != nil {
			t.Fatal(err)
		}
		return e
	}
	const response = `"gen_ai.response": {"model": "m", "content": "secret",
		"usage": {"input_tokens": 10, "cache_read_input_tokens": 90, "output_tokens": 5}}`
	e, mapper := event(`{"gen_ai.provider.name": "anthropic", `+response+`}`), NewMapper(Config{})
	got, err := mapper.Map(e)
	if err != nil {
		t.Fatal(err)
	}
	delete(got.Dims, "creto.omitted")
	want := &Usage{
		Quantities: []verify.Quantity{{Meter: "llm_tokens_cache_read", N: 90}, {Meter: "llm_tokens_input", N: 10}, {Meter: "llm_tokens_output", N: 5}},
		Dims:       map[string]string{"model": "m", "provider": "anthropic"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("usage (-want +got):\n%s", diff)
	}
	if stored := (&Stored{Event: e}).Encode(); strings.Contains(string(stored), "secret") {
		t.Errorf("got stored copy %s, want none of the response", stored)
	}

	for data, want := range map[string]string{
		`{` + response + `}`: "requires gen_ai.provider.name",
		`{"gen_ai.provider.name": "p", "gen_ai.response": {"model": "m"}}`:                                    "property gen_ai.response",
		`{"gen_ai.provider.name": "p", "gen_ai.response": {"usage": {"input_tokens": 1, "bonus_tokens": 5}}}`: "bonus",
	} {
		if _, err := mapper.Map(event(data)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want %q", data, err, want)
		}
	}
}
