package amounts

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/internal/gzipbytes"
	"github.com/creto-systems/creto/test/lane"
)

// For each regression with the step storedInvoices, testdata/calendarmonth.json.gz has the drafts of
// release 0.8, or null where it had nothing to bill. Most are by calendar month, with correcting
// lines. Nothing writes that form any more, so those regressions must keep their events.
var storedInvoices = step{action: "stored invoices"}

func (p *product) issueRecorded(draft json.RawMessage) *invoice.Invoice {
	inv := must(invoicing.Parse(draft))
	body := must(invoicing.IssueRequest{Invoice: inv, LeaveUnpriced: true}.Body())
	done := must(p.commitInvoice(must(body.Encode()), invoicing.Pack(inv)))
	invoicing.SetIssued(inv, must(invoicing.FetchIssued(p.T.Context(), p.conn, p.Tenant, done.Detail)))
	return inv
}

// TestInvoicesContinueStoredOnes replaces each number of a regression's first invoices by the recorded
// ones. The sum must follow the model, and a contract that starts late must keep its balance.
func TestInvoicesContinueStoredOnes(t *testing.T) {
	lane.Volume(t)
	var recorded map[string][]json.RawMessage
	if err := json.Unmarshal(must(gzipbytes.Decompress(must(os.ReadFile("testdata/calendarmonth.json.gz")), 1<<24)), &recorded); err != nil {
		t.Fatal(err)
	}
	for _, steps := range regressions {
		if !slices.Contains(steps, storedInvoices) {
			continue
		}
		drafts := recorded[fmt.Sprint(steps)]
		if len(drafts) == 0 {
			t.Errorf("no recorded drafts for the steps %v", steps)
		}
		current, _ := playRecorded(t, steps, "", nil, map[string]int{})
		for n := 1; n <= len(drafts); n++ {
			r, found := playRecorded(t, steps, "", drafts[:n], map[string]int{})
			if found != nil {
				t.Errorf("%d recorded: %s\nsteps: %v", n, found.text, steps)
			} else if got, want := fmt.Sprint(r.closing()), fmt.Sprint(current.closing()); r.late && got != want {
				t.Errorf("%d recorded: got a balance of %s, want %s\nsteps: %v", n, got, want, steps)
			}
		}
	}
}
