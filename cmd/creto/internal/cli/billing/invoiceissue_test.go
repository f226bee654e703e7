package billing

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/invoice"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// A total below zero goes to the ledger as a refund, and comes back with its sign.
func TestRefundKeepsItsSign(t *testing.T) {
	id := strings.Repeat("a", 25) + "y"
	b, err := issueBody(&invoice.Invoice{
		Tenant: id, From: rfc3339(1), To: rfc3339(2), Book: invoice.BookRef{SHA256: strings.Repeat("0a", 32)}, Currency: "EUR", Terms: &invoice.Terms{Customer: id}, Total: "-4.20",
	})
	if err != nil {
		t.Fatal(err)
	}
	if got := issuedRowOf(&cretov1.Invoice{Currency: b.Currency, Total: b.Total, Refund: b.Refund}).Total; got != "-4.20" {
		t.Errorf("got %s, want -4.20", got)
	}
}
