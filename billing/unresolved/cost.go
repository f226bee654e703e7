// Package unresolved sums what unresolved model calls can add to a cost. A total has only settled
// calls, so whatever shows one also shows this sum.
package unresolved

import (
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Cost is the most that some unresolved calls can cost, by currency.
type Cost map[string]price.Decimal

// Add adds what one call holds.
func (c *Cost) Add(currency string, held price.Decimal) {
	if held.Sign() <= 0 {
		return
	}
	if *c == nil {
		*c = Cost{}
	}
	(*c)[currency] = (*c)[currency].Add(held)
}

// AddCall adds what an open call holds.
func (c *Cost) AddCall(call *cretov1.OpenCall) {
	held, _ := price.ParseAmount(call.GetMaxCost()) // the server formats it from an integer
	c.Add(call.GetCurrency(), held)
}

// String returns text such as "3.18 USD", or "" if nothing is held. Currencies are joined by " + ".
func (c Cost) String() string {
	var amounts []string
	for _, currency := range slices.Sorted(maps.Keys(c)) {
		amounts = append(amounts, c[currency].String()+" "+currency)
	}
	return strings.Join(amounts, " + ")
}

// Phrase returns text such as "plus up to 3.18 USD unresolved", or "" if nothing is held.
func (c Cost) Phrase() string { return Qualify("", c.String()) }

// Qualify appends to a settled cost the phrase for an unresolved one, which can be empty.
func Qualify(settled, unresolved string) string {
	if unresolved == "" {
		return settled
	}
	return strings.TrimSpace(settled + " plus up to " + unresolved + " unresolved")
}
