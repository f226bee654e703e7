package stripe

// Unit converts between a currency's ISO 4217 minor unit, which invoices use, and the amounts of
// Stripe's API. See https://docs.stripe.com/currencies.
type Unit struct {
	// The smallest step that Stripe can charge, in minor units and as an API amount.
	minor, api uint64
}

// maxCharge is the largest API amount that any payment method accepts. Lower limits, and all
// minimums, depend on the account and the payment method, so Stripe checks those.
const maxCharge = 999_999_999_999

// UnitOf returns the unit of a currency. ok is false for a currency that does not have two
// decimals and whose format Stripe does not document.
func UnitOf(currency string) (u Unit, ok bool) {
	switch currency {
	case "ISK", "UGX": // no decimals, but Stripe expects two
		return Unit{1, 100}, true
	case "MGA": // two decimals, but Stripe expects none
		return Unit{100, 1}, true
	case "BHD", "JOD", "KWD", "OMR", "TND": // the third decimal must be zero
		return Unit{10, 10}, true
	case "CLF", "IQD", "LYD", "UYI", "UYW":
		return Unit{1, 1}, false
	}
	return Unit{1, 1}, true
}

// Round rounds minor units down to an amount that Stripe can charge.
func (u Unit) Round(minor uint64) uint64 { return minor - minor%u.minor }

// ToAPI converts minor units to an API amount, rounding down.
func (u Unit) ToAPI(minor uint64) uint64 { return minor / u.minor * u.api }

// FromAPI converts an API amount to minor units.
func (u Unit) FromAPI(amount uint64) uint64 { return amount * u.minor / u.api }
