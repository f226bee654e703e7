// Package receivables reports what customers owe, from the ledger's records of their invoices. It
// reads no documents and no usage.
package receivables

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Balance is the account of one customer in one currency.
type Balance struct {
	Customer nhi.ID
	Currency string
	// Open is what its invoices still ask for, after credit notes, payments and the credit they used.
	Open price.Decimal
	// Overdue and NoDueDate are parts of Open. Nothing says whether the latter is overdue.
	Overdue, NoDueDate price.Decimal
	// Credit is what its next invoices will use.
	Credit price.Decimal
	// Overpaid is what the seller has to refund, unless it did outside Stripe. It is not in Total.
	Overpaid price.Decimal
}

// Total returns what the customer owes. It is negative if the customer has more credit.
func (b *Balance) Total() price.Decimal { return b.Open.Sub(b.Credit) }

// IsZero reports whether neither side owes anything.
func (b *Balance) IsZero() bool { return b.Open.IsZero() && b.Credit.IsZero() && b.Overpaid.IsZero() }

// Read returns all invoices of a tenant, or of one customer, and the ledger's time.
func Read(ctx context.Context, conn grpc.ClientConnInterface, tenant, customer []byte) (records []*cretov1.Invoice, now time.Time, _ error) {
	req := &cretov1.ListInvoicesRequest{Tenant: tenant, Customer: customer, PageSize: 1000}
	for page, err := range paging.Pages(ctx, cretov1.NewBillingServiceClient(conn).ListInvoices, req) {
		if err != nil {
			return nil, now, err
		}
		records, now = append(records, page.GetInvoices()...), Now(page.GetRead())
	}
	return records, now, nil
}

// Now returns the ledger's time, or the local time if an idle ledger is behind it.
func Now(read *cretov1.ReadInfo) time.Time {
	return time.Unix(0, max(read.GetTimeNs(), time.Now().UnixNano()))
}

// Status says whether an invoice is overdue.
type Status string

// The statuses. Their values appear in machine-readable output.
const (
	Settled   Status = "settled" // nothing is owed
	NotYetDue Status = "not yet due"
	Overdue   Status = "overdue"
	NoDueDate Status = "no due date" // something is owed, and it may be overdue
)

// StatusOf returns an invoice's status. It is overdue from the day after its due date, in UTC.
func StatusOf(i *cretov1.Invoice, now time.Time) Status {
	switch {
	case i.GetAmountDue() == 0:
		return Settled
	case i.GetDueDate() == "":
		return NoDueDate
	case i.GetDueDate() < now.UTC().Format(time.DateOnly):
		return Overdue
	}
	return NotYetDue
}

// MayBeOverdue reports whether an invoice is overdue, or is open without a due date.
func (s Status) MayBeOverdue() bool { return s == Overdue || s == NoDueDate }

// Balances returns the balance of each customer that has an invoice. They are sorted by currency, and
// then with the largest first.
func Balances(records []*cretov1.Invoice, now time.Time) []*Balance {
	type key struct{ customer, currency string }
	all := make(map[key]*Balance)
	for _, i := range records {
		k := key{string(i.GetCustomer()), i.GetCurrency()}
		if k.currency == "" { // a restore has kept only the number
			continue
		}
		b := all[k]
		if b == nil {
			b = &Balance{Currency: k.currency}
			copy(b.Customer[:], k.customer)
			all[k] = b
		}
		due := price.Major(i.GetAmountDue(), k.currency)
		switch StatusOf(i, now) {
		case Overdue:
			b.Overdue = b.Overdue.Add(due)
		case NoDueDate:
			b.NoDueDate = b.NoDueDate.Add(due)
		}
		b.Open, b.Overpaid = b.Open.Add(due), b.Overpaid.Add(price.Major(i.GetOverpaid(), k.currency))
		b.Credit = b.Credit.Add(price.Int(i.GetCreditChange()).Mul(price.Major(1, k.currency)))
	}
	return slices.SortedFunc(maps.Values(all), func(x, y *Balance) int {
		return cmp.Or(cmp.Compare(x.Currency, y.Currency), y.Total().Cmp(x.Total()), bytes.Compare(x.Customer[:], y.Customer[:]))
	})
}
