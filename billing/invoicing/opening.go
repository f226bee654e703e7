package invoicing

import (
	"context"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/price"
)

// opening computes the state of a book's recurring meters at the start of a log. It returns nil if
// the book prices none. terms is nil for an invoice of the whole tenant.
func opening(ctx context.Context, log Log, book *price.Book, meters []aggregate.Meter, terms *invoice.Terms) (*invoice.Opening, error) {
	if !invoice.Recurring(book, meters) {
		return nil, nil
	}
	carry, err := invoice.NewCarry(book, meters, terms, time.Unix(0, log.Header().From))
	if err != nil {
		return nil, newError(Invalid, "%w", err)
	}
	if indexed, ok := log.(IndexedLog); ok {
		err := indexed.ReadHistory(ctx, terms, carry)
		return carry.Opening(), err
	}
	carry.SkipOthers()
	fromStart := false
	_, err = log.Verify(ctx, func(leaf *verify.Leaf, payload []byte) error {
		fromStart = fromStart || leaf.Index == 0
		return carry.Add(leaf, payload)
	})
	if err == nil && !fromStart {
		err = newError(NeedsHistory, "the price book has a recurring meter, whose level depends on events from before the log's period")
	}
	return carry.Opening(), err
}
