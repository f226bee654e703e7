package rest

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// defined is a catalogue in memory.
func defined(t *testing.T, bodies ...kind.MeterBody) Catalogue {
	t.Helper()
	of := make(map[string][]catalog.Definition)
	for _, b := range bodies {
		b.Version, b.Unit = 1, "x"
		if err := b.Check(); err != nil {
			t.Fatal(err)
		}
		code := b.Kind
		if code == "" {
			code = b.Name
		}
		of[code] = append(of[code], catalog.Definition{MeterBody: b})
	}
	return Catalogue{Sources: func(context.Context, nhi.ID) (map[string][]catalog.Definition, error) { return of, nil }}
}

func shop(t *testing.T) Catalogue {
	return defined(t,
		kind.MeterBody{Name: "prompt_tokens", Kind: "prompt", Property: "tokens", Aggregation: kind.Sum, GroupBy: []string{"model"}},
		kind.MeterBody{Name: "prompt_seconds", Kind: "prompt", Property: "seconds", Aggregation: kind.Sum, Scale: 3, Filters: []kind.Filter{{Dimension: "timed", Values: []string{"true"}}}},
		kind.MeterBody{Name: "prompts", Kind: "prompt", Aggregation: kind.Count},
		kind.MeterBody{Name: "prompt_errors", Kind: "prompt", Property: "error", Aggregation: kind.Count},
		kind.MeterBody{Name: "users", Kind: "com.example/Login", Property: "user", Aggregation: kind.UniqueCount},
		kind.MeterBody{Name: "paid_calls", Kind: "call", Aggregation: kind.Sum, Filters: []kind.Filter{{Dimension: "plan", Values: []string{"pro"}}}},
		kind.MeterBody{Name: "storage", Property: "gb", Aggregation: kind.Max, GroupBy: []string{"gb"}},
		kind.MeterBody{Name: "gpu", Scale: 3, Aggregation: kind.Sum},
		kind.MeterBody{Name: "fees", Kind: "payment", Property: lagoAmount, Scale: 2, Aggregation: kind.Sum},
	)
}

func TestCatalogueMeasures(t *testing.T) {
	codes, err := shop(t).Codes(t.Context(), nhi.ID{1})
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ name, code, properties, want string }{ // want: quantities, then dimensions; or the error
		{"several meters", "prompt", `{"tokens": 123, "model": "m"}`, `{"prompt_tokens":123,"prompts":1} {"model":"m"}`},
		{"a scale and a filter by a boolean", "prompt", `{"tokens": "7", "timed": true, "seconds": 1.25, "error": "late"}`,
			`{"prompt_errors":1,"prompt_seconds":1250,"prompt_tokens":7,"prompts":1} {"error":"late","timed":"true"}`},
		{"zero is a quantity", "prompt", `{"tokens": 0}`, `{"prompt_tokens":0,"prompts":1} {}`},
		{"a missing property", "prompt", `{"value": 5}`, `property "tokens" is missing: meter prompt_tokens requires it`},
		{"null", "prompt", `{"tokens": null}`, `property "tokens" is missing: meter prompt_tokens requires it`},
		{"no number", "prompt", `{"tokens": true}`, `property "tokens" must be an integer for meter prompt_tokens`},
		{"a part of a whole", "prompt", `{"tokens": 1.5}`, `property "tokens" must be an integer for meter prompt_tokens`},
		{"below zero", "prompt", `{"tokens": -1}`, `property "tokens" must be an integer for meter prompt_tokens`},
		{"more places than the scale", "prompt", `{"tokens": 1, "timed": true, "seconds": 1.2345}`,
			`property "seconds" must be a non-negative number with at most 3 decimal places for meter prompt_seconds`},
		{"more than an amount holds", "gpu", `{"value": 9223372036854775}`, `{"gpu":9223372036854775000} {}`},
		{"beyond it", "gpu", `{"value": 9223372036854776}`, `property "value" must be a non-negative number with at most 3 decimal places for meter gpu`},
		{"different values, of a type that is no meter's name", "com.example/Login", `{"user": 17}`, `{"users":1} {"user":"17"}`},
		{"no value to tell apart", "com.example/Login", `{}`, `property "user" is missing: meter users counts its values`},
		{"what the filters let through", "call", `{"plan": "pro", "paid_calls": 3}`, `{"paid_calls":3} {"plan":"pro"}`},
		{"what they do not", "call", `{"plan": "free", "paid_calls": 3}`, `{"unmetered":0} {"paid_calls":"3","plan":"free"}`},
		{"the quantity that a definition reads", "storage", `{"gb": 5}`, `{"gb":5} {"gb":"5"}`},
		{"a name without a definition", "tokens", `{"value": 5, "cached": 2, "stream": false, "more": {"a": 1}}`, `{"tokens":5} {"cached":"2","stream":"false"}`},
		{"nor an amount", "calls", `{}`, `{"calls":1} {}`},
	} {
		var properties map[string]any
		if err := decode([]byte(tt.properties), &properties); err != nil {
			t.Fatal(err)
		}
		got := ""
		if u, err := codes.Usage(tt.code, properties); err != nil {
			got = err.Error()
		} else if err := u.check(); err != nil {
			t.Errorf("%s: %v", tt.name, err)
		} else {
			got = shown(t, &u)
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, diff)
		}
	}
}

