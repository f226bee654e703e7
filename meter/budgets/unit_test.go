package budgets

import "testing"

func TestFormat(t *testing.T) {
	usd := Unit{Currency: "USD", Label: "USD", Scale: 9}
	for want, got := range map[string]string{
		"1,234.57 USD":     usd.Format(1234_567_000_000),
		"0.00 USD":         usd.Format(0),
		"0.000132 USD":     usd.Format(132_000),
		"1,000,000 tokens": Unit{Label: "tokens"}.Format(1_000_000),
		"1.5 gpu_seconds":  Unit{Label: "gpu_seconds", Scale: 3}.Format(1500),
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestParseUnit(t *testing.T) {
	for _, c := range []struct {
		unit Unit
		text string
		want uint64
	}{{Unit{Currency: "USD"}, "2.5", 2.5e9}, {Unit{}, "7", 7}, {Unit{Scale: 3}, "7", 7000}, {Unit{Scale: 3}, "7.5", 7500}, {Unit{Scale: 3, symbol: "s"}, "90s", 90_000}, {Unit{}, "7.5", 0}, {Unit{}, "1,000", 0}} {
		if got, err := c.unit.Parse(c.text); got != c.want || (err != nil) != (c.want == 0) {
			t.Errorf("%+v, %s: got %d, %v, want %d", c.unit, c.text, got, err, c.want)
		}
	}
}
