package invoiceapi

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/internal/billing/invoicing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/billing"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/invoice"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// pastSubscriptions is a view without the versions of subscriptions from an index on.
type pastSubscriptions struct {
	ledger.View
	end uint64
}

// Scan implements ledger.View. The key of a version ends with its index.
func (v pastSubscriptions) Scan(t ledger.Table, prefix, from []byte, reverse bool, fn func(key, value []byte) bool) {
	v.View.Scan(t, prefix, from, reverse, func(key, value []byte) bool {
		hidden := t == customer.TableSubscription && binary.BigEndian.Uint64(key[len(key)-8:]) >= v.end
		return hidden || fn(key, value)
	})
}

// adjustable reports whether an invoice's adjustments follow the subscription's periods. The last
// invoice of a billing period settles the difference of those before it.
func (a *allowances) adjustable(record *cretov1.Invoice) bool {
	return a.followsPeriods(record) && !invoicing.IsContinued(record, a.issued, a.loc)
}

// rewind selects the subscriptions that an issued invoice is billed by at a time: those with which
// it was issued, and the changes that the invoices up to that time settle.
func (a *allowances) rewind(record *cretov1.Invoice, at int64) (err error) {
	var end uint64
	if a.adjustable(record) {
		end, err = a.snap.IndexAt(a.tenant.Slot, at)
	}
	a.plans = pastSubscriptions{a.view, max(end, record.GetIssuedIndex())}
	return err
}

// includedAt implements invoicing.DraftRequest.FindIncluded.
func (s *session) includedAt(ctx context.Context, record *cretov1.Invoice, at int64) (list []invoice.Included, adjustable bool, err error) {
	a, err := s.newAllowances(ctx, nhi.ID(record.GetCustomer()))
	if err != nil {
		return nil, false, err
	}
	i := slices.IndexFunc(a.issued, func(i *cretov1.Invoice) bool { return i.GetNumber() == record.GetNumber() })
	if i < 0 || !a.adjustable(a.issued[i]) {
		return nil, false, nil
	}
	if err := a.rewind(a.issued[i], at); err != nil {
		return nil, false, err
	}
	var sum invoice.Allowances
	from := invoicing.PeriodStart(a.issued[i], a.issued, a.loc)
	for _, id := range a.subscriptions {
		for _, x := range billing.DuesOf(a.plans, a.loc, id, from, record.GetToNs()).Included {
			sum.Add(x.Meter, x.Amount)
		}
	}
	return sum.List(), true, nil
}

// withHistory lets a request read the session's issued invoices.
func (s *session) withHistory(ctx context.Context, req invoicing.DraftRequest) invoicing.DraftRequest {
	req.FindEarlier = func(record *cretov1.Invoice) (*invoicing.Source, error) { return s.earlier(ctx, record) }
	if s.view.Active() < level.Allowances {
		return req
	}
	req.FindIncluded = func(record *cretov1.Invoice, at int64) ([]invoice.Included, bool, error) {
		return s.includedAt(ctx, record, at)
	}
	return req
}

// warnSettled warns if a job bills the time of a void invoice again, for which a later one has
// settled a subscription change. The new invoice includes that change too.
func (b *batch) warnSettled(ctx context.Context, j *job) error {
	all, err := b.client.invoicesOf(ctx, j.customer.ID)
	if err != nil || b.view.Active() < level.Allowances {
		return err
	}
	for _, void := range all {
		if void.GetState() != billing.Void.String() || void.GetToNs() != j.to {
			continue
		}
		for _, later := range all {
			if later.GetState() == billing.Void.String() || later.GetFromNs() < j.to {
				continue
			}
			inv, _ := b.document(later) // an unreadable document must not stop this invoice
			if inv != nil && slices.Contains(invoicing.SettledInvoices(inv), void.GetNumber()) {
				notice := invoicing.Error{Code: invoicing.Notice, Err: fmt.Errorf(
					"invoice %s settles a subscription change for the void invoice %s, and this invoice includes that change too; void %[1]s and bill its period again",
					later.GetNumber(), void.GetNumber())}
				j.warnings = append(j.warnings, notice.Problem())
			}
		}
	}
	return nil
}
