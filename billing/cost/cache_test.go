package cost

import (
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/test/lane"
)

// company has teams of five people. Each person has an account, an agent and a session.
type company struct {
	*house
	people, agents  []*ledgertest.Identity
	links           []*ledgertest.Link
	teams, accounts []nhi.ID
	options         Options
}

func newCompany(t testing.TB, people int) *company {
	c := &company{house: newHouse(t), options: Options{Cache: new(Cache), Rollups: NewRollups(t.TempDir(), slog.New(slog.DiscardHandler))}}
	c.priceBy(`{"id":"in","meter":"llm_tokens_input","tiers":[{"price":"3","per":"1000000"}]}`,
		`{"id":"out","meter":"llm_tokens_output","tiers":[{"price":"0.000015"}]}`)
	c.begin = 0
	for i := range people {
		if i%5 == 0 {
			c.teams = append(c.teams, ledgertest.ID(fmt.Sprint("team", i)))
			c.ok(kind.AccountBody{ID: c.teams[i/5], Type: "team"}, kind.Account)
		}
		c.accounts = append(c.accounts, ledgertest.ID(fmt.Sprint("account", i)))
		c.ok(kind.AccountBody{ID: c.accounts[i], Parent: c.teams[i/5], Type: "user"}, kind.Account)
		c.people = append(c.people, c.Register(fmt.Sprint("person", i), registry.Human))
		c.agents = append(c.agents, c.Register(fmt.Sprint("agent", i), registry.Agent))
		c.links = append(c.links, c.Delegate(nil, c.people[i], c.agents[i], nil))
		c.call(i)
	}
	return c
}

// call costs more for later people.
func (c *company) call(i int) {
	c.Accepted(c.Submit(c.Under(c.links[i], c.agents[i], kind.Usage, c.accounts[i], kind.UsageBody{
		Quantities: []verify.Quantity{{Meter: kind.TokensInput, N: uint64(100 + i)}, {Meter: kind.TokensOutput, N: 7}},
		Dims:       []kind.Dim{{Name: kind.DimModel, Value: "s"}, {Name: kind.DimSession, Value: fmt.Sprint(i)}},
	}))...)
}

func (c *company) reports() map[string]Question {
	model, session := []string{kind.DimModel}, []string{kind.DimSession}
	return map[string]Question{
		"all":      {Options: c.options, GroupBy: model, topAccounts: new(uint32(5)), topLinks: new(uint32(5))},
		"person":   {Options: c.options, GroupBy: model, Owner: c.people[0].ID},
		"team":     {Options: c.options, GroupBy: model, Account: c.teams[0]},
		"models":   {Options: c.options, GroupBy: model, topAccounts: new(uint32), topLinks: new(uint32)},
		"sessions": {Options: c.options, GroupBy: session, Agent: c.agents[0].ID},
	}
}

// Reading or pricing a row allocates, so allocations measure a query's work without a clock.
func TestWorkDoesNotGrowWithTheCompany(t *testing.T) {
	work := make(map[string][]float64)
	for _, people := range []int{10, 100} {
		c := newCompany(t, people)
		for name, q := range c.reports() {
			c.ask(q)
			call := testing.AllocsPerRun(2, func() { c.call(0) })
			work[name] = append(work[name], testing.AllocsPerRun(2, func() { c.call(0); c.ask(q) })-call)
		}
	}
	for name, n := range work {
		if n[1] > 2*n[0] {
			t.Errorf("%s: got %v allocations at the two sizes, want at most twice as many", name, n)
		}
	}
}

func TestTopRows(t *testing.T) {
	c := newCompany(t, 15)
	// The first person is the most expensive only with all of their delegations together.
	for i := range 2 {
		c.agents[0] = c.Register(fmt.Sprint("another", i), registry.Agent)
		c.links[0] = c.Delegate(nil, c.people[0], c.agents[0], nil)
		c.call(0)
	}
	q := Question{GroupBy: []string{kind.DimSession}}
	all := c.ask(q)
	q.topAccounts, q.topLinks, q.topGroups = new(uint32(4)), new(uint32(1)), new(uint32(2))
	top := c.ask(q)
	var issuers, accounts []nhi.ID
	for _, l := range top.Links {
		issuers = append(issuers, l.Issuer)
	}
	for _, a := range top.Accounts {
		accounts = append(accounts, a.ID)
	}
	if first := c.people[0].ID; !slices.Equal(issuers, []nhi.ID{c.people[14].ID, first, first, first}) {
		t.Errorf("got links of %v, want that of the top agent and the three of the top person", issuers)
	}
	if want := []nhi.ID{c.Tenant, c.teams[0], c.teams[2], c.teams[1]}; !slices.Equal(accounts, want) {
		t.Errorf("got accounts %v, want %v", accounts, want)
	}
	if !top.Amount.Equal(all.Amount) || fmt.Sprint(top.Groups) != fmt.Sprint(all.Groups[:2]) {
		t.Errorf("got %v in %v, want the total and the first two of %v", top.Amount, top.Groups, all.Groups)
	}
}

