package invoice

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/kind"
)

func TestUsageWithAnOmittedPricedDimensionIsUnpriced(t *testing.T) {
	without := func(name string) string {
		d, _ := kind.OmittedDim([]string{name}, nil)
		return d.Name + "=" + d.Value
	}
	h := newHistory(t, aggregate.Meter{Aggregation: "sum"}, eachCostsOne+`,{"id":"eu","meter":"m","where":{"region":["eu"]},"tiers":[{"price":"5"}]}`)
	h.report(2, 1, without("email"))
	h.report(3, 10, without("email"), "region=eu")
	h.report(4, 100, without("region"))
	inv, err := h.draft(customerTerms(), 31)
	if err != nil {
		t.Fatal(err)
	}
	want := []Unknown{{Meter: "m", Of: map[string]string{dimNotRecorded: "region"}, Units: "100", Events: 1}}
	if diff := cmp.Diff(want, inv.Unpriced); diff != "" || inv.Net != "51.00" {
		t.Errorf("got net %s, want 51.00; unpriced usage (-want +got):\n%s", inv.Net, diff)
	}
}

// A filter that was defined after an event must not make that event free.
func TestUsageThatAMeterCannotFilterIsUnpriced(t *testing.T) {
	without := func(name string) string {
		d, _ := kind.OmittedDim([]string{name}, nil)
		return d.Name + "=" + d.Value
	}
	h := newHistory(t, aggregate.Meter{Aggregation: "sum", Filters: map[string][]string{"region": {"eu"}, "tier": {"a"}}}, eachCostsOne)
	h.report(2, 1, without("email"), "region=eu", "tier=a")
	h.report(3, 10, without("region"), "tier=b")
	h.report(4, 100, without("region"), "tier=a")
	h.report(5, 1000, kind.DimOmitted+"=AP______________", "tier=a") // as release 0.8 marks every name
	inv, err := h.draft(customerTerms(), 31)
	if err != nil {
		t.Fatal(err)
	}
	if len(inv.Unpriced) != 1 || inv.Unpriced[0].Units != "100" || !inv.Unpriced[0].Owed() || inv.Net != "1.00" {
		t.Errorf("got net %s and the unpriced usage %+v, want 1.00 and 100 units", inv.Net, inv.Unpriced)
	}
}
