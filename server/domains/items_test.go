package domains

import (
	"fmt"
	"testing"

	"github.com/creto-systems/creto/billing/cost"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
)

func TestReadersDivideCallsByModel(t *testing.T) {
	s := newShop(t, level.Inference)
	s.publish("list", "USD", testCharges)
	s.admin(kind.MeterDefine, kind.MeterBody{Name: "reports", Version: 1, Unit: "event", Aggregation: kind.Count})
	item := func(n uint64, model string, money uint64) kind.CallItem {
		return kind.CallItem{Quantities: map[string]uint64{"tok": n}, Dims: map[string]string{"model": model}, Cost: money}
	}
	items := []kind.CallItem{item(880, "s", 132_000), item(1000, "l", 2_000_000)}
	s.Accepted(s.do(kind.CallSettle, kind.CallSettleBody{Call: 1, Quantities: map[string]uint64{"tok": 1880}, Dims: items[0].Dims, Cost: 2_132_000, Items: items}))
	s.wantGroups(cost.Question{Agent: s.bot.ID, GroupBy: []string{"model"}}, "0.002132", "l=0.002", "s=0.000132")

	for meter, want := range map[string]string{"tok": "[l]1000 [s]880 ", usd: "[l]2000000 [s]132000 ", "reports": "[s]1 "} {
		s.read(func(snap *ledger.Snapshot, tenant ledger.Tenant) {
			a, err := catalog.Measure(t.Context(), s.d.Meter, snap, tenant, catalog.Question{Meter: meter, GroupBy: []string{"model"}}, s.Now)
			if err != nil {
				t.Fatal(err)
			}
			got := ""
			for _, r := range a.Rows {
				got += fmt.Sprintf("%v%s ", r.Group, r.Value().Num)
			}
			if got != want {
				t.Errorf("%s: got %q, want %q", meter, got, want)
			}
		})
	}
}
