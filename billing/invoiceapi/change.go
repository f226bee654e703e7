package invoiceapi

import (
	"encoding/binary"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// past is a view without the versions that a table has from an index on.
type past struct {
	ledger.View
	table ledger.Table
	end   uint64
}

func pastSubscriptions(v ledger.View, end uint64) past {
	return past{v, customer.TableSubscription, end}
}

// Scan implements ledger.View. The key of a version ends with its index.
func (v past) Scan(t ledger.Table, prefix, from []byte, reverse bool, fn func(key, value []byte) bool) {
	v.View.Scan(t, prefix, from, reverse, func(key, value []byte) bool {
		hidden := t == v.table && binary.BigEndian.Uint64(key[len(key)-8:]) >= v.end
		return hidden || fn(key, value)
	})
}

// monthlyAt returns the included units by calendar month of an invoice's billing period, up to the
// invoice's end, without the subscription changes from an index on.
func (a *allowances) monthlyAt(record *cretov1.Invoice, end uint64) invoice.Inclusion {
	return a.monthly(pastSubscriptions(a.view, end), invoicing.PeriodStart(record, a.issued, a.loc), record.GetToNs())
}

func (a *allowances) monthly(view ledger.View, from, to int64) (x invoice.Inclusion) {
	var sum invoice.Allowances
	for _, id := range a.subscriptions {
		dues := billing.DuesOf(view, a.loc, id, from, to)
		for _, i := range dues.Included {
			sum.Add(i.Meter, i.Amount)
		}
		x.Subscribed = x.Subscribed || dues.Book != nhi.Digest{}
	}
	x.Included = sum.List()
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
	if err != nil || end <= first || a.monthlyAt(record, max(first, issued)).SameUnits(a.monthlyAt(record, end)) {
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

// asSettled returns an invoice from below level 8 with the included units to which the selected
// subscription changes adjust it.
func (a *allowances) asSettled(record *cretov1.Invoice, doc *invoice.Invoice) (*invoice.Invoice, error) {
	end, err := a.settledUntil(record, a.plans.end)
	if err != nil || end == record.GetIssuedIndex() {
		return doc, err
	}
	doc = new(*doc)
	doc.Terms = new(*doc.Terms)
	doc.Terms.Included = a.monthlyAt(record, end).Included
	return doc, nil
}
