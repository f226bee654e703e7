package invoiceapi

import (
	"bytes"
	"slices"
	"testing"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// credit issues a credit note, and returns its verified document with the evidence.
func (w *world) credit(inv string, cents uint64) (*invoice.CreditNote, []byte) {
	w.T.Helper()
	done := w.do(kind.InvoiceCredit, kind.CreditNoteBody{Invoice: inv, Amount: cents, Reason: invoicing.Goodwill + "outage"})
	return w.creditNote(must(kind.DecodeNumbered(done.Detail))(w.T).Number)
}

func (w *world) creditNote(number string) (*invoice.CreditNote, []byte) {
	w.T.Helper()
	note, file, err := invoicing.FetchCreditNote(w.T.Context(), w.conn, w.Tenant, number, true)
	must(invoicing.CheckCreditNote(must(note, err)(w.T), bytes.NewReader(file), w.Trust()))(w.T)
	return note, file
}

func TestCreditNotesAddUpToTheirInvoice(t *testing.T) {
	for _, active := range []uint32{level.V8, level.Supported} {
		w := newWorldAt(t, active)
		acme := w.addCustomer("acme")
		w.use(acme, "tokens", 1999)
		w.Now = day(2, 2)
		req := w.request(acme, "2026-01")
		req.Options.Taxes = []*cretov1.InvoiceRate{{Name: "GST", Percent: "5"}, {Name: "QST", Percent: "9.975"}}
		inv := w.parse(w.service.IssueInvoice(t.Context(), req)) // 99.95 + 5.00 + 9.97

		var net, gst, qst price.Decimal
		for _, cents := range []uint64{1, 3333, 11, 3333, 1, 4813} {
			note, _ := w.credit(inv.Details.Number, cents)
			parts := []price.Decimal{number(note.Net), number(note.Taxes[0].Amount), number(note.Taxes[1].Amount)}
			if !price.Sum(parts...).Equal(price.Major(cents, "EUR")) || slices.ContainsFunc(parts, func(n price.Decimal) bool { return n.Sign() < 0 }) {
				t.Errorf("%d cents: got %v", cents, parts)
			}
			if note.Buyer != inv.Details.Buyer || note.Seller != "Seller Ltd" || note.Corrects.Number != inv.Details.Number {
				t.Errorf("got %+v, want the parties and the number of the invoice", note)
			}
			net, gst, qst = net.Add(parts[0]), gst.Add(parts[1]), qst.Add(parts[2])
		}
		if got := []string{net.Fixed(2), gst.Fixed(2), qst.Fixed(2)}; !slices.Equal(got, []string{"99.95", "5.00", "9.97"}) {
			t.Errorf("level %d: the notes add up to %v", active, got)
		}
		if note, _ := w.creditNote("CN-000002"); note.Net != "28.99" { // later notes do not change it
			t.Errorf("got net %s for the second note, want 28.99", note.Net)
		}
		r := must(w.service.GetCreditNote(t.Context(), &cretov1.GetCreditNoteRequest{Tenant: w.Tenant[:], Number: "CN-000001"}))(t)
		if r.GetRead().GetTreeSize() == 0 || r.GetEvidence() != nil {
			t.Errorf("got %v, want read info and no evidence", r)
		}
	}
}

func TestEditedCreditNoteFails(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	w.use(acme, "tokens", 2000)
	w.Now = day(2, 2)
	inv := w.issue(acme, "2026-01")
	_, otherFile := w.credit(inv.Details.Number, 1190)
	note, file := w.credit(inv.Details.Number, 1190)
	check := func(n *invoice.CreditNote, file []byte) error {
		_, err := invoicing.CheckCreditNote(n, bytes.NewReader(file), w.Trust())
		return err
	}
	for name, edit := range map[string]func(*invoice.CreditNote){
		"total":   func(n *invoice.CreditNote) { n.Total = "12.90" },
		"split":   func(n *invoice.CreditNote) { n.Net, n.Taxes[0].Amount = "11.00", "0.90" },
		"rate":    func(n *invoice.CreditNote) { n.Taxes[0].Percent = "7" },
		"buyer":   func(n *invoice.CreditNote) { n.Buyer = "Globex" },
		"date":    func(n *invoice.CreditNote) { n.Issued = "2026-01-31" },
		"reason":  func(n *invoice.CreditNote) { n.Reason = "kindness" },
		"invoice": func(n *invoice.CreditNote) { n.Corrects.Number = "INV-000002" },
	} {
		t.Run(name, func(t *testing.T) {
			edited := *note
			edited.Taxes = slices.Clone(note.Taxes)
			edit(&edited)
			wantCode(t, check(&edited, file), invoicing.AmountMismatch)
		})
	}
	wantCode(t, check(note, otherFile), invoicing.RecordMismatch)
	wantCode(t, check(note, w.evidence(inv)), invoicing.RecordMismatch)
	wantCode(t, check(note, file[:len(file)-1]), invoicing.BadEvidence)
	_, err := w.check(inv, file)
	wantCode(t, err, invoicing.RecordMismatch)

	// Release 0.8 reads every document as an invoice, with this function.
	if _, err := invoicing.Parse(must(invoicing.Marshal(note))(t)); !verify.IsNewerFormat(err) {
		t.Errorf("got %v, want a newer format", err)
	}
}