var cacheSeeds = flag.Uint64("seeds", 2, "histories of TestCacheEqualsScan")

func TestCacheEqualsScan(t *testing.T) {
	lane.Volume(t)
	extended, changes := 0, make(map[string]int)
	for seed := range *cacheSeeds {
		r := rand.New(rand.NewPCG(seed, 69))
		h := &history{house: newHouseAt(t, ledger.SupportedLevel), rand: r, versions: make(map[string]uint32), changes: changes}
		for _, m := range rollupMeters {
			h.define(m)
		}
		books := []*price.Book{h.book, h.randomBook()}
		for i, rate := range []string{`"0.000003"`, pick(r, `"1","per":"7"`, `"0.0000000000015"`), `"1"`} {
			h.priceBy(`{"id":"in","meter":"llm_tokens_input","where":{"model":["s","l"]},"tiers":[{"price":`+rate+`}]}`,
				`{"id":"base","meter":"messages","tiers":[{"flat":"5","price":"1"}]}`,
				`{"id":"other","meter":"`+[]string{"some", "calls", pick(r, "peak", "users")}[i]+`","unit":"u","tiers":[{"price":"2"}]}`)
			books = append(books, h.book)
		}
		h.leases = int(seed%2) * 4 // without leases, a history has no external IDs
		cache, rollups := new(Cache), newTestRollups(t)
		var questions []Question
		for step := range 120 {
			h.step()
			if step%50 == 10 {
				h.forge()
			} else if step%50 == 30 && len(h.forged) > 0 {
				h.void()
			}
			if step%20 == 0 {
				questions = append(questions, h.randomQuestion(books[[]int{2, 2, 3, 4, 0, 1}[step/20]:][:1]))
			}
			for _, q := range questions {
				if r.IntN(3) == 0 {
					continue
				}
				q.Spenders, q.From = nil, q.From-q.From%int64(time.Hour)
				q.To, q.topLinks = pick(r, 0, 0, 0, q.To), pick(r, nil, new(uint32))
				switch r.IntN(3) {
				case 0:
					q.Account, q.Agent, q.Link = nhi.ID{}, nhi.ID{}, nhi.LinkID{}
				case 1:
					q.Account, q.Owner = pick(r, nhi.ID{}, h.org, h.red, h.blue), pick(r, nhi.ID{}, h.ada.ID)
					q.GroupValues = pick(r, nil, slices.Repeat([]string{"s"}, len(q.GroupBy)))
				}
				want, wantErr := h.query(q)
				q.Cache, q.Rollups = cache, rollups
				before := cache.ends()
				if got, err := h.query(q); got != want || fmt.Sprint(err) != fmt.Sprint(wantErr) {
					t.Fatalf("seed %d, %+v: got error %v, want %v; answer (-scan +cache):\n%s", seed, q, err, wantErr, cmp.Diff(want, got))
				}
				for p, end := range before {
					if p.end > end {
						extended++
					}
				}
			}
		}
	}
	t.Logf("%d incremental updates", extended)
	if extended < 100 || changes["move"] == 0 || changes["void"] == 0 {
		t.Errorf("got %d incremental updates and %v: the test covers too little", extended, changes)
	}
}

func (c *Cache) ends() map[*pricedRange]uint64 {
	ends := make(map[*pricedRange]uint64)
	for _, e := range c.entries {
		p := <-e.held
		e.held <- p
		if p != nil {
			ends[p] = p.end
		}
	}
	return ends
}

func TestCacheFollowsLateCallsAndNewPrices(t *testing.T) {
	f, cache, r := newFirm(t), new(Cache), rand.New(rand.NewPCG(1, 69))
	f.publish("0.01")
	f.goTo(time.January, 2)
	h, today, open := &house{Fixture: f.Fixture}, 2, f.reserve()
	for step := range 48 {
		switch step % 12 {
		case 3:
			today++
			f.goTo(time.January, today)
		case 5:
			f.do(kind.CallResolve, settlement(open, 9))
			open = f.reserve()
		case 7:
			f.move(f.own, []nhi.ID{f.eng, f.data}[step/12%2])
		case 9:
			f.publish(fmt.Sprint("0.0", step))
		default:
			f.call(1 + r.Uint64N(99))
		}
		for i := range 4 { // the range starts before the book, so it has two windows
			q := Question{GroupBy: []string{kind.DimModel}, Account: pick(r, nhi.ID{}, nhi.ID{}, f.eng)}
			q.To = []int64{0, dateOf(f.Now).start()}[i/2]
			want, wantErr := h.query(q)
			q.Cache = cache
			if got, err := h.query(q); got != want || err != nil || wantErr != nil {
				t.Fatalf("step %d, %+v: errors %v and %v; answer (-scan +cache):\n%s", step, q, wantErr, err, cmp.Diff(want, got))
			}
		}
	}
}
