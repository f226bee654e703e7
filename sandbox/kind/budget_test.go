package kind

import (
	"math"
	"testing"
)

func TestAmountHasOneForm(t *testing.T) {
	for text, want := range map[Amount]uint64{
		"0 USD": 0, "0.000000001 USD": 1, "1.25 USD": 125e7, "100 USD": 100e9, "9223372036.854775807 USD": math.MaxInt64,
	} {
		if units, currency := text.Split(); units != want || currency != "USD" || NewAmount(want, "USD") != text {
			t.Errorf("%s: got %d %q, want %d", text, units, currency, want)
		}
	}
	for _, text := range []Amount{
		"", "5", "5USD", "5 usd", "5 U1D", "5 USDX", "5.0 USD", "05 USD", "5. USD", ".5 USD", "-5 USD", "+5 USD", "1_0 USD",
		"0.0000000001 USD", "9223372036.854775808 USD",
	} {
		if units, currency := text.Split(); units != 0 || currency != "" {
			t.Errorf("%q: got %d %q, want no amount", text, units, currency)
		}
	}
}

func TestTemplateBudgetIsChecked(t *testing.T) {
	for amounts, valid := range map[[2]Amount]bool{
		{"", ""}: true, {"5 USD", ""}: true, {"", "5 USD"}: true, {"5 USD", "5 USD"}: true,
		{"6 USD", "5 USD"}: false, {"1 EUR", "5 USD"}: false, {"0 USD", ""}: false, {"", "lots"}: false,
	} {
		b := &TemplateBudgetBody{Name: "coder", Default: amounts[0], Max: amounts[1]}
		if err := b.Check(); (err == nil) != valid {
			t.Errorf("%q: got %v, want valid: %t", amounts, err, valid)
		}
	}
}
