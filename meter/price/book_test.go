package price

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/gowebpki/jcs"
)

const tokenBook = `{
  "id": "models-2026", "currency": "USD", "effective": "2026-01-01T00:00:00Z", "rounding": "half_up",
  "charges": [
    {"id": "any", "meter": "llm.tokens", "ceiling": true, "tiers": [{"price": "0.001"}]},
    {"id": "small", "meter": "llm.tokens", "where": {"model": ["small", "small-2"]}, "tiers": [{"price": "0.50", "per": 1000000}]},
    {"id": "small output", "meter": "llm.tokens", "where": {"model": ["small"], "direction": ["output"]}, "tiers": [{"price": 2e-6}]},
    {"id": "seats", "meter": "seats", "group_by": ["region"], "tiers": [{"up_to": 2, "price": 10}, {"price": 5}]}
  ]}`

func TestBook(t *testing.T) {
	b, err := ParseBook([]byte(tokenBook))
	if err != nil {
		t.Fatal(err)
	}
	canonical := b.Canonical()
	want, err := jcs.Transform(canonical)
	if err != nil || string(want) != string(canonical) {
		t.Errorf("canonical encoding is not RFC 8785, %v: %s", err, canonical)
	}
	again, err := ParseBook(canonical)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(b, again); diff != "" {
		t.Errorf("the canonical encoding reads otherwise (-got +want):\n%s", diff)
	}
	// This hash is what two people sign: a change of the encoding would undo their agreement.
	const agreed = "03edcaccae12981599f547bc99dea1f0842f26e9bcc475cdaf06bc6d3c09e20f"
	if got := fmt.Sprintf("%x", b.Hash()); got != agreed {
		t.Errorf("hash: got %s, want %s", got, agreed)
	}
	other, err := ParseBook([]byte(strings.Replace(tokenBook, `"0.50"`, `"0.5"`, 1)))
	if err != nil || other.Hash() != b.Hash() {
		t.Errorf("the same price written otherwise: got another hash, %v", err)
	}
	other, err = ParseBook([]byte(strings.Replace(tokenBook, `"0.50"`, `"0.51"`, 1)))
	if err != nil || other.Hash() == b.Hash() {
		t.Errorf("another price: got the same hash, %v", err)
	}
}

func TestBookRefusals(t *testing.T) {
	for change, where := range map[string]string{
		`"currency": "USD" -> "currency": "usd"`:                          "currency",
		`"id": "models-2026" -> "id": ""`:                                 "id",
		`"id": "any" -> "id": "small"`:                                    "charges[1].id",
		`"rounding": "half_up" -> "rounding": "sometimes"`:                "rounding",
		`T00:00:00Z -> T00:00:00+01:00`:                                   "effective",
		`"price": "0.001" -> "price": "-0.001"`:                           "charges[0].tiers[0].price",
		`"price": "0.001" -> "flat": "-1"`:                                "charges[0].tiers[0].flat",
		`{"price": "0.001"} -> `:                                          "charges[0].tiers",
		`{"price": "0.001"} -> {}`:                                        "charges[0].tiers[0]",
		`"price": "0.001" -> "price": 1, "percent": 1`:                    "charges[0].tiers[0]",
		`"up_to": 2, "price": 10}, -> "price": 10}, `:                     "charges[3].tiers[0].up_to",
		`"price": 5} -> "price": 5, "up_to": 2}`:                          "charges[3].tiers[1].up_to",
		`"per": 1000000 -> "per": 0`:                                      "charges[1].tiers[0].per",
		`"group_by": ["region"] -> "mode": "volume", "event": {"fee": 1}`: "charges[3].mode",
		`"group_by": ["region"] -> "minimum": 2, "maximum": 1`:            "charges[3].maximum",
		`"group_by": ["region"] -> "discount": 101`:                       "charges[3].discount",
		`"group_by": ["region"] -> "commitment": {}`:                      "charges[3].commitment",
		`"group_by": ["region"] -> "free": {"units": -1}`:                 "charges[3].free.units",
		`"model": ["small"], -> "model": [],`:                             "charges[2].where.model",
		`"price": "0.001" -> "price": "1e1000000"`:                        "",
		`"price": "0.001" -> "prize": "1"`:                                "",
		`"price": "0.001" -> "price": "1", "Price": "2"`:                  "",
		`"price": 5}]} -> "price": 5}]}]} {"charges": [`:                  "",
	} {
		from, to, _ := strings.Cut(change, " -> ")
		text := strings.Replace(tokenBook, from, to, 1)
		if text == tokenBook {
			t.Fatalf("%s changes nothing", change)
		}
		_, err := ParseBook([]byte(text))
		var e *BookError
		if !errors.As(err, &e) || e.Where != where {
			t.Errorf("%s: got %v, want a BookError at %q", change, err, where)
		}
	}
	if _, err := ParseBook(make([]byte, maxBook+1)); err == nil {
		t.Error("a book of more than 4 MiB: got no error")
	}
}

