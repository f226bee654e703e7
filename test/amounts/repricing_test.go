package amounts

import (
	"fmt"
	"testing"
	"time"

	"github.com/creto-systems/creto/gateway/repricing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

func (p *product) priceToken(cents int) *price.Book {
	return p.approve(fmt.Sprintf(`{"id":"models","currency":"USD","effective":%q,"charges":[],
		"model_table":{"models":[{"names":["large"],"rates":[{"prices":{"llm_tokens_input":"0.%02d"}}]}]}}`, ledgertest.Start.Format(time.RFC3339), cents))
}

// overchargedTeam has members with default budgets, whose calls cost 5 cents each and are then corrected to 2.
func overchargedTeam(t testing.TB, members, calls int) (p *product, accounts []nhi.ID) {
	p, stop := newProduct(t, level.Repricing)
	t.Cleanup(stop)
	p.do(kind.Set, kind.QuotaBody{Account: p.team, Meter: usd, Period: kind.Month, Mode: kind.Block, Limit: 1e8 * cent, Each: new(uint64(1e6 * cent))})
	book := p.priceToken(5)
	for i := range members {
		p.own, p.tokenDay = ledgertest.ID(fmt.Sprint("member", i)), 0
		accounts = append(accounts, p.own)
		p.do(kind.Account, kind.AccountBody{ID: p.own, Parent: p.team, Type: "agent"})
		for range calls {
			call := p.relay(kind.CallReserve, kind.CallReserveBody{
				Deployment: "main", Model: "large", DataClass: kind.DataInternal, Book: book.Hash(), Currency: "USD", MaxCost: 5 * cent, Timeout: int64(time.Hour),
			})
			p.relay(kind.CallSettle, kind.CallSettleBody{
				Call: call, Quantities: map[string]uint64{kind.TokensInput: 1}, Dims: map[string]string{kind.DimModel: "large"}, Cost: 5 * cent,
			})
		}
	}
	p.priceToken(2)
	return p, accounts
}

// planAsNewLeader plans without what an earlier leader remembered.
func (p *product) planAsNewLeader() (events []kind.RepriceBody) {
	p.budgets = repricing.Budgets{Meter: p.domains.Meter}
	p.read(func(s *ledger.Snapshot) { events = must(p.budgets.Plan(p.T.Context(), s, p.tenant)) })
	return events
}

func TestNewLeadersFinishALargeCorrection(t *testing.T) {
	const members = 2*kind.MaxAdjustments + 10
	p, accounts := overchargedTeam(t, members, 1)
	for want := 3; want > 0; want-- {
		events := p.planAsNewLeader()
		if len(events) != want {
			t.Fatalf("got %d events left, want %d", len(events), want)
		}
		p.accepted(p.Submit(p.Event(p.Node, kind.CallReprice, events[0]))[0])
	}
	if events := p.planAsNewLeader(); len(events) > 0 {
		t.Errorf("got %d more events, want none", len(events))
	}
	if got := p.spent(); got != 2*members {
		t.Errorf("the team has spent %d cents, want %d", got, 2*members)
	}
	p.WithView(p.Tenant, func(v ledger.View) {
		for i, account := range accounts {
			if got := must(p.domains.Meter.QueryQuota(v, account, usd, nhi.LinkID{}, p.Now))[0].Spent(); got != 2*cent {
				t.Errorf("member %d has spent %d, want 2 cents", i, got)
			}
		}
	})
}

func BenchmarkCorrection(b *testing.B) {
	const members, calls = 100, 200
	p, _ := overchargedTeam(b, members, calls)
	for b.Loop() {
		p.planAsNewLeader()
	}
	b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N*members*calls), "µs/call")
}
