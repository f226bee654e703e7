package remote

import (
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
)

// stubCalls writes the leaves that end model calls, without a gateway or a reservation.
type stubCalls struct{ ledger.Handler }

func (stubCalls) Name() string           { return "stub" }
func (stubCalls) Tables() []ledger.Table { return nil }

func (h stubCalls) Kinds() []ledger.Kind {
	return []ledger.Kind{{Name: kind.CallSettle, Handler: h}, {Name: kind.CallResolve, Handler: h}}
}

func (stubCalls) Decide(_ ledger.View, ev *ledger.Event, _ ledger.Stamp) ledger.Decision {
	b, _ := kind.DecodeCallSettleBody(ev.Body)
	qs := kind.CallQuantities(b.Quantities, "EUR", b.Cost)
	switch {
	case b.Unresolved:
		return ledger.Decision{}
	case ev.Kind == kind.CallSettle:
		return ledger.Decision{Quantities: qs}
	}
	return ledger.Decision{Leaves: []ledger.SystemLeaf{{Kind: kind.CallResolved, Body: ev.Body, Account: ev.Account, Quantities: qs}}}
}

func TestFilteredSumTakesItsModelsItem(t *testing.T) {
	w := newWorld(t)
	large := []kind.Filter{{Dimension: "model", Values: []string{"l"}}}
	w.ok(kind.MeterDefine, kind.MeterBody{Name: "large", Version: 1, Unit: "token", Aggregation: kind.Sum, Property: "tokens", Filters: large})
	w.ok(kind.MeterDefine, kind.MeterBody{Name: "calls", Version: 1, Unit: "call", Aggregation: kind.Count, Property: "tokens"})
	w.Accepted(w.mapMeters("large", "calls", "tokens"))
	item := func(model string, n uint64) kind.CallItem {
		return kind.CallItem{Quantities: map[string]uint64{"tokens": n}, Dims: map[string]string{"model": model}}
	}
	items := []kind.CallItem{item("s", 5), item("l", 70)}
	e := w.Event(w.Authority, kind.CallSettle, kind.CallSettleBody{Call: 1, Quantities: map[string]uint64{"tokens": 75}, Dims: items[0].Dims, Items: items})
	e.Event.Account = w.acme
	w.Accepted(w.Submit(e)...)
	w.settle(w.courier())
	for meter, want := range map[string]int64{"large": 70, "calls": 1, "tokens": 75} {
		if got := w.stripe.Total(cus, meter); got != want {
			t.Errorf("%s: got %d, want %d", meter, got, want)
		}
	}
}

// Stripe gets the tokens of each call once, and never their cost as well.
func TestModelCallsAreSentOnce(t *testing.T) {
	w := newWorld(t)
	w.ok(kind.MeterDefine, kind.MeterBody{
		Name: "large_calls", Version: 1, Unit: "call", Aggregation: kind.Count, Filters: []kind.Filter{{Dimension: "model", Values: []string{"l"}}},
	})
	w.ok(kind.StripeSet, kind.StripeSetBody{Meters: []kind.StripeMeter{
		{Meter: "cost_eur", Event: "money"}, {Meter: "large_calls", Event: "calls"}, {Meter: "llm.input_tokens", Event: input},
	}})
	end := func(name, model string, tokens uint64) {
		b := kind.CallSettleBody{Call: 1, Dims: map[string]string{"model": model}, Unresolved: tokens == 0}
		if tokens > 0 {
			b.Quantities, b.Cost = map[string]uint64{"llm.input_tokens": tokens}, 1000
		}
		e := w.Event(w.Authority, name, b)
		e.Event.Account = w.acme
		w.Accepted(w.Submit(e)...)
	}
	end(kind.CallSettle, "s", 5)
	end(kind.CallSettle, "l", 0)
	end(kind.CallResolve, "l", 70)
	w.settle(w.courier())
	w.billed(75)
	if calls, money := w.stripe.Total(cus, "calls"), w.stripe.Total(cus, "money"); calls != 1 || money != 0 {
		t.Errorf("got %d calls and %d money, want 1 and 0", calls, money)
	}
}
