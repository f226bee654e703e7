package tenant

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/billing/proposals"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/test/lane"
)

func TestRemovingAPricedProviderProposesNothing(t *testing.T) {
	lane.Integration(t)
	r := newRuleRig(t, "", "")
	r.ada.approvePrices()
	const priced = "{name: own, url: 'http://127.0.0.1:2', model: oak-5, price: {input: 3, output: 15}}, "
	add := func() {
		r.edit("providers: [", "providers: ["+priced)
		r.apply("update the prices: 1 models added", "serve the provider own")
	}
	remove := func(want ...string) {
		t.Helper()
		r.edit(priced, "")
		r.apply(want...)
		r.view(func(v ledger.View) {
			if waiting := proposals.Waiting(v); len(waiting) > 0 || strings.Contains(r.printed, "prices are waiting") {
				t.Errorf("got the proposals %+v and the output %q, want nothing to approve", waiting, r.printed)
			}
		})
		r.apply()
	}
	add()
	remove("withdraw the proposed prices", "stop serving the provider own")
	add()
	r.ada.approvePrices()
	remove("stop serving the provider own")
}
