package ingest

import (
	"encoding/hex"
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/nhi"
)

func TestLagoTimestamp(t *testing.T) {
	for _, tt := range []struct {
		in   any
		want int64 // -1: refused
	}{
		{nil, 0}, {json.Number("1767225600"), 1767225600e9}, {"1767225600", 1767225600e9}, {json.Number("1.5"), 15e8}, {"1.000000001", 1_000_000_001},
		{"1.0000000019", 1_000_000_001}, {"0", 0}, {"", -1}, {".5", -1}, {"-1", -1}, {"1e9", -1}, {"1.-5", -1}, {"1.5.5", -1}, {"99999999999999999999", -1},
		{"9223372036", -1}, {"1.7672256001e9", -1}, {true, -1}, {[]any{}, -1},
	} {
		got, err := lagoTimestamp(tt.in)
		if err != nil {
			got = -1
		}
		if got != tt.want {
			t.Errorf("lagoTimestamp(%v): got %d, want %d", tt.in, got, tt.want)
		}
	}
}

func TestParseLagoEvent(t *testing.T) {
	for fields, want := range map[string]string{
		`"transaction_id": 4711`:   `4711 null`,
		`"transaction_id": [1]`:    `{"transaction_id":["invalid_format"]}`,
		`"transaction_id": ""`:     `{"transaction_id":["value_is_mandatory"]}`,
		`"properties": "a"`:        `{"properties":["must be a JSON object"]}`,
		`"timestamp": "yesterday"`: `{"timestamp":["invalid_format"]}`,

		`"precise_total_amount_cents": 12.5, "properties": {"card": "visa"}`:               `t {"card":"visa","precise_total_amount_cents":"12.5"}`,
		`"precise_total_amount_cents": null`:                                               `t null`,
		`"precise_total_amount_cents": "much"`:                                             `{"precise_total_amount_cents":["invalid_format"]}`,
		`"precise_total_amount_cents": [1]`:                                                `{"precise_total_amount_cents":["invalid_format"]}`,
		`"precise_total_amount_cents": 1, "properties": {"precise_total_amount_cents": 2}`: `{"precise_total_amount_cents":["must not also be set in properties"]}`,
	} {
		var got string
		if e, err := ParseLagoEvent([]byte(`{"transaction_id": "t", "external_subscription_id": "s", "code": "c", ` + fields + `}`)); err != nil {
			got = err.Error()
		} else {
			got = e.ID + " " + string(encode(e.Properties))
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", fields, got, want)
		}
	}
}

func TestCloudEventErrorsNameTheField(t *testing.T) {
	for field, want := range map[string]string{
		`"id": 7`:              `field "id" must not be a JSON number`,
		`"data": "text"`:       `field "data" must not be a JSON string`,
		`"time": "2027-01-01"`: `time "2027-01-01" is not an RFC 3339 timestamp`,
		`"specversion": "0.3"`: `specversion "0.3" is not 1.0`,
	} {
		_, err := ParseCloudEvent([]byte(`{"specversion": "1.0", "id": "1", "source": "s", "type": "t", ` + field + `}`))
		if err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", field, err, want)
		}
	}
}

// Keys and intents are stored in the log. If they change, a retry across an upgrade counts twice
// or conflicts.
func TestKeyAndIntentAreStable(t *testing.T) {
	cloud, err := ParseCloudEvent([]byte(`{"specversion": "1.0", "id": "1", "source": "s", "type": "t", "data": {"value": 1.50, "a": "<"}}`))
	if err != nil {
		t.Fatal(err)
	}
	lago, err := ParseLagoEvent([]byte(`{"transaction_id": "1", "external_subscription_id": "s", "code": "t"}`))
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"3708e940b0d779a665db1edf443d6daffdfcfd83c71bd9b9480c52e0792e2dff",
		"e306bd57876ad6640f5a35419ea25639c9a1a1d7901843a1732601d1089bd141",
		"fccb5e315602b6f720b9653f697cf373a89de8cb1a2c612780f83fdbd755b2a7",
	}
	if diff := cmp.Diff(want, []string{cloud.Key(), lago.Key(), hex.EncodeToString(cloud.Intent[:])}); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if (&Event{Source: "a", ID: "bc"}).Key() == (&Event{Source: "ab", ID: "c"}).Key() {
		t.Error("different sources and IDs have the same key")
	}
}

