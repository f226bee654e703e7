package ingest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
)

func testSources(t testing.TB) map[string][]catalog.Definition {
	t.Helper()
	is := func(dimension, value string) []kind.Filter {
		return []kind.Filter{{Dimension: dimension, Values: []string{value}}}
	}
	sources := make(map[string][]catalog.Definition)
	for _, b := range []kind.MeterBody{
		{Name: "prompt_tokens", Kind: "prompt", Property: "tokens", GroupBy: []string{"model"}},
		{Name: "prompt_seconds", Kind: "prompt", Property: "seconds", Scale: 3, Filters: is("timed", "true")},
		{Name: "prompts", Kind: "prompt", Aggregation: kind.Count},
		{Name: "prompt_errors", Kind: "prompt", Property: "error", Aggregation: kind.Count},
		{Name: "users", Kind: "com.example/Login", Property: "user.id", Aggregation: kind.UniqueCount},
		{Name: "paid_calls", Kind: "call", Filters: is("plan", "pro")},
		{Name: "storage", Property: "gb", Aggregation: kind.Max, GroupBy: []string{"gb"}},
		{Name: "gpu", Scale: 3},
		{Name: "big_gpu", Property: "gpu", Scale: 3, Filters: is("size", "big")},
		{Name: "sheets", Kind: "print", Property: "job.sheetCount", Filters: is("job.ink", "red"), GroupBy: []string{"trays.0.name"}},
		{Name: "first_item", Kind: "order", Property: "$.items[0]['unit count']"},
		{Name: "all_items", Kind: "basket", Property: "$.items[*].n"},
		{Name: "crates", Kind: "crate", Property: "n", Negative: true},
		{Name: "level", Kind: "level", Property: "gb", Scale: 1, Aggregation: kind.WeightedSum},
		{Name: "rounded", Kind: "round", Property: "n", Scale: 3, Rounding: kind.RoundNearest},
		{Name: "started", Kind: "ceil", Property: "n", Rounding: kind.RoundCeil},
		{Name: "expenses", Kind: "expense", Aggregation: kind.Count, GroupBy: []string{"cost centre"}},
		{Name: "visits", Kind: "visit", Aggregation: kind.Count, GroupBy: []string{"zone"}},
	} {
		b.Version, b.Unit, b.Aggregation = 1, "unit", cmp.Or(b.Aggregation, kind.Sum)
		if err := b.Check(); err != nil {
			t.Fatalf("%s: %v", b.Name, err)
		}
		eventType := cmp.Or(b.Kind, b.Name)
		sources[eventType] = append(sources[eventType], catalog.Definition{MeterBody: b})
	}
	return sources
}

func mapEvent(t *testing.T, cfg Config, eventType, properties string) (*Usage, error) {
	t.Helper()
	e := &Event{Type: eventType}
	if err := Decode([]byte(properties), &e.Properties); err != nil {
		t.Fatal(err)
	}
	m := NewMapper(cfg)
	u, err := m.Map(e)
	if err == nil {
		checkEncodes(t, u)
		checkDeclared(t, m, u)
	}
	return u, err
}

// checkDeclared checks that the usage API, which the result passes, moves none of its dimensions.
func checkDeclared(t *testing.T, m *Mapper, u *Usage) {
	t.Helper()
	if declared := m.Declared(); !declared.HasAll(u.Quantities, dimsOf(u)) {
		t.Errorf("%+v has a dimension that is not in %v", u, declared)
	}
}

func dimsOf(u *Usage) (dims []kind.Dim) {
	for name, value := range u.Dims {
		dims = append(dims, kind.Dim{Name: name, Value: value})
	}
	return dims
}

func checkEncodes(t *testing.T, u *Usage) {
	t.Helper()
	if _, err := (kind.UsageBody{Quantities: u.Quantities, Dims: dimsOf(u)}).Encode(); err != nil {
		t.Errorf("%+v: the ledger would reject it: %v", u, err)
	}
}

// describe returns the error, or the quantities, dimensions without the omission marker, and warnings.
func describe(u *Usage, err error) string {
	if err != nil {
		return err.Error()
	}
	var parts []string
	for _, q := range u.Quantities {
		parts = append(parts, fmt.Sprintf("%s=%d", q.Meter, q.N))
	}
	dims := maps.Clone(u.Dims)
	delete(dims, kind.DimOmitted)
	text, _ := json.Marshal(dims)
	return strings.Join(append(append(parts, string(text)), u.Warnings...), " ")
}