func TestRateInvoice(t *testing.T) {
	b, err := ParseBook([]byte(tokenBook))
	if err != nil {
		t.Fatal(err)
	}
	use := func(meter, units string, of ...string) Usage {
		u := Usage{Meter: meter, Events: events(units), Of: map[string]string{}}
		for i := 0; i < len(of); i += 2 {
			u.Of[of[i]] = of[i+1]
		}
		return u
	}
	got, err := b.Rate([]Usage{
		use("llm.tokens", "1000000", "model", "small", "direction", "input"),
		use("llm.tokens", "1000000", "model", "small", "direction", "output"),
		use("llm.tokens", "3000", "model", "unheard-of"),
		use("seats", "2", "region", "eu"), use("seats", "1", "region", "us"), use("seats", "1", "region", "eu"),
		use("gpu.seconds", "5", "kind", "big"),
	}, Ended)
	if err != nil {
		t.Fatal(err)
	}
	amounts := map[string]string{}
	for _, i := range got.Items {
		amounts[i.Charge] = i.Amount.String()
		explained(t, i.Bill)
	}
	want := map[string]string{"any": "3", "small": "0.5", "small output": "2", "seats": "35"}
	if diff := cmp.Diff(want, amounts); diff != "" {
		t.Errorf("items (-want +got):\n%s", diff)
	}
	if !got.Amount.Equal(d("40.5")) {
		t.Errorf("amount: got %s, want 40.5", got.Amount)
	}
	if len(got.Unpriced) != 1 || got.Unpriced[0].Meter != "gpu.seconds" || got.Unpriced[0].Hint() == "" {
		t.Errorf("unpriced: got %v, want gpu.seconds", got.Unpriced)
	}
}

// What does not depend on usage is due in a month without any, too: a commitment of 500 is not free for who uses nothing at all.
func TestRateWithoutUsage(t *testing.T) {
	b, err := ParseBook([]byte(`{"id": "b", "currency": "EUR", "effective": "2026-01-01T00:00:00Z", "charges": [
		{"id": "gpu", "meter": "gpu", "tiers": [{"price": 1}], "commitment": {"amount": 500, "true_up": true}},
		{"id": "least", "meter": "m", "tiers": [{"price": 1}], "minimum": 20},
		{"id": "support", "meter": "support", "tiers": [{"flat": 100}], "discount": 10},
		{"id": "by region", "meter": "seats", "group_by": ["region"], "tiers": [{"price": 1, "flat": 7}]},
		{"id": "other", "meter": "m", "ceiling": true, "tiers": [{"price": 1, "flat": 1000}]},
		{"id": "used", "meter": "used", "tiers": [{"price": 1}]}]}`))
	if err != nil {
		t.Fatal(err)
	}
	out, err := b.Rate(nil, Ended)
	var got []string
	for _, i := range out.Items {
		got = append(got, i.Charge+" "+i.Amount.String())
	}
	if diff := cmp.Diff([]string{"gpu 500", "least 20", "support 90"}, got); err != nil || diff != "" {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}
