package invoiceapi

import (
	"context"
	"fmt"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger/level"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// newInvoicing returns a service on the session's snapshot that appends its warnings to a list.
func (s *session) newInvoicing(warnings *[]*cretov1.InvoiceProblem) *invoicing.Service {
	return invoicing.New(invoicing.Config{
		Call: func(ctx context.Context, fn func(context.Context, invoicing.Client) error) error {
			return fn(ctx, s.client)
		},
		Warn: func(w *invoicing.Error) { *warnings = append(*warnings, w.Problem()) },
	})
}

// review returns a warning if an issued invoice has a wrong amount because a client applied included
// units by calendar month. inv is its document, or nil. A failed review is a warning too, so that it stops no other work.
func (s *session) review(ctx context.Context, record *cretov1.Invoice, inv *invoice.Invoice) (warnings []*cretov1.InvoiceProblem) {
	// The invoice that follows an interim one bills the whole month again, less what was billed.
	if inv == nil || inv.Terms.Known != 0 || len(inv.Terms.Allowances) > 0 || record.GetInterim() || s.recorded(record) != nil ||
		record.GetState() == billing.Void.String() || s.view.Active() < level.Allowances {
		return nil
	}
	src := invoicing.Source{Invoice: inv}
	_, book, err := invoicing.Inputs(inv)
	if err == nil {
		src.Book, err = s.book(book)
	}
	if err == nil {
		err = s.newInvoicing(&warnings).ReviewIncluded(ctx, src, func() (invoicing.Log, error) { return s.logOf(ctx, inv, &src) })
	}
	if err != nil {
		notice := invoicing.Error{Code: invoicing.Notice, Err: fmt.Errorf("included units of invoice %s not checked: %w", record.GetNumber(), err)}
		warnings = append(warnings, notice.Problem())
	}
	return warnings
}

// reviewPrevious reviews the customer's last invoice before a job's period.
func (b *batch) reviewPrevious(ctx context.Context, j *job) error {
	if j.preview {
		return nil
	}
	subscriptions, err := b.client.subscriptionsOf(ctx, j.customer.ID)
	if err != nil || len(subscriptions) == 0 {
		return err
	}
	all, err := b.client.invoicesOf(ctx, j.customer.ID)
	var last *cretov1.Invoice
	for _, i := range all {
		if i.GetState() != billing.Void.String() && i.GetToNs() <= j.from && i.GetToNs() > last.GetToNs() {
			last = i
		}
	}
	if last == nil {
		return err
	}
	inv, _ := b.document(last) // an unreadable document must not stop the next invoice
	j.warnings = append(j.warnings, b.review(ctx, last, inv)...)
	return nil
}