func TestMap(t *testing.T) {
	long := strings.Repeat("x", kind.MaxDimSize+1)
	for _, tt := range []struct{ name, eventType, properties, want string }{
		{"several meters", "prompt", `{"tokens": 123, "model": "m"}`, `prompt_tokens=123 prompts=1 {"model":"m"}`},
		{"scale and boolean filter", "prompt", `{"tokens": "7", "timed": true, "seconds": 1.25, "error": "late"}`,
			`prompt_errors=1 prompt_seconds=1250 prompt_tokens=7 prompts=1 {"timed":"true"}`},
		{"zero", "prompt", `{"tokens": 0}`, `prompt_tokens=0 prompts=1 {}`},
		{"exponent", "prompt", `{"tokens": 1.2e3}`, `prompt_tokens=1200 prompts=1 {}`},
		{"one meter lacks its property", "prompt", `{"tokens": null}`,
			`prompts=1 {} meter prompt_tokens did not count the event: property "tokens" is missing`},
		{"the only meter lacks its property", "crate", `{"value": 5}`, `property "n" is missing: meter crates requires it`},
		{"not a number", "prompt", `{"tokens": true}`, `property "tokens" must be a number for meter prompt_tokens`},
		{"not a numeric string", "prompt", `{"tokens": "1,5"}`,
			`property "tokens" is "1,5": meter prompt_tokens needs a decimal number, such as 12 or 0.5`},
		{"fraction", "prompt", `{"tokens": 1.5}`,
			`property "tokens" is "1.5": meter prompt_tokens needs a whole number; define it with --scale or --rounding`},
		{"too many places", "gpu", `{"value": 1.2345}`,
			`property "value" is "1.2345": meter gpu accepts at most 3 decimal places; define it with --rounding or a larger --scale`},
		{"largest amount", "gpu", `{"value": 9223372036854775}`, `gpu=9223372036854775000 {}`},
		{"too large", "gpu", `{"value": 9223372036854776}`, `property "value" is "9223372036854776": meter gpu cannot store an amount this large`},

		{"negative without the option", "prompt", `{"tokens": -1}`,
			`property "tokens" is "-1": meter prompt_tokens does not accept negative amounts; define it with --negative`},
		{"negative maximum", "storage", `{"gb": -1}`,
			`property "gb" is "-1": meter storage does not accept negative amounts; only sum and weighted_sum meters can`},
		{"negative sum", "crate", `{"n": -4}`, `crates=0 {"creto.negative.crates":"4"}`},
		{"falling level", "level", `{"gb": "-0.5"}`, `level=0 {"creto.negative.level":"5"}`},
		{"reserved dimension", "crate", `{"n": 1, "creto.negative.crates": 9}`, `crates=1 {}`},
		{"float noise", "round", `{"n": 0.30000000000000004}`, `rounded=300 {}`},
		{"float noise below zero", "round", `{"n": -5.551115123125783e-17}`, `rounded=0 {}`},
		{"leading zeros are not octal", "prompt", `{"tokens": "010"}`, `prompt_tokens=10 prompts=1 {}`},
		{"rounding up", "ceil", `{"n": 2.01}`, `started=3 {}`},

		{"nested amount, filter and group", "print", `{"job": {"sheetCount": 5, "ink": "red"}, "trays": [{"name": "top"}]}`,
			`sheets=5 {"job.ink":"red","trays.0.name":"top"}`},
		{"flattened keys", "print", `{"job.sheetCount": 5, "job.ink": "red"}`, `sheets=5 {"job.ink":"red"}`},
		{"nested filter does not match", "print", `{"job": {"sheetCount": 5, "ink": "blue"}}`, `unmetered=0 {}`},
		{"filter on an array", "call", `{"plan": ["pro"]}`,
			`unmetered=0 {} meter paid_calls did not count the event: its filter cannot match property "plan", which is an object or array`},
		{"JSONPath", "order", `{"items": [{"unit count": 7}, {"unit count": 8}]}`, `first_item=7 {}`},
		{"JSONPath with a wildcard", "basket", `{"items": [{"n": 7}]}`,
			`meter all_items: path "$.items[*].n" must select one property, as in $.usage.total or $.items[0].n`},
		{"nested unique value", "com.example/Login", `{"user": {"id": 17}}`, `users=1 {"user.id":"17"}`},
		{"no unique value", "com.example/Login", `{}`, `property "user.id" is missing: meter users requires it`},

		{"amount named after the meter", "call", `{"plan": "pro", "paid_calls": 3}`, `paid_calls=3 {"plan":"pro"}`},
		{"amount that is also a dimension", "storage", `{"gb": 5}`, `gb=5 {"gb":"5"}`},
		{"undefined type", "tokens", `{"value": 5, "cached": 2, "stream": false, "more": {"a": 1}}`, `tokens=5 {}`},
		{"undefined type without an amount", "calls", `{}`, `calls=1 {}`},
		{"undefined type that is no meter name", "Page View", `{}`,
			`no meter reads event type "Page View", and it is not a valid meter name; define a meter with this type as its kind`},

		{"unread properties", "visit", `{"url": "` + long + `", "` + long + `": 1, "": 2, "cost centre": "north", "größe": 1}`, `visits=1 {}`},
		{"declared name with a space", "expense", `{"cost centre": "north", "cost%20centre": "south"}`, `expenses=1 {"cost centre":"north"}`},
		{"long dimension", "visit", `{"zone": "` + long + `"}`,
			`property "zone" has 129 bytes, but meter visits needs it as a dimension, which has at most 128`},
		{"object as a dimension", "visit", `{"zone": {"id": 1}}`,
			`property "zone" is an object or array, but meter visits needs it as a dimension; name a value inside it, such as zone.id`},
		{"span", "gen_ai", `{"gen_ai.request.model": "m", "gen_ai.usage.input_tokens": "100", "gen_ai.usage.cache_read.input_tokens": 30, "prompt": "secret"}`,
			`llm_tokens_cache_read=30 llm_tokens_input=70 {"model":"m"}`},
	} {
		if got := describe(mapEvent(t, Config{Sources: testSources(t)}, tt.eventType, tt.properties)); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.name, got, tt.want)
		}
	}
}

