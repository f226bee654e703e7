package refusal

import (
	"fmt"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/creto-systems/creto/ledger/verify"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Exhausted returns the API error for a reservation that a quota or a budget refused. currency is
// empty unless the meter counts money.
func Exhausted(q *meter.Refusal, currency, hint string) error {
	d := &cretov1.LimitRefusal{
		Currency: currency, Meter: q.Meter, Period: q.Period.Span(q.Last), ResetsAtNs: q.ResetsAt,
		Limit: number(q.Limit, currency), Held: number(q.Open, currency), Remaining: number(q.Remaining, currency), Requested: number(q.Want, currency),
	}
	if !q.Account.IsZero() {
		d.Account = q.Account.String()
	}
	if !q.Link.IsZero() {
		d.LinkId = q.Link.String()
	}
	info := Info(verify.OutcomeQuotaExhausted.String(), hint+"; retry with a new idempotency key")
	return Status(codes.PermissionDenied, quotaMessage("reserve", q, currency), d, info).Err()
}

func quotaMessage(verb string, q *meter.Refusal, currency string) string {
	level, unit := "account "+q.Account.String(), currency
	if q.Account.IsZero() {
		level = "delegation " + q.Link.String()
	}
	if unit == "" {
		unit = q.Meter
	}
	message := fmt.Sprintf("cannot %s %s %s: %s has %s left of %s %s/%s",
		verb, number(q.Want, currency), unit, level, number(q.Remaining, currency), number(q.Limit, currency), unit, q.Period.Span(q.Last))
	if q.ResetsAt != 0 {
		message += " until " + time.Unix(0, q.ResetsAt).UTC().Format(time.RFC3339)
	}
	return message
}

func number(n uint64, currency string) string {
	if currency != "" {
		return money.Number(n, currency)
	}
	return strconv.FormatUint(n, 10)
}
