package budgetapi

import (
	"fmt"
	"strconv"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/versions"
)

// unit converts between the amounts of the API and the quantities of one meter.
type unit struct {
	meter    string
	currency string // empty unless the meter is a standard money meter
}

func moneyUnit(v ledger.View, currency string) (unit, error) {
	code, err := money.ParseCurrency(currency)
	if err != nil {
		return unit{}, invalid(err)
	}
	u := unit{meter: kind.MoneyMeter(code), currency: code}
	if _, ok := catalog.Currency(v, u.meter, versions.Latest); !ok {
		return unit{}, conflict(fmt.Sprintf("budgets in %s are unavailable because the tenant has defined its own meter %s", code, u.meter),
			"retire that definition with creto meter retire")
	}
	return u, nil
}

func (u unit) parse(text string) (uint64, error) {
	if u.currency != "" {
		n, err := money.ParseUnits(text)
		return n, invalid(err)
	}
	n, err := strconv.ParseUint(text, 10, 63)
	if err != nil {
		return 0, invalid(fmt.Errorf("amount %q of meter %s is not a whole number from 0 to 2^63-1", text, u.meter))
	}
	return n, nil
}

func (u unit) format(n uint64) string {
	if u.currency != "" {
		return money.Number(n, u.currency)
	}
	return strconv.FormatUint(n, 10)
}

// describe is format with the currency or meter, for messages.
func (u unit) describe(n uint64) string {
	if u.currency != "" {
		return money.Format(n, u.currency)
	}
	return u.format(n) + " " + u.meter
}