func TestRecordsOnlyDeclaredDimensions(t *testing.T) {
	cfg := Config{Sources: testSources(t), Policy: []string{"tier"}, Priced: map[string][]string{"visits": {"geo.country"}, "big_gpu": {"region"}}}
	for _, tt := range []struct{ name, eventType, properties, want string }{
		{"group and price", "visit", `{"zone": "a", "email": "ada@example.org", "geo": {"country": "de", "ip": "192.0.2.1"}}`,
			`visits=1 {"geo.country":"de","zone":"a"}`},
		{"another meter reads the same quantity", "gpu", `{"value": 1, "size": "big", "region": "eu", "user": "ada"}`, `gpu=1000 {"region":"eu","size":"big"}`},
		{"policy", "tokens", `{"value": 5, "tier": "gold", "user": "ada"}`, `tokens=5 {"tier":"gold"}`},
		{"removal", "level", `{"gb": 1, "operation_type": "remove", "user": "ada"}`, `level=10 {"operation_type":"remove"}`},
		{"undefined type", "tokens", `{"value": 5, "user": "ada"}`, `tokens=5 {}`},
		{"unusable priced dimension", "visit", `{"geo": {"country": []}}`,
			`property "geo.country" is an object or array, but the price of visits needs it as a dimension; name a value inside it, such as geo.country.id`},
	} {
		if got := describe(mapEvent(t, cfg, tt.eventType, tt.properties)); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.name, got, tt.want)
		}
	}
}

// Every property is either a dimension or marked as omitted, and declared ones are dimensions.
func TestNoPropertyIsDroppedSilently(t *testing.T) {
	for n := range 40 {
		names := []string{"zone", "zzz", "geo.city", "tags.1"}
		properties := `{"zone": "a", "zzz": "b", "geo": {"city": "c"}, "tags": ["d", "e"]`
		for i := range n {
			names = append(names, fmt.Sprint("p", i))
			properties += fmt.Sprintf(`, "p%d": "x"`, i)
		}
		u, err := mapEvent(t, Config{Sources: testSources(t), Priced: map[string][]string{"visits": {"zzz"}}}, "visit", properties+"}")
		if err != nil || u.Dims["zone"] != "a" || u.Dims["zzz"] != "b" {
			t.Fatalf("%d properties: got %+v, %v, want zone and zzz", n, u, err)
		}
		for _, name := range names {
			if _, recorded := u.Dims[name]; recorded == kind.Omitted(dimsOf(u), name) {
				t.Errorf("%d properties: %s is recorded: %t, and so is its omission", n, name, recorded)
			}
		}
		if kind.Omitted(dimsOf(u), "region") {
			t.Errorf("%d properties: an absent property is marked as omitted", n)
		}
	}
}

func TestTooManyDeclaredDimensions(t *testing.T) {
	var names, properties []string
	for i := range kind.MaxDims + 1 {
		names, properties = append(names, fmt.Sprint("p", i)), append(properties, fmt.Sprintf(`"p%d": 1`, i))
	}
	_, err := mapEvent(t, Config{Priced: map[string][]string{"calls": names}}, "calls", "{"+strings.Join(properties, ",")+"}")
	if err == nil || !strings.Contains(err.Error(), "need 17 dimensions of this event (p0, p1,") {
		t.Errorf("got %v, want an error that lists the dimensions", err)
	}
}

// The marker must not claim that a declared dimension was omitted from an event that lacked it.
func TestMarkerExcludesDeclaredDimensions(t *testing.T) {
	declared := []string{"region", "tier", "speed", "model", "zone"}
	for _, n := range []int{100, 1000} {
		for shape := range 30 {
			var properties []string
			for i := range n {
				properties = append(properties, fmt.Sprintf(`"p%d_%d": 1`, shape, i))
			}
			u, err := mapEvent(t, Config{Priced: map[string][]string{"calls": declared}}, "calls", "{"+strings.Join(properties, ",")+"}")
			if err != nil || (u.Dims[kind.DimOmitted] == "") != (n == 1000) || (len(u.Warnings) == 1) != (n == 1000) {
				t.Fatalf("%d properties: got %+v, %v, want a marker for 100 and a warning for 1000", n, u, err)
			}
			for _, name := range declared {
				if kind.Omitted(dimsOf(u), name) {
					t.Errorf("%d properties, shape %d: %s is marked as omitted", n, shape, name)
				}
			}
		}
	}
}
