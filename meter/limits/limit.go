package limits

import (
	"fmt"
	"strings"

	"github.com/creto-systems/creto/internal/numeral"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
)

// A Limit is an amount for a period, such as 1000/day.
type Limit struct {
	Amount
	Quota kind.QuotaBody // blocks; it lacks the account, and the limit unless the amount is plain
}

// Parse reads AMOUNT/PERIOD for a meter.
func Parse(meter, text string) (l Limit, err error) {
	l.Quota = kind.QuotaBody{Meter: meter, Mode: kind.Block}
	i := strings.LastIndex(text, "/") // a unit can have a slash
	switch {
	case kind.CheckMeter(meter) != nil:
		return l, fmt.Errorf("invalid meter name %.80q; use a lowercase letter, then up to 63 lowercase letters, digits, '_', '.' or '-'", meter)
	case i < 0:
		return l, fmt.Errorf("limit %.60q has no period; add /day, /month or /total", text)
	}
	if l.Amount, err = ParseAmount("limit", strings.TrimSpace(text[:i])); err != nil {
		return l, err
	}
	l.Quota.Limit = l.number
	l.Quota.Period, l.Quota.Last, err = money.ParsePeriod(strings.TrimSpace(text[i+1:]))
	return l, err
}

// ParseBudget is money.ParseBudget for what a person has typed, where 1.250USD can mean 1250.
func ParseBudget(text string) (kind.QuotaBody, error) {
	if err := numeral.Check(text); err != nil {
		return kind.QuotaBody{}, fmt.Errorf("invalid budget %w", err)
	}
	return money.ParseBudget(text)
}
