package pdf

import (
	"fmt"
	"io"

	"github.com/creto-systems/creto/billing/invoice"
)

// RenderCreditNote is Render for a credit note.
func (r *Renderer) RenderCreditNote(w io.Writer, n *invoice.CreditNote) ([]Warning, error) {
	return r.render(w, "Credit note "+n.Number, n.Issued, n.Currency, func(l *layout) {
		l.addPage()
		l.head([][2]string{{"Issued", n.Issued}, {"Invoice", n.Corrects.Number}}, n.Seller, n.Buyer)
		l.table([]invoice.Row{{Name: n.Reason, About: "Corrects " + n.Corrects.String(), Amount: invoice.Grouped(n.Net)}}, n.Currency)
		l.totals(&invoice.Invoice{Currency: n.Currency, Net: n.Net, Taxes: n.Taxes, Total: n.Total})
		l.y += 10
		l.paragraph(fmt.Sprintf("These amounts are credited to you. Derived from the log of tenant %s. To check this credit note, run creto invoice verify.", n.Tenant),
			plain(7, 3.5, muted), margin, width)
	})
}
