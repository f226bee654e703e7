package changereview

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/access/change"
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/ledger/level"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

func TestRemovedBudgetMakesANewRuleStale(t *testing.T) {
	w := newTenant(t, level.Supported)
	w.commit(w.budget("treasury"))
	rules := &access.RulesBody{Rules: []access.Rule{{Group: "treasury", Account: idOf("treasury"), Actions: []string{"inference.*"}}}}
	var plan *Plan
	staleness := func() (why string) {
		w.withState(func(state *approvalapi.State) error {
			if plan == nil {
				plan = NewPlan(state, change.Requested{Events: []change.Event{w.event(access.Rules, rules)}}, state.NextIndex())
			}
			why = plan.staleness(state)
			return nil
		})
		return why
	}
	if why := staleness(); why != "" {
		t.Fatalf("got %q with the budget, want a request that can be confirmed", why)
	}
	w.commit(w.event(meterkind.Set, meterkind.QuotaBody{Account: idOf("treasury"), Meter: meterkind.MoneyMeter("USD"), Period: meterkind.Day, Mode: meterkind.Remove}))
	if why := staleness(); !strings.Contains(why, "removed the budget") {
		t.Errorf("got %q without the budget, want a stale request", why)
	}
}
