// Package budgets builds the events that set, raise and remove budgets, for the CLI and the console.
package budgets

import (
	"context"
	"fmt"
	"strings"
	"unicode"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
)

// DefaultThresholds returns the percentages at which a budget from setup or the console alerts.
func DefaultThresholds() []uint16 { return []uint16{50, 80, 100} }

// Set creates or replaces a budget. It keeps the amount spent and ends the budget's raises.
func Set(ctx context.Context, to change.Submitter, b kind.QuotaBody) error {
	if b.Carry != nil && *b.Carry == (kind.Carry{}) {
		b.Carry = nil
	}
	return change.Submit(ctx, to, kind.Set, b.Account, b)
}

// Raise adds to a limit for a time.
func Raise(ctx context.Context, to change.Submitter, b kind.RaiseBody) error {
	return change.Submit(ctx, to, kind.Raise, b.Account, b)
}

// Remove removes an account's budget for a currency and a period, such as day or 7d.
func Remove(ctx context.Context, to change.Submitter, account nhi.ID, currency, period, reason string) (err error) {
	b := kind.QuotaBody{Account: account, Meter: kind.MoneyMeter(currency), Mode: kind.Remove, Reason: reason}
	if b.Period, b.Last, err = money.ParsePeriod(period); err != nil {
		return err
	}
	return Set(ctx, to, b)
}

// WithLimit returns the body that changes only the limit of an account's budget.
func WithLimit(c *meter.Counter, limit uint64) kind.QuotaBody {
	b := limits.QuotaOf(c.Proto())
	b.Limit = limit
	return b
}

// SetThresholds changes only the thresholds of an account's budget. That ends its raises, so it
// repeats them.
func SetThresholds(ctx context.Context, to change.Submitter, c *meter.Counter, thresholds []uint16) error {
	b := WithLimit(c, c.Quota.Limit)
	b.Thresholds = thresholds
	if err := Set(ctx, to, b); err != nil {
		return err
	}
	return limits.RepeatRaises(ctx, to, c.Proto())
}

// ParseAmount parses an amount in a known currency, with or without its code.
func ParseAmount(currency, text string) (uint64, error) {
	if !strings.ContainsFunc(text, unicode.IsLetter) {
		return money.ParseUnits(text)
	}
	units, code, err := money.Parse(text)
	if err == nil && code != currency {
		err = fmt.Errorf("%q is in %s, but the budget is in %s", text, code, currency)
	}
	return units, err
}
