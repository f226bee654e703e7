package budgets

import "testing"

func TestFormat(t *testing.T) {
	usd := Unit{"USD", "USD", 9}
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
