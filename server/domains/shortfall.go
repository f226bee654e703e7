package domains

import (
	"fmt"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
)

// describeShortfall explains why a quota stopped a sandbox, although releasing its deposit leaves room.
// The text is replicated state, so changing it requires a feature level.
func describeShortfall(detail []byte) string {
	q, err := kind.DecodeRefusal(detail)
	if err != nil || q.Want == 0 {
		return ""
	}
	amount := func(n uint64) string {
		if currency, ok := money.Currency(q.Meter); ok {
			return money.Number(n, currency) + " " + currency
		}
		return fmt.Sprintf("%d %s", n, q.Meter)
	}
	return fmt.Sprintf("its latest usage of %s exceeded the %s available; %s of the limit of %s was reserved, which includes sandbox deposits; raise the limit or use a smaller sandbox",
		amount(q.Want), amount(q.Remaining), amount(q.Open), amount(q.Limit))
}
