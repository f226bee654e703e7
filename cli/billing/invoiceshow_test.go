package billing

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"testing"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoice/pdf"
)

// A customer could chart the seller's growth from the size of its log.
func TestPagesDoNotDependOnTheSizeOfTheLog(t *testing.T) {
	forms := maps.Clone(invoiceForms)
	forms["pdf"] = pdf.Write
	forms["text"] = func(w io.Writer, inv *invoice.Invoice) error { return json.NewEncoder(w).Encode(paperOf(inv)) }
	for name, write := range forms {
		render := func(size uint64) []byte {
			inv := &invoice.Invoice{
				From: "2026-11-01T00:00:00Z", To: "2026-12-01T00:00:00Z", Currency: "EUR", Net: "1.00", Total: "1.00",
				Log:   invoice.Interval{First: size, End: 3 * size, Leaves: 2 * size},
				Terms: &invoice.Terms{Known: 4 * size, Finalized: &size},
				Items: []invoice.Item{{Charge: "calls", Meter: "calls", Units: "1", Amount: "1", Shares: []invoice.Share{{Units: "1", Amount: "1"}}}},
			}
			var b bytes.Buffer
			if err := write(&b, inv); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			return b.Bytes()
		}
		if !bytes.Equal(render(7), render(4711)) {
			t.Errorf("the %s depends on the size of the log", name)
		}
	}
}
