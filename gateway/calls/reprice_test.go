package calls

import (
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

func TestRepriceAdjustsABudgetOnce(t *testing.T) {
	w := newWorldAt(t, level.Repricing)
	w.limit(w.account, usd, 100, kind.Block)
	end := w.Accepted(w.relay(w.gateway, kind.CallSettle, used(w.Accepted(w.reserve(80)).Index, 1, 80))).Index + 1
	counter := kind.BudgetCounter{Account: w.account, Meter: usd, Period: kind.Hour}
	w.WithView(w.Tenant, func(v ledger.View) {
		counters, err := w.meter.QueryQuota(v, w.account, usd, nhi.LinkID{}, w.Now)
		if err != nil {
			t.Fatal(err)
		}
		counter.Start = counters[0].Start
	})
	reprice := func(previous, end uint64, amount int64, more bool) ledger.EventResult {
		body := kind.RepriceBody{Previous: previous, End: end, Adjustments: []kind.Adjustment{{Counter: counter, Amount: amount}}, More: more}
		return w.Submit(w.Event(w.Node, kind.CallReprice, body))[0]
	}
	w.Want(verify.OutcomeUnauthorized, w.Submit(w.Event(w.Authority, kind.CallReprice, kind.RepriceBody{End: end}))...)

	down := w.Accepted(reprice(0, end, -30, true))
	w.wantCounter(usd, [3]uint64{50, 0, 0})
	w.Want(verify.OutcomeConflict, reprice(0, end, -30, true))             // a retry
	w.Want(verify.OutcomeConflict, reprice(down.Index, end+1, -30, false)) // before the rest of the first

	up := w.Accepted(reprice(down.Index, end, 70, false))
	w.wantCounter(usd, [3]uint64{100, 0, 20})
	var detail kind.Repriced
	if err := canon.Unmarshal(up.Detail, &detail); err != nil || len(detail.Exceeded) != 1 || len(down.Detail) > 0 {
		t.Errorf("got %+v, %v, want only the increase above the limit", detail, err)
	}
	w.Want(verify.OutcomeConflict, reprice(up.Index, end, 70, false))
	w.Accepted(reprice(up.Index, up.Index, -500, false))
	w.wantCounter(usd, [3]uint64{0, 0, 0})
}
