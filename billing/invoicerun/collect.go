package invoicerun

import (
	"cmp"
	"context"
	"time"

	"github.com/creto-systems/creto/billing/invoicing"
)

// Collect charges a run's issued invoices through Stripe and adds the results to their outcomes. It
// does not retry declined payments, so repeating a run makes no further attempts on a card.
func Collect(ctx context.Context, cfg Config, outcomes []*Outcome, wait time.Duration) error {
	req := invoicing.CollectRequest{Wait: wait, AtOnce: cfg.AtOnce}
	issued := make(map[string]*Outcome)
	for _, o := range outcomes {
		if o.Number != "" {
			req.Numbers, issued[o.Number] = append(req.Numbers, o.Number), o
		}
	}
	cfg.Stage("collecting payments")
	results, err := invoicing.Collect(ctx, cfg.Conn, cfg.Signer, req)
	for _, c := range results {
		o := issued[c.Number]
		o.Unpaid = o.Err == nil && c.Err != nil
		o.Payment, o.Err = c.Record.GetPayment().GetStatus(), cmp.Or(o.Err, c.Err)
	}
	return err
}
