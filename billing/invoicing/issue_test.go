package invoicing

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/billing/invoice"
)

// A total below zero goes to the ledger as a refund.
func TestRefundKeepsItsSign(t *testing.T) {
	id := strings.Repeat("a", 25) + "y"
	b, err := issueBody(&invoice.Invoice{
		Tenant: id, From: rfc3339(1), To: rfc3339(2), Book: invoice.BookRef{SHA256: strings.Repeat("0a", 32)}, Currency: "EUR", Terms: &invoice.Terms{Customer: id}, Total: "-4.20",
	})
	if err != nil {
		t.Fatal(err)
	}
	if b.Total != 420 || !b.Refund {
		t.Errorf("got total %d, refund %t; want a refund of 420", b.Total, b.Refund)
	}
}
