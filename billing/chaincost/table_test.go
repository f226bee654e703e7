package chaincost

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// linkCost returns a row whose IDs start with the given bytes. products alternates names and amounts.
func linkCost(id, parent, issuer, subject byte, products ...string) *cretov1.LinkCost {
	row := &cretov1.LinkCost{LinkId: []byte{id}, Parent: []byte{parent}, Issuer: []byte{issuer}, Subject: []byte{subject}}
	for i := 0; i < len(products); i += 2 {
		row.Products = append(row.Products, &cretov1.ProductCost{Product: products[i], Amount: products[i+1]})
	}
	return row
}

func TestFromQuery(t *testing.T) {
	table, err := FromQuery(&cretov1.QueryCostResponse{
		Currency: "USD",
		Links: []*cretov1.LinkCost{
			linkCost(0, 0, 0, 0, "metering", "5"),
			linkCost(1, 0, 'a', 'b', "sandbox", "0.0000001", "tools", "1", "approvals", "2"),
			linkCost(2, 1, 'b', 'c'),
			linkCost(3, 2, 'c', 'd', "inference", "120.25", "messages", "0"),
		},
		Products: []*cretov1.ProductCost{{Charges: []*cretov1.ChargeCost{
			{Meter: "priced", Charge: "x", Units: "1"}, {Meter: "unused", Units: "0"}, {Meter: "gpu_seconds", Units: "3"},
		}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	got := table.NamedLines(func(text string) string {
		id, _ := nhi.ParseID(text)
		return string(id[:1])
	})
	want := []string{
		"  INFERENCE    SANDBOX   MESSAGES      OTHER        TOTAL  LINK      CHAIN",
		"          -  0.0000001          -  3.0000000    3.0000001  01000000  a > b",
		"120.2500000          -  0.0000000          -  120.2500000  03000000  a > b > c > d",
		"          -          -          -  5.0000000    5.0000000            (no delegation)",
		"120.2500000  0.0000001  0.0000000  8.0000000  128.2500001            total in USD",
		noteLink,
		"The amounts exclude usage without a price: gpu_seconds",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if got, want := table.Total.Total, "128.2500001"; got != want {
		t.Errorf("got an exact total of %s, want %s", got, want)
	}
}

func TestFromQueryRejects(t *testing.T) {
	for name, links := range map[string][]*cretov1.LinkCost{
		"missing parent": {linkCost(2, 1, 'b', 'c', "tools", "1")},
		"cycle":          {linkCost(1, 2, 'a', 'b', "tools", "1"), linkCost(2, 1, 'b', 'a')},
		"bad amount":     {linkCost(1, 0, 'a', 'b', "tools", "one")},
	} {
		if table, err := FromQuery(&cretov1.QueryCostResponse{Links: links}); err == nil {
			t.Errorf("%s: got %+v, want an error", name, table)
		}
	}
}
