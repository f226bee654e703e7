package invoiceapi

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/internal/gzipbytes"
	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Without state_allowances, release 0.8 made invoices by calendar month, with correcting lines.
// testdata/calendarmonth.json.gz has its drafts for each test, in order. Nothing writes that form any
// more, so a test that reads them must keep its events.
var readRecordedDrafts = sync.OnceValues(func() (byTest map[string][]json.RawMessage, err error) {
	data, err := os.ReadFile("testdata/calendarmonth.json.gz")
	if err == nil {
		data, err = gzipbytes.Decompress(data, 1<<24)
	}
	if err == nil {
		err = json.Unmarshal(data, &byTest)
	}
	return byTest, err
})

// recordedDrafts returns release 0.8's drafts for a test.
func recordedDrafts(t *testing.T) []json.RawMessage {
	t.Helper()
	drafts := must(readRecordedDrafts())(t)[t.Name()]
	if len(drafts) == 0 {
		t.Fatal("the test has no recorded drafts")
	}
	return drafts
}

// acrossUpgrade runs a test with each number of its first invoices from release 0.8, from none to all.
func acrossUpgrade(t *testing.T, test func(t *testing.T, recorded []json.RawMessage)) {
	drafts := recordedDrafts(t)
	for n := range len(drafts) + 1 {
		t.Run(fmt.Sprint(n, " recorded"), func(t *testing.T) { test(t, drafts[:n]) })
	}
}

// nextRecorded returns the recorded draft for a request, and the result that replaces it now. Both
// must have the same total, unless the recorded one leaves a part of a refund to a credit note
// or to the next invoice, or a month without an invoice unbilled, or does not prorate a fixed fee.
func (w *world) nextRecorded(req *cretov1.InvoiceRequest) (*invoice.Invoice, *cretov1.InvoiceResult) {
	w.T.Helper()
	r := must(w.service.PreviewInvoice(w.T.Context(), req))(w.T)
	inv := must(invoicing.Parse(w.recorded[0]))(w.T)
	w.recorded = w.recorded[1:]
	partial := slices.ContainsFunc(inv.Terms.Fees, func(f invoice.Fee) bool {
		return f.Adjusts != nil && !price.MustParse(f.Price).Equal(price.MustParse(f.Amount))
	})
	current := w.parse(r, nil)
	more := len(current.Terms.Reversed) > 0 || slices.ContainsFunc(current.Terms.Restated, func(x invoice.Restatement) bool { return x.Invoice == "" && x.Terms != nil })
	if current.Total != inv.Total && !partial && !more && !strings.Contains(r.GetDocument(), invoice.StepUnchargedDays) {
		w.T.Errorf("invoice from %s: got a total of %s, want the recorded %s", inv.From, current.Total, inv.Total)
	}
	return inv, r
}

// issueRecorded issues the next recorded draft with its document.
func (w *world) issueRecorded(req *cretov1.InvoiceRequest) (*invoice.Invoice, *cretov1.InvoiceResult) {
	w.T.Helper()
	inv, r := w.nextRecorded(req)
	body := must(invoicing.IssueRequest{Invoice: inv}.Body())(w.T)
	done := must(w.issueEvent(w.T.Context(), must(body.Encode())(w.T), invoicing.Pack(inv)))(w.T)
	w.setIssued(inv, done.Detail)
	document := &cretov1.GetInvoiceDocumentRequest{Tenant: w.Tenant[:], Number: inv.Details.Number}
	if warnings := fmt.Sprint(must(w.service.GetInvoiceDocument(w.T.Context(), document))(w.T).GetWarnings()); strings.Contains(warnings, "wrong") {
		w.T.Errorf("got the warnings %s with a recorded invoice", warnings)
	}
	return inv, r
}

// linkToEarlier makes recorded drafts adjust this test's earlier invoices, which were not recorded and
// have other hashes.
func (w *world) linkToEarlier(recorded []json.RawMessage) (linked []json.RawMessage) {
	if len(recorded) == 0 {
		return nil
	}
	var pairs []string
	for _, f := range must(invoicing.Parse(recorded[0]))(w.T).Terms.Fees {
		old, now := strings.ToLower(f.Adjusts.SHA256), fmt.Sprintf("%x", w.issued(invoicing.CorrectedInvoice(f)).Hash())
		pairs = append(pairs, old, now, strings.ToUpper(old), strings.ToUpper(now))
	}
	for _, draft := range recorded {
		linked = append(linked, json.RawMessage(strings.NewReplacer(pairs...).Replace(string(draft))))
	}
	return linked
}
