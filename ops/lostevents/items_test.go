package lostevents

import (
	"testing"

	"github.com/creto-systems/creto/billing/lost"
)

func TestWarningsShowAmountsInTheirUnit(t *testing.T) {
	items := describeSummary(&lost.Summary{Unrecorded: []lost.Unrecorded{{
		What: "usage", Reason: "the account is closed", Events: 2, Quantities: map[string]uint64{"cost_usd": 20e9, "gpu_seconds": 3600, "pages": 9},
	}}})
	const want = "not recorded: usage (events: 2, cost_usd: 20.00 USD, gpu_seconds: 3.6 s, pages: 9): the account is closed"
	if len(items) != 1 || items[0].Text != want {
		t.Errorf("got %+v, want %q", items, want)
	}
}
