package invoicing

import (
	"time"

	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// FormatMoney formats an amount given in the currency's minor unit, such as cents.
func FormatMoney(n uint64, currency string) string {
	return price.Major(n, currency).Fixed(price.CurrencyPlaces(currency))
}

// ParseMoney converts a non-negative decimal amount to minor units. It never rounds.
func ParseMoney(s, currency string) (uint64, error) {
	d, err := price.Parse(s)
	if err != nil {
		return 0, err
	}
	return price.Minor(d, currency)
}

func rfc3339(ns int64) string { return time.Unix(0, ns).UTC().Format(time.RFC3339Nano) }

// idString formats an ID from an API response. It returns "" for a zero or malformed ID.
func idString(b []byte) string {
	if len(b) != len(nhi.ID{}) || nhi.ID(b).IsZero() {
		return ""
	}
	return nhi.ID(b).String()
}

func mapSlice[S, T any](in []S, f func(S) T) []T {
	out := make([]T, len(in))
	for i, v := range in {
		out[i] = f(v)
	}
	return out
}
