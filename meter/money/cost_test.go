package money

import (
	"errors"
	"testing"

	"github.com/creto-systems/creto/meter/price"
)

func TestCost(t *testing.T) {
	book, err := price.ParseBook([]byte(`{"id": "b", "currency": "USD", "effective": "2026-01-01T00:00:00Z", "charges": [
		{"id": "in", "meter": "in", "tiers": [{"price": "0.0004", "per": "1000000"}]},
		{"id": "out", "meter": "out", "tiers": [{"price": "0.0004", "per": "1000000"}]},
		{"id": "marked-up", "meter": "marked", "tiers": [{"price": "2"}], "factor": "1.5", "discount": "10"},
		{"id": "free", "meter": "free", "tiers": [{"price": "0"}]},
		{"id": "tiers", "meter": "tiered", "tiers": [{"up_to": "10", "price": "1"}, {"price": "2"}]},
		{"id": "included", "meter": "included", "free": {"units": "5"}, "tiers": [{"price": "1"}]},
		{"id": "any", "meter": "other", "ceiling": true, "tiers": [{"price": "9"}]}]}`))
	if err != nil {
		t.Fatal(err)
	}
	for want, quantities := range map[uint64]map[string]uint64{
		1:             {"in": 1, "out": 1}, // 0.4 + 0.4 billionths, rounded up once
		2:             {"in": 5},
		8_100_000_000: {"marked": 3},
		0:             {"free": 1000, "unknown": 0},
	} {
		if got, err := Cost(book, quantities, nil); got != want || err != nil {
			t.Errorf("%v: got %d, %v, want %d", quantities, got, err, want)
		}
	}
	for meter, want := range map[string]any{
		"tiered": new(*NonlinearError), "included": new(*NonlinearError),
		"other": new(*price.UnpricedError), "unknown": new(*price.UnpricedError),
	} {
		if _, err := Cost(book, map[string]uint64{meter: 1}, nil); !errors.As(err, want) {
			t.Errorf("%s: got %v, want %T", meter, err, want)
		}
	}
	if n, err := Cost(book, map[string]uint64{"marked": 1 << 40}, nil); err == nil {
		t.Errorf("got %d, want an error for an amount beyond the meter's range", n)
	}
}
