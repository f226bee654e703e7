package lostevents

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

func TestSpend(t *testing.T) {
	const cent = 1e7
	w := newWorld(t)
	team, newer := nhi.ID{1}, nhi.ID{2}
	w.Accepted(w.Submit(w.Event(w.Authority, kind.Account, &kind.AccountBody{ID: team, Type: "team"}))...)
	w.withChanges(func(c *changes) {
		s, index := newSpending(c.view, c.names), c.view.NextIndex()
		add := func(leaf verify.Leaf, body any, detail []byte) uint64 {
			t.Helper()
			index++
			leaf.Index = index
			if err := s.add(&segment.Event{Leaf: &leaf, Detail: detail}, canon.MustMarshal(body)); err != nil {
				t.Fatal(err)
			}
			return index
		}
		cost := func(n uint64) []verify.Quantity { return []verify.Quantity{{Meter: "cost_usd", N: n}} }
		reserve := func(account nhi.ID, spare uint16) uint64 {
			return add(verify.Leaf{Kind: kind.CallReserve, Account: account}, &kind.CallReserveBody{
				Deployment: "d", Model: "m", DataClass: 1, Book: nhi.Digest{1}, Currency: "USD",
				Timeout: int64(kind.CallLease), MaxCost: 100 * cent, Spare: spare,
			}, nil)
		}
		end := func(name string, account nhi.ID, b kind.CallSettleBody) {
			leaf := verify.Leaf{Kind: name, Account: account}
			if b.Cost > 0 {
				b.Quantities, leaf.Quantities = map[string]uint64{kind.TokensInput: 7}, cost(b.Cost)
			}
			add(leaf, &b, nil)
		}

		end(kind.CallSettle, team, kind.CallSettleBody{Call: reserve(team, 0), Cost: 10 * cent})
		end(kind.CallSettle, team, kind.CallSettleBody{Call: reserve(team, 1), Cost: 20 * cent})
		end(kind.CallSettle, team, kind.CallSettleBody{Call: reserve(team, 1), Unused: true})
		broken := reserve(team, 0)
		end(kind.CallSettle, team, kind.CallSettleBody{Call: broken, Unresolved: true})
		add(verify.Leaf{Kind: kind.CallResolve}, &kind.CallSettleBody{Call: broken}, nil)
		end(kind.CallResolved, team, kind.CallSettleBody{Call: broken, Cost: 30 * cent})
		// These stay open: an unused spare, and three calls.
		reserve(team, 1)
		reserve(team, 0)
		end(kind.CallSettle, team, kind.CallSettleBody{Call: reserve(team, 1), Unresolved: true})
		running := kind.RunningCall{Call: reserve(team, 1), Reserved: 1, RequestID: "req"}
		add(verify.Leaf{Kind: kind.CallProgress}, &kind.CallProgressBody{Replica: [8]byte{1}, Calls: []kind.RunningCall{running}}, nil)
		// The backup holds these.
		end(kind.CallSettle, team, kind.CallSettleBody{Call: 1, Cost: 50 * cent, Dims: map[string]string{kind.DimSpeed: "fast"}})
		end(kind.CallSettle, team, kind.CallSettleBody{Call: 2, Unused: true})
		add(verify.Leaf{Kind: kind.Settle, Account: team, Quantities: cost(900 * cent), Lease: &verify.LeaseRef{ID: 3}}, 0, nil)

		add(verify.Leaf{Kind: kind.Account}, &kind.AccountBody{ID: newer, Parent: team, Type: "agent"}, nil)
		add(verify.Leaf{Kind: kind.Usage, Account: newer, Quantities: cost(1 * cent)}, 0, nil)
		drawn := canon.MustMarshal(kind.UsageDetail{Draws: []kind.Draw{{Meter: "cost_usd", Amount: 2 * cent}}})
		add(verify.Leaf{Kind: kind.Usage, Account: newer, Quantities: []verify.Quantity{{Meter: "tokens", N: 5}}}, 0, drawn)

		want := []Spend{
			{
				Account: team.String(), Currency: "USD", Amount: "0.60", Calls: 3, Unsettled: 3, UnsettledMax: "3.00",
				Record: "creto usage add cost_usd=0.60USD --account " + team.String(),
			},
			{
				Account: newer.String(), New: true, Currency: "USD", Amount: "0.03",
				Record: "creto usage add cost_usd=0.03USD --account " + team.String(),
			},
		}
		if diff := cmp.Diff(want, s.byAccount()); diff != "" {
			t.Errorf("spend (-want +got):\n%s", diff)
		}
		wantOpen := []Settlement{
			{1, "0.50 USD", "creto inference resolve 1 llm_tokens_input=7 --dim speed=fast"},
			{2, "", "creto inference resolve 2 --unbilled"},
		}
		if diff := cmp.Diff(wantOpen, s.settlements); diff != "" {
			t.Errorf("calls that were open at the backup (-want +got):\n%s", diff)
		}
	})
}