// A client library may reorder or respace an event between attempts. Any other change is a conflict.
func TestIntent(t *testing.T) {
	intent := func(s string) nhi.Digest {
		d, err := intentOf([]byte(s))
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	first := intent(`{"id": "a", "data": {"value": 12345678901234567890, "x": [1, null]}}`)
	if got := intent(`{"data":{"x":[1,null],"value":12345678901234567890},"id":"\u0061"}`); got != first {
		t.Errorf("the same in another order: got %x, want %x", got, first)
	}
	for _, other := range []string{
		`{"id": "a", "data": {"value": 12345678901234567891, "x": [1, null]}}`, `{"id": "a", "data": {"value": "12345678901234567890", "x": [1, null]}}`,
		`{"id": "a", "data": {"value": 12345678901234567890, "x": [null, 1]}}`, `{"id": "a", "data": {"value": 12345678901234567890, "x": [1]}}`,
	} {
		if intent(other) == first {
			t.Errorf("%s: got the intent of another event", other)
		}
	}
}

func TestStored(t *testing.T) {
	e := &Event{Format: Lago, ID: "1", Type: "t", Subject: "s", Time: 1767225600e9 + 1, Properties: map[string]any{"n": json.Number("1.50")}}
	if diff := cmp.Diff(&Stored{Event: e}, DecodeStored((&Stored{Event: e}).Encode())); diff != "" {
		t.Errorf("round trip (-want +got):\n%s", diff)
	}

	e.Properties["document"] = strings.Repeat("x", MaxStored)
	large := &Stored{Event: e}
	got := DecodeStored(large.Encode())
	if got == nil || len(got.Event.Properties) != 1 || got.Event.Properties["n"] == nil || len(got.Warnings) != 1 || len(large.Warnings) != 1 || len(e.Properties) != 2 {
		t.Errorf("oversized event: got %+v, want the small property and a warning", got)
	}

	span := &Stored{Event: &Event{ID: "1", Type: "gen_ai", Properties: map[string]any{"gen_ai.usage.input_tokens": "1", "gen_ai.input.messages": "secret"}}}
	if got := string(span.Encode()); strings.Contains(got, "secret") || !strings.Contains(got, "input_tokens") {
		t.Errorf("span: got %s, want its counts without its prompt", got)
	}
	if got := DecodeStored([]byte(`{"external_ids": ["a"]}`)); got != nil {
		t.Errorf("another addendum: got %+v, want nil", got)
	}
}

// FuzzEvent checks that any event is either refused or becomes usage that the ledger can store.
func FuzzEvent(f *testing.F) {
	f.Add(`{"specversion": "1.0", "id": "1", "source": "s", "type": "print", "data": {"job": {"sheetCount": 5, "ink": "red"}, "trays": [{"name": "a"}]}}`)
	f.Add(`{"transaction_id": 1, "external_subscription_id": "s", "code": "level", "timestamp": "1.25", "properties": {"gb": "-1.5", "": []}}`)
	f.Add(`{"specversion": "1.0", "id": "1", "source": "s", "type": "gen_ai", "data": {"gen_ai.usage.input_tokens": 1}}`)
	f.Add(`[`)
	sources := testSources(f)
	f.Fuzz(func(t *testing.T, raw string) {
		e, err := ParseCloudEvent([]byte(raw))
		if err != nil {
			if e, err = ParseLagoEvent([]byte(raw)); err != nil {
				return
			}
		}
		if n := len((&Stored{Event: e}).Encode()); n > MaxStored || e.Time < 0 {
			t.Errorf("got a copy of %d bytes and time %d", n, e.Time)
		}
		m := NewMapper(Config{Sources: sources})
		if u, err := m.Map(e); err == nil {
			checkEncodes(t, u)
			checkDeclared(t, m, u)
		}
	})
}
