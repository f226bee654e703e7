package lostevents

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	oversight "github.com/creto-systems/creto/oversight/kind"
	sandbox "github.com/creto-systems/creto/sandbox/kind"
)

func TestUsageOfCallsAndLeases(t *testing.T) {
	const cent = 1e7
	w := newWorld(t)
	sold, own, who := nhi.ID{1}, nhi.ID{2}, nhi.ID{3}
	for _, account := range []nhi.ID{sold, own} {
		w.Accepted(w.Submit(w.Event(w.Authority, kind.Account, &kind.AccountBody{ID: account, Type: "team"}))...)
	}
	w.withChanges(func(c *changes) {
		u, s, index := newUsages(c.view, c.names), newSpending(c.view, c.names), c.view.NextIndex()
		s.inFile = u.inFile
		add := func(leaf verify.Leaf, body any) uint64 {
			t.Helper()
			index++
			leaf.Index, leaf.Time, leaf.Agent = index, int64(index), w.ada.ID
			payload := must((&nhi.Event{V: 1, Kind: leaf.Kind, Agent: leaf.Agent, ID: [16]byte{1}, Body: canon.MustMarshal(body)}).Encode())
			for _, add := range []func(*segment.Event, []byte) error{u.add, s.add} {
				if err := add(&segment.Event{Leaf: &leaf, Payload: payload}, canon.MustMarshal(body)); err != nil {
					t.Fatal(err)
				}
			}
			return index
		}
		settle := func(account nhi.ID, call, tokens uint64) {
			leaf := verify.Leaf{Kind: kind.CallSettle, Account: account, Quantities: []verify.Quantity{{Meter: "cost_usd", N: cent}, {Meter: kind.TokensInput, N: tokens}}}
			add(leaf, &kind.CallSettleBody{Call: call, Cost: cent, Quantities: map[string]uint64{kind.TokensInput: tokens}, Dims: map[string]string{kind.DimModel: "m"}})
		}
		later := add(verify.Leaf{Kind: kind.CustomerSet}, &kind.CustomerBody{ID: who, Account: sold, Currency: "USD"})
		settle(sold, later, 1)
		settle(sold, 1, 2)
		settle(own, later, 4)
		lease := add(verify.Leaf{Kind: kind.Reserve, Account: sold}, struct{}{})
		add(verify.Leaf{Kind: kind.Settle, Lease: &verify.LeaseRef{ID: lease}, Quantities: []verify.Quantity{{Meter: "gpu_seconds", N: 1500}}}, struct{}{})
		u.rewrite.rules = append(u.rewrite.rules, aggregate.Rule{Aggregation: kind.Count, Kind: kind.CallSettle})
		settle(sold, later, 8)

		got, complete := u.byCustomer()
		want := []Usage{
			{Meter: kind.TokensInput, Quantity: "4", Events: 1, NotRecordable: whyLevel},
			{Customer: who.String(), Meter: "gpu_seconds", Quantity: "1.5", Events: 1},
			{Customer: who.String(), Meter: kind.TokensInput, Quantity: "1", Events: 1},
			{Customer: who.String(), Meter: kind.TokensInput, Quantity: "8", Events: 1, NotRecordable: whyKind},
			{Customer: who.String(), Meter: kind.TokensInput, Quantity: "2", Events: 1, NotRecordable: whyOpen},
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("usage (-want +got):\n%s", diff)
		}
		if complete || len(u.events) != 2 {
			t.Fatalf("got completeness %t and %d events, want false and 2", complete, len(u.events))
		}
		wantBody := &kind.UsageBody{Quantities: []verify.Quantity{{Meter: kind.TokensInput, N: 1}}, Dims: []kind.Dim{{Name: kind.DimModel, Value: "m"}}, Happened: true}
		if diff := cmp.Diff(wantBody, must(kind.DecodeUsageBody(must(nhi.DecodeEvent(u.events[0].Event)).Body))); diff != "" {
			t.Errorf("the call as usage (-want +got):\n%s", diff)
		}
		// The file charges the budgets for its own part.
		wantSpend := Spend{
			Account: sold.String(), Currency: "USD", Amount: "0.02", Record: "creto usage add cost_usd=0.02USD --account " + sold.String(),
			InFile: "0.01", RecordRest: "creto usage add cost_usd=0.01USD --account " + sold.String(),
		}
		if diff := cmp.Diff(wantSpend, s.byAccount()[0]); diff != "" {
			t.Errorf("spend (-want +got):\n%s", diff)
		}
	})
}

// Neither the close of an approval's lease nor the sample of a session names who is charged.
func TestUsersOfApprovalsAndSessions(t *testing.T) {
	w := newWorld(t)
	w.withChanges(func(c *changes) {
		r, index := newRewriter(c.view), c.view.NextIndex()
		bot, other := user{nhi.ID{1}, nhi.ID{2}, nhi.LinkID{3}}, nhi.ID{4}
		note := func(name string, body any) uint64 {
			t.Helper()
			index++
			if err := r.note(&verify.Leaf{Index: index, Kind: name, Agent: bot.agent, Account: bot.account, Link: bot.link}, canon.MustMarshal(body)); err != nil {
				t.Fatal(err)
			}
			return index
		}
		request := note(oversight.Request, &oversight.RequestBody{
			Action: oversight.Action{Operation: "refund", Resource: "order", Parameters: []byte("{}"), Agent: bot.agent}, Rendered: nhi.Digest{1},
			Reserve: []oversight.Reservation{{Meter: "calls", Amount: 1}, {Meter: "refunds", Amount: 1, Account: other}},
		})
		claim := note(oversight.Claim, &oversight.ClaimBody{Request: request, ActionDigest: nhi.Digest{1}})
		for lease, want := range map[uint64]user{claim: bot, claim | 1<<53: {bot.agent, other, bot.link}} {
			if got := r.userOf(&verify.Leaf{Kind: kind.Close, Lease: &verify.LeaseRef{ID: lease}}, nil); got != want {
				t.Errorf("lease %d: got %v, want %v", lease, got, want)
			}
		}
		sample := canon.MustMarshal(&sandbox.SampleBody{Claim: note(sandbox.Create, struct{}{}), Sequence: 1})
		if got := r.userOf(&verify.Leaf{Kind: sandbox.Sample, Agent: nhi.ID{5}}, sample); got != bot {
			t.Errorf("sample: got %v, want %v", got, bot)
		}
	})
}
