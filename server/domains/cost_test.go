package domains

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/billing/cost"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
)

// stubCalls writes the leaves that end model calls, without a gateway or a reservation.
type stubCalls struct{ ledger.Handler }

func (stubCalls) Name() string           { return "stub" }
func (stubCalls) Tables() []ledger.Table { return nil }

func (stubCalls) Decide(_ ledger.View, ev *ledger.Event, _ ledger.Stamp) ledger.Decision {
	b, _ := kind.DecodeCallSettleBody(ev.Body)
	qs := kind.CallQuantities(b.Quantities, "USD", b.Cost)
	switch {
	case b.Unresolved:
		return ledger.Decision{}
	case ev.Kind == kind.CallSettle:
		return ledger.Decision{Quantities: qs}
	}
	return ledger.Decision{Leaves: []ledger.SystemLeaf{{Kind: kind.CallResolved, Body: ev.Body, Agent: ev.Agent, Link: ev.Link, Account: ev.Account, Quantities: qs}}}
}

func withStubCalls(kinds []ledger.Kind) []ledger.Kind {
	for i, k := range kinds {
		if k.Name == kind.CallSettle || k.Name == kind.CallResolve {
			kinds[i] = ledger.Kind{Name: k.Name, Handler: stubCalls{}}
		}
	}
	return kinds
}

func (s *shop) read(fn func(*ledger.Snapshot, ledger.Tenant)) {
	s.T.Helper()
	snap := s.Read()
	defer snap.Close()
	t, err := snap.Tenant(s.Tenant)
	if err != nil {
		s.T.Fatal(err)
	}
	fn(snap, t)
}

func (s *shop) cost(q cost.Question) (a *cost.Answer, err error) {
	q.Options = s.d.CostOptions()
	s.read(func(snap *ledger.Snapshot, t ledger.Tenant) { a, err = cost.Query(s.T.Context(), snap, t, q, s.Now) })
	return a, err
}

// wantGroups checks a query's total, and its groups as "values=amount", with ! for unpriced usage.
func (s *shop) wantGroups(q cost.Question, total string, want ...string) *cost.Answer {
	s.T.Helper()
	a, err := s.cost(q)
	if err != nil {
		s.T.Fatal(err)
	}
	var got []string
	for _, g := range a.Groups {
		got = append(got, strings.Join(g.Values, ",")+"="+g.Amount.String()+map[bool]string{true: "!"}[g.Unpriced])
	}
	if diff := cmp.Diff(want, got); diff != "" || a.Amount.String() != total {
		s.T.Errorf("got a total of %s, want %s; groups (-want +got):\n%s", a.Amount, total, diff)
	}
	return a
}

func TestReadersCountModelCalls(t *testing.T) {
	s := newShop(t, level.Inference)
	s.publish("list", "USD", testCharges)
	s.admin(kind.MeterDefine, kind.MeterBody{Name: "reports", Version: 1, Unit: "event", Aggregation: kind.Count})
	call := func(n uint64, model string, money uint64) kind.CallSettleBody {
		return kind.CallSettleBody{Call: 1, Quantities: map[string]uint64{"tok": n}, Dims: map[string]string{"model": model}, Cost: money}
	}
	settled := s.Accepted(s.do(kind.CallSettle, call(880, "s", 132_000)))
	s.Accepted(s.do(kind.CallSettle, kind.CallSettleBody{Call: 2, Unresolved: true}))
	s.Accepted(s.do(kind.CallResolve, call(1000, "l", 2_000_000)))
	s.wantGroups(cost.Question{Agent: s.bot.ID, GroupBy: []string{"model"}}, "0.002132", "l=0.002", "s=0.000132")

	for meter, want := range map[string]string{"tok": "[l]1000 [s]880 ", usd: "[l]2000000 [s]132000 ", "reports": "[l]1 [s]1 "} {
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

	why, err := kind.DecodeRefusal(s.Want(verify.OutcomeInvalid, s.reverse(settled.Index, s.team)).Detail)
	if err != nil || !strings.Contains(why.Hint, "model call cannot be reversed") {
		t.Errorf("got %+v, %v, want a refusal that names model calls", why, err)
	}

	// A price for a meter of the same name applies to what the tenant reports, not to calls.
	s.publish("own", "USD", `{"id":"own","meter":"cost_usd","tiers":[{"price":"0.01"}]}`)
	from := s.Now
	s.Accepted(s.do(kind.CallSettle, call(880, "s", 132_000)))
	s.Accepted(s.do(kind.Usage, usage(usd, 7, "")))
	s.wantGroups(cost.Question{BookID: "own", From: from}, "0.07")
}

func TestCostUsesTheBookInForce(t *testing.T) {
	s := newShop(t, level.Inference)
	refused := func(q cost.Question, want string) {
		t.Helper()
		_, err := s.cost(q)
		if _, ok := errors.AsType[*cost.NoBookError](err); !ok || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	s.Accepted(s.do(kind.Usage, usage("calls", 100, "early")))
	refused(cost.Question{}, "no approved price book")

	s.Advance(time.Minute)
	s.publish("list", "USD", testCharges)
	s.Accepted(s.do(kind.Usage, usage("calls", 2, "a")))
	wrong := s.Accepted(s.do(kind.Usage, usage("calls", 50, "a")))
	s.Advance(time.Minute)
	change := s.publish("list", "USD", `{"id":"calls","meter":"calls","tiers":[{"price":"1"}]}`)
	s.Accepted(s.reverse(wrong.Index, s.team))
	s.Accepted(s.do(kind.Usage, usage("calls", 3, "a")))
	direct := s.Event(s.ada, kind.Usage, usage("calls", 4, ""))
	direct.Event.Account = s.org
	s.Accepted(s.submit(direct))

	by := []string{"model", "region"}
	a := s.wantGroups(cost.Question{GroupBy: by}, "7.02", ",=4", "a,=3.02", "early,=0!")
	if len(a.Books) != 2 || a.Books[0].To != change || a.Books[1].From != change || a.ReversedLater != 0 {
		t.Errorf("got books %+v and %d later reversals, want a change at %d and none", a.Books, a.ReversedLater, change)
	}
	if l := a.Links[1]; l.Subject != s.bot.ID || l.Total.String() != "3.02" {
		t.Errorf("got link %+v, want 3.02 for the agent", l)
	}
	s.wantGroups(cost.Question{Agent: s.ada.ID}, "4")
	s.wantGroups(cost.Question{To: change}, "0.02")

	s.publish("euro", "EUR", testCharges)
	refused(cost.Question{}, `several price books are in force ("euro" in EUR, "list" in USD)`)
	s.wantGroups(cost.Question{Currency: "USD"}, "7.02")
	s.publish("list", "GBP", testCharges)
	refused(cost.Question{BookID: "list"}, "changes its currency")
}
