package billing

import (
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// A refund is printed as a negative total.
func TestRefundKeepsItsSign(t *testing.T) {
	if got := issuedRowOf(&cretov1.Invoice{Currency: "EUR", Total: 420, Refund: true}).Total; got != "-4.20" {
		t.Errorf("got %s, want -4.20", got)
	}
}
