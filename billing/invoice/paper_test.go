package invoice

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// A page has the book's prices, tier by tier, and amounts in cents that add up to the net amount.
func TestRows(t *testing.T) {
	d := NewDraft(parseBook(t, `{"id":"b","currency":"EUR","effective":"2026-01-01T00:00:00Z","charges":[
		{"id":"a","meter":"a","tiers":[{"up_to":"1000000","price":"1000","per":"1000000"},{"price":"50","per":"1000000"}]},
		{"id":"b","meter":"b","tiers":[{"price":"0.005"}]},
		{"id":"c","meter":"c","tiers":[{"percent":"0.5"}]}]}`))
	account := nhi.ID{1}
	if err := d.Bill(&Terms{
		Usage: []Source{{Account: account.String()}}, Included: []Included{{"c", "2"}},
		Fees: []Fee{{Plan: "pro", Name: "base", From: "2026-12-01T00:00:00Z", To: "2027-01-01T00:00:00Z", Price: "31", Days: 7, Of: 31}},
	}); err != nil {
		t.Fatal(err)
	}
	if err := d.Add(&verify.Leaf{Account: account, Quantities: []verify.Quantity{{Meter: "a", N: 2_010_000}, {Meter: "b", N: 1}, {Meter: "c", N: 3}}}, nil); err != nil {
		t.Fatal(err)
	}
	inv, err := d.Finish(Period{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	got, err := inv.Rows()
	want := []Row{
		{Name: "base", About: "pro, billing period 2026-12-01 to 2026-12-31", Quantity: "7 of 31 days", Price: "31.00", Amount: "7.00"},
		{Name: "a", Quantity: "2,010,000", Amount: "1,050.50", Parts: []Row{
			{Name: "tier 1", Quantity: "1,000,000", Price: "1,000.00 per 1,000,000", Amount: "1,000.00"},
			{Name: "tier 2", Quantity: "1,010,000", Price: "50.00 per 1,000,000", Amount: "50.50"},
		}},
		{Name: "b", Quantity: "1", Price: "0.005", Amount: "0.01"},
		{Name: "c", Quantity: "3", Amount: "0.01", Parts: []Row{
			{Name: "included in the plan", Quantity: "2", Amount: "0.00"}, {Name: "charged", Quantity: "1", Price: "0.5 %", Amount: "0.01"},
		}},
		{Name: "Rounding", Amount: "-0.01"},
	}
	if diff := cmp.Diff(want, got, cmpopts.IgnoreFields(Row{}, "Shares")); err != nil || diff != "" {
		t.Errorf("got %v, and (-want +got)\n%s", err, diff)
	}
}
