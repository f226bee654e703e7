package lostevents

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/billing/lost"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/meter/kind"
)

// Invoice is an invoice or a credit note that was issued after the backup. Only Number is set if an
// earlier restore had lost the rest.
type Invoice struct {
	Number   string    `json:"number"`
	Issued   time.Time `json:"issued,omitzero"`
	Credits  string    `json:"credits,omitempty"` // the invoice's number, for a credit note
	Customer string    `json:"customer,omitempty"`
	Name     string    `json:"name,omitempty"`
	From     time.Time `json:"from,omitzero"`
	To       time.Time `json:"to,omitzero"`
	Amount   string    `json:"amount,omitempty"`
	Currency string    `json:"currency,omitempty"`
	State    string    `json:"state,omitempty"` // of an invoice, at the archive's end
}

// invoices collects a tenant's lost invoices and credit notes.
type invoices struct {
	view      ledger.View // of the backup
	names     *Names
	documents map[string]*billing.Lost // by number
	states    map[string]billing.State
}

func newInvoices(view ledger.View, names *Names) *invoices {
	return &invoices{view, names, make(map[string]*billing.Lost), make(map[string]billing.State)}
}

var invoiceStates = map[string]billing.State{
	kind.InvoicePay: billing.Paid, kind.InvoiceDispute: billing.Disputed, kind.InvoiceVoid: billing.Void,
}

// add notes an accepted event.
func (c *invoices) add(e *segment.Event, body []byte) error {
	if state, ok := invoiceStates[e.Leaf.Kind]; ok {
		b, err := kind.DecodeMoveBody(body)
		if err == nil {
			c.states[b.Number] = state
		}
		return err
	}
	document, err := lost.DocumentOf(e.Leaf, body, e.Detail)
	if err != nil || document == nil || billing.NumberUsed(c.view, document.Number) || c.documents[document.Number] != nil {
		return err
	}
	if c.documents[document.Number] = document; e.Leaf.Kind == lost.KindNumber {
		c.states[document.Number] = billing.Void
	}
	return nil
}

// numbers returns the documents in the order in which they can be voided: invoices before the credit
// notes that name them, and each series ascending.
func (c *invoices) numbers() (list []billing.Lost) {
	creditsOnly := make(map[string]int) // by series: 1 if it has no invoice
	for number, document := range c.documents {
		series, _, _ := billing.SplitNumber(number)
		if _, seen := creditsOnly[series]; !seen {
			creditsOnly[series] = 1
		}
		if document.Credit == nil {
			creditsOnly[series] = 0
		}
	}
	for _, number := range slices.SortedFunc(maps.Keys(c.documents), func(a, b string) int {
		x, m, _ := billing.SplitNumber(a)
		y, n, _ := billing.SplitNumber(b)
		return cmp.Or(cmp.Compare(creditsOnly[x], creditsOnly[y]), strings.Compare(x, y), cmp.Compare(m, n))
	}) {
		list = append(list, *c.documents[number])
	}
	return list
}

func (c *invoices) describe(document *billing.Lost) Invoice {
	row, of := Invoice{Number: document.Number}, document.Invoice
	if credit := document.Credit; credit != nil {
		row.Credits = credit.Invoice
		if credited := c.documents[credit.Invoice]; credited != nil {
			of = credited.Invoice
		} else if credited, _, ok := billing.LookupInvoice(c.view, credit.Invoice); ok {
			of = &credited.Body
		}
	}
	if of == nil {
		return row
	}
	row.Issued, row.Currency = time.Unix(0, document.Issued).UTC(), of.Currency
	row.Customer, row.Name = of.Customer.String(), c.names.Customer(of.Customer)
	if document.Credit != nil {
		row.Amount = invoicing.FormatMoney(document.Credit.Amount, of.Currency)
		return row
	}
	row.From, row.To = time.Unix(0, of.From).UTC(), time.Unix(0, of.To).UTC()
	row.State = cmp.Or(c.states[document.Number], billing.Issued).String()
	if row.Amount = invoicing.FormatMoney(of.Total, of.Currency); of.Refund {
		row.Amount = "-" + row.Amount
	}
	return row
}
