package invoiceapi

import (
	"fmt"
	"testing"
	"time"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestIssueInvoiceKeepsTheLastTax(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	for i, c := range []struct {
		taxes []*cretov1.InvoiceRate
		total string
	}{
		{[]*cretov1.InvoiceRate{{Name: "VAT", Percent: "20"}}, "6.00"},
		{nil, "6.00"},
		{[]*cretov1.InvoiceRate{{Name: "none"}}, "5.00"},
		{nil, "5.00"},
	} {
		w.use(acme, "tokens", 100)
		w.Now = day(time.Month(i+2), 2)
		req := w.request(acme, fmt.Sprintf("2026-%02d", i+1))
		req.Options.Taxes = c.taxes
		preview := w.parse(w.service.PreviewInvoice(t.Context(), req))
		if inv := w.wantVerified(w.parse(w.service.IssueInvoice(t.Context(), req)), "5.00"); inv.Total != c.total || preview.Total != c.total {
			t.Errorf("month %d: got %s, and %s in the preview, want %s", i+1, inv.Total, preview.Total, c.total)
		}
	}
}
