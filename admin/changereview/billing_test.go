package changereview

import (
	"fmt"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/ledger/level"
	meterkind "github.com/creto-systems/creto/meter/kind"
)

func TestRefundsAreNotShownAsCharges(t *testing.T) {
	w := newTenant(t, level.Supported)
	march := time.Date(2025, 3, 1, 0, 0, 0, 0, time.UTC)
	invoice := func(customer, currency string, total uint64, refund bool) change.Event {
		return w.event(meterkind.InvoiceIssue, meterkind.InvoiceBody{
			SHA256: [32]byte{1}, Book: [32]byte{2}, Customer: idOf(customer), From: march.UnixNano(), To: march.AddDate(0, 1, 0).UnixNano(),
			End: 1, Currency: currency, Total: total, Refund: refund,
		})
	}
	const period = ", for 2025-03-01 00:00 UTC to 2025-04-01 00:00 UTC"
	events := []change.Event{invoice("treasury", "USD", 595, true), invoice("general", "JPY", 700, false)}
	for i := range 10 {
		events = append(events, invoice(fmt.Sprint("customer", i), "USD", 1000, false))
	}
	line := w.review(events...).Summary[0]
	wantTexts(t, "summary", []string{line.Text, line.Detail, line.Folded[0]}, "Issue 12 invoices",
		"The invoices bill 700 JPY and 100.00 USD, and refund 5.95 USD to 12 customers"+period+".",
		"Issue the invoice of -5.95 USD to treasury"+period)
}
