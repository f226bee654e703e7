package lostevents

import (
	"testing"

	"github.com/creto-systems/creto/billing/lost"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
)

func TestWarningsShowAmountsInTheirUnit(t *testing.T) {
	w := newWorld(t)
	w.administer(kind.MeterDefine, kind.MeterBody{Name: "parcels", Version: 1, Unit: "kg", Scale: 2, Aggregation: kind.Sum})
	summary := &lost.Summary{Unrecorded: []lost.Unrecorded{{
		What: "usage", Reason: "the account is closed", Events: 2, Quantities: map[string]uint64{"cost_usd": 20e9, "gpu_seconds": 3600, "pages": 9, "parcels": 150},
	}}}
	const want = "not recorded: usage (events: 2, cost_usd: 20.00 USD, gpu_seconds: 3.6 s, pages: 9, parcels: 1.5 kg): the account is closed"
	w.WithView(w.Tenant, func(v ledger.View) {
		if items := describeSummary(v, summary); len(items) != 1 || items[0].Text != want {
			t.Errorf("got %+v, want %q", items, want)
		}
	})
}
