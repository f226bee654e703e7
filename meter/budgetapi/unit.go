package budgetapi

import (
	"fmt"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/budgets"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/versions"
)

// unit converts between the amounts of the API and the quantities of one meter.
type unit struct {
	meter    string
	currency string // empty unless the meter is a standard money meter

	quota   budgets.APIMeter // set if currency is empty
	answers limits.Meter     // the meter as the caller's amount has it
}

// quotaUnit returns the unit of a meter that is not money, for a request with an amount.
func quotaUnit(v ledger.View, meter, amount string) unit {
	quota := budgets.APIMeterOf(v, meter)
	return unit{meter: meter, quota: quota, answers: quota.ReadAs(amount)}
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
	n, err := u.quota.Parse(text)
	return n, invalid(err)
}

func (u unit) format(n uint64) string {
	if u.currency != "" {
		return money.Number(n, u.currency)
	}
	return u.answers.Spell(n)
}

// describe is format with the currency or meter, for messages.
func (u unit) describe(n uint64) string {
	if u.currency != "" {
		return money.Format(n, u.currency)
	}
	return u.format(n) + " " + u.meter
}