func shown(t *testing.T, u *Used) string {
	t.Helper()
	n := make(map[string]uint64)
	for _, q := range u.Quantities {
		n[q.GetMeter()] = q.GetN()
	}
	quantities, err := json.Marshal(n)
	if err != nil {
		t.Fatal(err)
	}
	dims, err := json.Marshal(u.Dims)
	if err != nil {
		t.Fatal(err)
	}
	return string(quantities) + " " + string(dims)
}

// What an event of Lago costs is a property like any other: a dimension, or what a meter is made of.
func TestLagoAmount(t *testing.T) {
	r := shop(t)
	codes, err := r.Codes(t.Context(), nhi.ID{1})
	if err != nil {
		t.Fatal(err)
	}
	h := &handler{Config: Config{Resolver: r}}
	c := caller{token: &registry.Token{Account: nhi.ID{1}}, codes: codes}
	for _, tt := range []struct{ event, want string }{
		{`"code": "payment", "precise_total_amount_cents": "12.5", "properties": {"card": "visa"}`, `{"fees":1250} {"card":"visa"}`},
		{`"code": "visit", "precise_total_amount_cents": 12.5`, `{"visit":1} {"precise_total_amount_cents":"12.5"}`},
		{`"code": "visit", "precise_total_amount_cents": null`, `{"visit":1} {}`},
		{`"code": "payment"`, `{"properties":["property \"precise_total_amount_cents\" is missing: meter fees requires it"]}`},
		{`"code": "visit", "precise_total_amount_cents": "much"`, `{"precise_total_amount_cents":["invalid_format"]}`},
		{`"code": "visit", "precise_total_amount_cents": [1]`, `{"precise_total_amount_cents":["invalid_format"]}`},
		{`"code": "visit", "precise_total_amount_cents": 1, "properties": {"precise_total_amount_cents": 2}`, `{"precise_total_amount_cents":["must not also be set in properties"]}`},
	} {
		raw := `{"transaction_id": "t", "external_subscription_id": "s", ` + tt.event + `}`
		got := ""
		if u, err := h.fromLago(t.Context(), c, json.RawMessage(raw), new(lagoEvent)); err != nil {
			got = err.Error()
		} else {
			got = strings.ReplaceAll(shown(t, &Used{Quantities: u.GetQuantities(), Dims: u.GetDims()}), "null", "{}")
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.event, diff)
		}
	}
}

func TestSpansFeedTheStandardMeters(t *testing.T) {
	span := map[string]any{"gen_ai.request.model": "m", "gen_ai.usage.input_tokens": "100", "gen_ai.usage.cache_read.input_tokens": "30", "gen_ai.input.messages": "secret"}
	u, err := sources{}.Usage("gen_ai", span)
	got := fmt.Sprint(u.Dims)
	for _, q := range u.Quantities {
		got += fmt.Sprintf(" %s=%d", q.GetMeter(), q.GetN())
	}
	if want := "map[model:m] llm_tokens_cache_read=30 llm_tokens_input=70"; err != nil || got != want {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
	if _, err := (sources{}).Usage("gen_ai", nil); err == nil {
		t.Error("a span without counts was taken")
	}
}
