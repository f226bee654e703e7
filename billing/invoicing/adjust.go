package invoicing

import (
	"context"
	"encoding/hex"
	"errors"

	"github.com/creto-systems/creto/billing/invoice"
)

// Invoices of release 0.8 and earlier have adjustments. They are computed only to verify them.

// indexByHash checks that each invoice matches its log's period and indexes it by hexadecimal hash.
func indexByHash(earlier []Source) (map[string]Source, error) {
	out := make(map[string]Source)
	for _, e := range earlier {
		if err := checkPeriod(e.Invoice, e.Log); err != nil {
			return nil, err
		}
		hash := e.Invoice.Hash()
		out[hex.EncodeToString(hash[:])] = e
	}
	return out, nil
}

// adjustment computes the line that corrects an earlier invoice.
func adjustment(ctx context.Context, e Source, a invoice.Adjustment) (invoice.Fee, error) {
	taxes, err := taxesOf(e.Invoice)
	if err != nil {
		return invoice.Fee{}, err
	}
	fee, err := a.Line(e.Invoice, func(t *invoice.Terms) (*invoice.Invoice, error) {
		return compute(ctx, e.Log, e.Book, e.Invoice.Meters, taxes, t)
	})
	if errors.Is(err, invoice.ErrNotItsFiles) {
		err = newError(WrongSource, "%w", err)
	}
	return fee, err
}
