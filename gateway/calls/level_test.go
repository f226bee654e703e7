package calls

import (
	"bytes"
	"crypto/sha256"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

func (w *world) settle(b kind.CallSettleBody) {
	w.T.Helper()
	w.Accepted(w.relay(w.gateway, kind.CallSettle, b))
}

// addAgent returns the same world with another agent and its token.
func (w *world) addAgent() *world {
	other := *w
	other.agent, other.token = w.Register("second", registry.Agent), sha256.Sum256([]byte("second"))
	other.link = w.Delegate(nil, w.Register("second owner", registry.Human), other.agent, nil)
	w.do(registry.KindTokenCreate, &registry.TokenCreateBody{
		Token: other.token, Agent: other.agent.ID, Link: other.link.ID, Account: w.account,
		Actions: []string{kind.DataInternal.Action(), "inference.*"}, Expires: w.Now + int64(time.Hour),
	})
	return &other
}

func TestLevel3RefusesNewFieldsAsUnknown(t *testing.T) {
	w := newWorld(t)
	w.limit(w.account, usd, 100, kind.Block)
	call := w.Accepted(w.reserve(100)).Index
	want := meter.RefuseBody(&canon.Error{Code: canon.UnknownField}).Detail
	for name, c := range map[string]struct {
		base any
		keys []int
	}{
		kind.CallReserve: {w.reservation(0), []int{15, 16, 17}},
		kind.CallSettle:  {kind.CallSettleBody{Call: call, Unresolved: true}, []int{10, 11, 12, 13, 15, 16}},
		kind.CallResolve: {kind.CallSettleBody{Call: call}, []int{10, 11, 12, 13}},
	} {
		for _, key := range c.keys {
			for _, value := range []any{1, 0, "text", "", map[string]int{kind.TokensInput: 1}, []kind.TokenCount{{Tokens: 1}}} {
				var body map[int]any
				if err := canon.Unmarshal(canon.MustMarshal(c.base), &body); err != nil {
					t.Fatal(err)
				}
				body[key] = value
				var r ledger.EventResult
				if name == kind.CallResolve {
					r = w.Submit(w.Event(w.Authority, name, body))[0]
				} else {
					r = w.relay(w.gateway, name, body)
				}
				if w.Want(verify.OutcomeInvalid, r); !bytes.Equal(r.Detail, want) {
					t.Errorf("%s with %d: %v: got detail %q, want %q", name, key, value, r.Detail, want)
				}
			}
		}
	}
	w.wantCounter(usd, [3]uint64{0, 100, 0})
}

func TestCountsAreCachedPerAgent(t *testing.T) {
	w := newWorldAt(t, level.CodingAgents)
	other := w.addAgent()
	want := func(w *world, key [16]byte, tokens uint64) {
		t.Helper()
		w.WithView(w.Tenant, func(v ledger.View) {
			if got := LookupCount(v, w.agent.ID, key); got != tokens {
				t.Errorf("key %x: got %d, want %d", key, got, tokens)
			}
		})
	}
	b := used(w.Accepted(w.reserve(1)).Index, 1, 1)
	for i := range byte(kind.MaxTokenCounts) {
		b.Counts = append(b.Counts, kind.TokenCount{Key: [16]byte{15: i}, Tokens: 100 + uint64(i)})
	}
	w.settle(b)
	for _, c := range b.Counts {
		want(w, c.Key, c.Tokens)
		want(other, c.Key, 0)
	}

	old, first, last := [16]byte{15: 3}, [16]byte{0: 1, 15: 3}, [16]byte{14: 8, 15: 3} // one slot
	want(w, last, 0)
	open := w.Accepted(w.reserve(1)).Index
	w.settle(kind.CallSettleBody{Call: open, Unresolved: true, Counts: []kind.TokenCount{{Key: first, Tokens: 5}, {Key: last, Tokens: 6}}})
	want(w, old, 0)
	want(w, first, 0)
	want(w, last, 6)

	forged := kind.CallSettleBody{Call: open, Counts: []kind.TokenCount{{Key: last, Tokens: 1}}}
	w.Want(verify.OutcomeInvalid, w.Submit(w.Event(w.Authority, kind.CallResolve, forged))...)
	w.Want(verify.OutcomeUnauthorized, other.relay(w.gateway, kind.CallSettle, forged))
	want(w, last, 6)
}

func (w *world) wantRoom(want uint64) {
	w.T.Helper()
	w.WithView(w.Tenant, func(v ledger.View) {
		if got, limited, err := w.meter.Room(v, w.account, w.link.ID, usd, w.Now); got != want || !limited || err != nil {
			w.T.Fatalf("got room %d, %t, %v, want %d", got, limited, err, want)
		}
	})
}

func TestHoldsOnlyShrink(t *testing.T) {
	w := newWorldAt(t, level.CodingAgents)
	w.limit(w.account, usd, 1000, kind.Block)
	w.limit(w.Tenant, usd, 900, kind.Block)
	w.limit(w.account, kind.TokensInput, 5000, kind.Block)
	call := w.Accepted(w.reserve(800)).Index
	for _, c := range []struct {
		cost                 uint64
		bounds               map[string]uint64
		wantCost, wantTokens uint64
	}{
		{0, nil, 800, 1000},
		{300, nil, 300, 1000},
		{0, map[string]uint64{kind.TokensInput: 40, kind.TokensOutput: 7}, 300, 40},
		{700, map[string]uint64{kind.TokensInput: 41}, 300, 40},
		{200, map[string]uint64{kind.TokensInput: 0}, 200, 0},
	} {
		w.settle(kind.CallSettleBody{Call: call, Unresolved: true, HoldCost: c.cost, HoldBounds: c.bounds})
		w.wantCounter(usd, [3]uint64{0, c.wantCost, 0})
		w.wantCounter(kind.TokensInput, [3]uint64{0, c.wantTokens, 0})
		w.wantRoom(900 - c.wantCost)
		w.WithView(w.Tenant, func(v ledger.View) {
			row, _ := LookupCall(v, call)
			if r := row.Reservation; r.MaxCost != c.wantCost || r.Bounds[kind.TokensInput] != c.wantTokens || len(r.Bounds) != 1 {
				t.Errorf("%+v: the row has %d and %v", c, r.MaxCost, r.Bounds)
			}
		})
	}
	w.do(kind.CallResolve, used(call, 0, 200))
	w.wantCounter(usd, [3]uint64{200, 0, 0})
	w.wantRoom(700)
}

func TestShrinkingReturnsCreditsOnce(t *testing.T) {
	w := newWorldAt(t, level.CodingAgents)
	w.limit(w.account, usd, 100, kind.Block)
	w.do(kind.Credit, kind.CreditBody{Account: w.account, Meter: usd, Period: kind.Hour, Amount: 500, Reason: "trial"})
	call := w.Accepted(w.reserve(400)).Index
	w.wantRoom(200)
	w.settle(kind.CallSettleBody{Call: call, Unresolved: true, HoldCost: 250})
	w.wantRoom(350)
	w.do(kind.CallResolve, used(call, 1, 130))
	w.wantRoom(470)
	w.Advance(time.Hour)
	w.wantRoom(570) // a new period's 100, and the credit less 30
}

func TestRoomIgnoresBudgetsThatDoNotBlock(t *testing.T) {
	w := newWorld(t)
	w.limit(w.account, usd, 5, kind.Notify)
	w.WithView(w.Tenant, func(v ledger.View) {
		if _, limited, err := w.meter.Room(v, w.account, nhi.LinkID{}, usd, w.Now); limited || err != nil {
			t.Errorf("got %t, %v, want no limit", limited, err)
		}
	})
}

func TestOverrunDisablesOneAgentsEstimates(t *testing.T) {
	w := newWorldAt(t, level.CodingAgents)
	other, estimated := w.addAgent(), w.reservation(10)
	estimated.Estimated, estimated.EstimateReason = true, "unknown field"
	w.settle(used(w.Accepted(w.relay(w.gateway, kind.CallReserve, estimated)).Index, 1, 10))
	w.settle(used(w.Accepted(w.relay(w.gateway, kind.CallReserve, estimated)).Index, 1, 11))

	estimated.Model = "another"
	r := w.relay(w.gateway, kind.CallReserve, estimated)
	if w.Want(verify.OutcomeClosed, r); !bytes.Contains(r.Detail, []byte(HintEstimatesDisabled)) {
		t.Errorf("got detail %q", r.Detail)
	}
	w.Accepted(w.reserve(10))
	w.Accepted(other.relay(w.gateway, kind.CallReserve, estimated))
	estimated.Revision[0]++
	w.Accepted(w.relay(w.gateway, kind.CallReserve, estimated))
}

func TestHostedToolsNeedLevel6(t *testing.T) {
	for _, active := range []uint32{level.V5, level.HostedTools} {
		w := newWorldAt(t, active)
		b := w.reservation(1)
		b.HostedTools = []string{"web_search"}
		r := w.relay(w.gateway, kind.CallReserve, b)
		if active == level.HostedTools {
			w.Accepted(r)
		} else if w.Want(verify.OutcomeInvalid, r); !bytes.Equal(r.Detail, meter.RefuseBody(&canon.Error{Code: canon.UnknownField}).Detail) {
			t.Errorf("got the detail %q, want an unknown field", r.Detail)
		}
		context, err := PolicyContextAt(canon.MustMarshal(w.reservation(1)), active)
		if _, has := context["hosted_tools"]; err != nil || has != (active == level.HostedTools) {
			t.Errorf("level %d: got %v, %v, want hosted_tools only at level 6", active, context, err)
		}
	}
}
