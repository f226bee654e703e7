package price

import (
	"fmt"
	"math/big"
	"strconv"
)

// Text writes an amount with as many digits after the point as the book's amounts have.
func (b *Book) Text(amount Decimal) string { return b.Round(amount).Fixed(b.places()) }

// places returns how many digits after the point the book's amounts have.
func (b *Book) places() int {
	if b.Places != nil {
		return *b.Places
	}
	return CurrencyPlaces(b.Currency)
}

// CurrencyPlaces returns the exponent that ISO 4217 gives a currency: 2 for most, and for codes that it does not know.
func CurrencyPlaces(code string) int {
	switch code {
	case "BIF", "CLP", "DJF", "GNF", "ISK", "JPY", "KMF", "KRW", "PYG", "RWF", "UGX", "UYI", "VND", "VUV", "XAF", "XOF", "XPF":
		return 0
	case "BHD", "IQD", "JOD", "KWD", "LYD", "OMR", "TND":
		return 3
	case "CLF", "UYW":
		return 4
	default:
		return 2
	}
}

// Major returns an amount that is given in a currency's smallest unit.
func Major(n uint64, currency string) Decimal {
	d := BigInt(new(big.Int).SetUint64(n))
	d.d.Exponent = -int32(CurrencyPlaces(currency))
	return d
}

// Minor is the inverse of Major, for an amount from zero on that can be paid to the last digit.
func Minor(amount Decimal, currency string) (uint64, error) {
	n, err := strconv.ParseUint(amount.Quo(Major(1, currency)).String(), 10, 63)
	if err != nil {
		return 0, fmt.Errorf("%s %s is not an amount that can be paid", amount, currency)
	}
	return n, nil
}
