package invoicing

import (
	"context"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger/verify"
)

// EachBilled calls fn with the billed events of an invoice that has passed Check: first its own, and
// then those of each restated time that its evidence has. line is the name of that time's line, or "".
func EachBilled(ctx context.Context, src Source, fn func(line string, e invoice.BilledEvent) error) (err error) {
	inv := src.Invoice
	if src.Log, err = logOf(inv, src.Log); err != nil {
		return err
	}
	if err := eachBilled(ctx, src, "", fn); err != nil {
		return err
	}
	for _, r := range restatements(inv) {
		if !src.hasEventsOf(&r) {
			continue
		}
		earlier, err := src.restated(ctx, &r)
		if err == nil {
			err = eachBilled(ctx, earlier, r.Name, fn)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func eachBilled(ctx context.Context, src Source, line string, fn func(string, invoice.BilledEvent) error) error {
	draft, err := openDraft(ctx, src.Log, src.Book, src.Invoice.Meters, src.Invoice.Terms)
	if err != nil {
		return err
	}
	if _, err := feed(ctx, src.Log, draft); err != nil { // to learn which leaves are taken back
		return err
	}
	_, err = src.Log.Verify(ctx, func(leaf *verify.Leaf, payload []byte) error {
		list, err := draft.BilledEvents(leaf, payload)
		for i := 0; i < len(list) && err == nil; i++ {
			err = fn(line, list[i])
		}
		return err
	})
	return err
}
