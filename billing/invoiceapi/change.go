package invoiceapi

import (
	"context"
	"encoding/binary"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/customer"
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

// subscribed is what the subscriptions before an index give an invoice.
type subscribed struct {
	monthly    invoice.Inclusion // by calendar month
	allowances []billing.Allowance
	fees       int // later changes add fees to an invoice's time, and never alter one
}

func (x subscribed) sameByMonth(y subscribed) bool {
	return x.monthly.SameUnits(y.monthly) && x.fees == y.fees
}

// subscribedAt returns the terms of an invoice's billing period, up to the invoice's end, without the
// subscription changes from an index on.
func (a *allowances) subscribedAt(record *cretov1.Invoice, end uint64) (x subscribed) {
	view, from := pastSubscriptions{a.view, end}, invoicing.PeriodStart(record, a.issued, a.loc)
	var sum invoice.Allowances
	for _, id := range a.subscriptions {
		dues := billing.DuesOf(view, a.loc, id, from, record.GetToNs())
		for _, i := range dues.Included {
			sum.Add(i.Meter, i.Amount)
		}
		x.fees, x.monthly.Subscribed = x.fees+len(dues.Fees), x.monthly.Subscribed || dues.Book != nhi.Digest{}
	}
	x.monthly.Included, x.allowances = sum.List(), billing.AllowancesOf(view, a.loc, a.subscriptions, from, record.GetToNs())
	return x
}

// firstSettled returns the index from which invoices settle subscription changes. Those from below
// level 8 have not settled the changes of their time.
func (a *allowances) firstSettled() (uint64, error) {
	for _, record := range a.issued {
		if !a.followsPeriods(record) {
			return a.snap.IndexAt(a.tenant.Slot, record.GetToNs())
		}
	}
	return 0, nil
}

// settledUntil returns the end of the subscription changes that an issued invoice is billed by, once
// those before an index are settled.
func (a *allowances) settledUntil(record *cretov1.Invoice, end uint64) (uint64, error) {
	issued := record.GetIssuedIndex()
	if end <= issued || invoicing.IsContinued(record, a.issued, a.loc) { // its period's last invoice is adjusted
		return issued, nil
	}
	if a.followsPeriods(record) {
		return end, nil
	}
	// A change that no invoice has settled counts only together with a later one that alters the invoice.
	first, err := a.firstSettled()
	if err != nil || end <= first || a.subscribedAt(record, max(first, issued)).monthly.SameUnits(a.subscribedAt(record, end).monthly) {
		return issued, err
	}
	return end, nil
}

// rewind selects the subscriptions that an issued invoice is billed by at a time: those with which
// it was issued, and the changes that the invoices up to that time settle.
func (a *allowances) rewind(record *cretov1.Invoice, at int64) error {
	end, err := a.snap.IndexAt(a.tenant.Slot, at)
	if err == nil {
		a.plans.end, err = a.settledUntil(record, end)
	}
	return err
}

// invoicedPeriod describes an issued invoice's billing period by the selected subscriptions.
func (a *allowances) invoicedPeriod(record *cretov1.Invoice) *cretov1.InvoicedPeriod {
	x := a.subscribedAt(record, a.plans.end).monthly
	out := &cretov1.InvoicedPeriod{Subscribed: x.Subscribed, Continued: invoicing.IsContinued(record, a.issued, a.loc)}
	for _, i := range x.Included {
		out.Included = append(out.Included, &cretov1.IncludedUnits{Meter: i.Meter, Units: i.Units})
	}
	return out
}

// asSettled returns an invoice from below level 8 with the included units to which the selected
// subscription changes adjust it.
func (a *allowances) asSettled(record *cretov1.Invoice, doc *invoice.Invoice) (*invoice.Invoice, error) {
	end, err := a.settledUntil(record, a.plans.end)
	if err != nil || end == record.GetIssuedIndex() {
		return doc, err
	}
	doc = new(*doc)
	doc.Terms = new(*doc.Terms)
	doc.Terms.Included = a.subscribedAt(record, end).monthly.Included
	return doc, nil
}

// withHistory lets a request read the session's issued invoices.
func (s *session) withHistory(ctx context.Context, req invoicing.DraftRequest) invoicing.DraftRequest {
	req.FindEarlier = func(record *cretov1.Invoice) (*invoicing.Source, error) { return s.earlier(ctx, record) }
	return req
}
