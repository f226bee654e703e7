// Package money converts between amounts of money and the whole numbers that money meters count,
// and prices single events. Gateways, servers and offline verifiers run the same code.
package money

import (
	"fmt"
	"math/big"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// unitsPerWhole is 10^kind.MoneyScale.
var unitsPerWhole = price.Int(1_000_000_000)

// Units rounds an amount up to a quantity of a money meter.
func Units(amount price.Decimal) (uint64, error) {
	n, err := strconv.ParseUint(amount.Mul(unitsPerWhole).Round(0, price.Up).String(), 10, 63)
	if err != nil {
		return 0, fmt.Errorf("amount %s is not between 0 and %s", amount, Amount(kind.MaxAmount))
	}
	return n, nil
}

// Amount returns the exact amount of a quantity of a money meter.
func Amount(units uint64) price.Decimal {
	return Count(units).Quo(unitsPerWhole)
}

// Format returns a quantity of a money meter as text, such as "5.00 USD" or "0.000132 USD". It
// never rounds.
func Format(units uint64, currency string) string {
	amount := Amount(units)
	_, fraction, _ := strings.Cut(amount.String(), ".")
	return amount.Fixed(max(len(fraction), price.CurrencyPlaces(currency))) + " " + currency
}

// Count returns a quantity as a decimal.
func Count(n uint64) price.Decimal { return price.BigInt(new(big.Int).SetUint64(n)) }
