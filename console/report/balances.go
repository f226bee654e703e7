package report

import (
	"context"
	"slices"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/billing/receivables"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// Balance is a customer's account in one currency. See receivables.Balance.
type Balance struct {
	ID                                                nhi.ID
	Customer, Currency                                string
	Total, Open, Overdue, NoDueDate, Credit, Overpaid Amount
}

// readBalances fills a page with the customers who owe something or are owed something.
func (r *Reader) readBalances(ctx context.Context, page *Invoices, number int, whole bool) error {
	records, now, err := receivables.Read(ctx, r.conn, r.tenant[:], nil)
	if err != nil {
		return err
	}
	balances := pageOf(page, slices.DeleteFunc(receivables.Balances(records, now), (*receivables.Balance).IsZero), number, whole)
	var customers []nhi.ID
	for _, b := range balances {
		customers = append(customers, b.Customer)
	}
	r.describeAll(ctx, names.Customer, customers)
	for _, b := range balances {
		amount := func(n price.Decimal) Amount { return NewAmount(n, b.Currency) }
		page.Balances = append(page.Balances, Balance{
			b.Customer, r.customerName(ctx, b.Customer), b.Currency,
			amount(b.Total()), amount(b.Open), amount(b.Overdue), amount(b.NoDueDate), amount(b.Credit), amount(b.Overpaid),
		})
	}
	return nil
}

// pageOf returns the rows of a page, or all for an export, and sets the page's count and neighbors.
func pageOf[T any](page *Invoices, rows []T, number int, whole bool) []T {
	page.Count, page.Prev = len(rows), number-1
	if len(rows) > number*pageSize {
		page.Next = number + 1
	}
	if whole {
		return rows
	}
	return rows[min(len(rows), page.Prev*pageSize):min(len(rows), number*pageSize)]
}

func (p *Invoices) exportBalances() *Export {
	e := newExport("balances", "name", "customer", "currency", "balance", "open", "overdue", "no_due_date", "credit", "overpaid")
	for _, b := range p.Balances {
		e.add(b.Customer, b.ID, b.Currency, b.Total.Exact, b.Open.Exact, b.Overdue.Exact, b.NoDueDate.Exact, b.Credit.Exact, b.Overpaid.Exact)
	}
	return e
}
