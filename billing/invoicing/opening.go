package invoicing

import (
	"context"
	"slices"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/price"
)

// SetOpening sets the opening state of a customer's terms, without the leaves in t.Without. It then
// replaces those by t.Reversed, which has the ones of the log.
func SetOpening(ctx context.Context, log Log, book *price.Book, meters []aggregate.Meter, t *invoice.Terms) (err error) {
	t.Opening, err = opening(ctx, log, book, meters, t)
	t.Reversed, t.Without = slices.DeleteFunc(slices.Clone(t.Without), func(index uint64) bool { return index < log.Header().A }), nil
	return err
}

// opening computes the state of a book's recurring meters at the start of a log. It returns nil if
// the book prices none. terms is nil for an invoice of the whole tenant.
func opening(ctx context.Context, log Log, book *price.Book, meters []aggregate.Meter, terms *invoice.Terms) (*invoice.Opening, error) {
	if !invoice.Recurring(invoice.AllCharges(book, terms), meters) {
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
