package domains

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/billing/cost"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/sandbox"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
)

const (
	usd  = "cost_usd"
	cent = uint64(10_000_000)
)

const testCharges = `
	{"id":"small","meter":"tok","where":{"model":["s"]},"tiers":[{"price":"0.15","per":"1000000"}]},
	{"id":"large","meter":"tok","where":{"model":["l"]},"tiers":[{"price":"2","per":"1000000"}]},
	{"id":"calls","meter":"calls","tiers":[{"price":"0.01"}]},
	{"id":"bytes","meter":"bytes","tiers":[{"price":"0.09","per":"1000000000"}]},
	{"id":"free","meter":"free","tiers":[{"price":"0"}]},
	{"id":"cpu","meter":"sandbox_cpu_ns","unit":"s","tiers":[{"price":"0.01"}]}`

// shop is a tenant with a team below an organization and an agent that a person delegates to. It
// prices events as the leader does.
type shop struct {
	*ledgertest.Fixture
	d         *Domains
	org, team nhi.ID
	ada, bot  *ledgertest.Identity
	link      *ledgertest.Link
	chain     *registry.Chain
}

func newShop(t testing.TB, active uint32, budgets ...registry.Budget) *shop {
	t.Helper()
	s := &shop{d: New(), org: ledgertest.ID("org"), team: ledgertest.ID("team")}
	s.Fixture = ledgertest.NewWith(t, ledgertest.Options{Level: active, Kinds: withStubCalls(s.d.Kinds()), Config: func(c *ledger.Config) { c.Tree = Tree }})
	s.admin(kind.Account, kind.AccountBody{ID: s.org, Type: "org"})
	s.admin(kind.Account, kind.AccountBody{ID: s.team, Parent: s.org, Type: "team"})
	s.ada, s.bot = s.Register("ada", registry.Human), s.Register("bot", registry.Agent)
	s.admin(ledger.KindRoleSet, ledger.RoleSetBody{ID: s.ada.ID, Roles: []roles.Role{roles.Billing}})
	s.link = s.Delegate(nil, s.ada, s.bot, func(l *registry.Link) { l.Budgets = budgets })
	s.WithView(s.Tenant, func(v ledger.View) {
		var err error
		if s.chain, err = registry.ResolveChain(ledger.RegistryView(v), s.link.ID, v.NextIndex()); err != nil {
			t.Fatal(err)
		}
	})
	return s
}

func (s *shop) admin(name string, body any) ledger.EventResult {
	s.T.Helper()
	return s.Accepted(s.Submit(s.Event(s.Authority, name, body))...)
}

// publish stores a book that is in force from the next whole second on, which it returns.
func (s *shop) publish(id, currency, charges string) int64 {
	s.T.Helper()
	s.Advance(2*time.Second - time.Duration(s.Now)%time.Second)
	book, err := price.ParseBook(fmt.Appendf(nil, `{"id":%q,"currency":%q,"effective":%q,"charges":[%s]}`,
		id, currency, time.Unix(0, s.Now).UTC().Format(time.RFC3339Nano), charges))
	if err != nil {
		s.T.Fatal(err)
	}
	body := kind.BookBody{SHA256: book.Hash(), ID: id, Currency: currency, Effective: book.Effective.UnixNano()}
	s.admin(kind.BookPropose, body)
	s.admin(kind.BookStore, kind.BookTextBody{SHA256: body.SHA256, Parts: 1, Text: book.Canonical()})
	if r := s.Submit(s.Event(s.ada, kind.BookActivate, body))[0]; !r.Outcome.Accepted() { // a second book needs its kind
		s.admin(kind.BookMark, kind.MarkBody{SHA256: body.SHA256, ID: id})
		s.Accepted(s.Submit(s.Event(s.ada, kind.BookActivate, body))...)
	}
	return body.Effective
}

func (s *shop) budget(account nhi.ID, meter string, limit uint64) {
	s.T.Helper()
	s.admin(kind.Set, kind.QuotaBody{Account: account, Meter: meter, Period: kind.Total, Limit: limit, Mode: kind.Block})
}

func (s *shop) quotes(e ledgertest.Signed) (quotes string) {
	s.T.Helper()
	ev, err := nhi.DecodeEvent(s.Payload(e))
	if err != nil {
		s.T.Fatal(err)
	}
	s.WithView(s.Tenant, func(v ledger.View) {
		var chain *registry.Chain
		if !ev.Link.IsZero() {
			chain = s.chain
		}
		quotes, err = s.d.Pricer(func(name string) bool { _, ok := s.Log.Kind(name); return ok })(v, s.Now)(ev, chain)
	})
	if err != nil {
		s.T.Fatal(err)
	}
	return quotes
}

func (s *shop) submit(e ledgertest.Signed) ledger.EventResult {
	s.T.Helper()
	s.Verdict.Quotes = s.quotes(e)
	defer func() { s.Verdict.Quotes = "" }()
	return s.Submit(e)[0]
}

func (s *shop) do(name string, body any) ledger.EventResult {
	s.T.Helper()
	return s.submit(s.Under(s.link, s.bot, name, s.team, body))
}

func usage(meter string, n uint64, model string) kind.UsageBody {
	b := kind.UsageBody{Quantities: []verify.Quantity{{Meter: meter, N: n}}}
	if model != "" {
		b.Dims = []kind.Dim{{Name: "model", Value: model}}
	}
	return b
}

func (s *shop) reserve(b kind.ReserveBody) *kind.Grant {
	s.T.Helper()
	g, err := kind.DecodeGrant(s.Accepted(s.do(kind.Reserve, b)).Detail)
	if err != nil {
		s.T.Fatal(err)
	}
	return g
}

func (s *shop) reverse(index uint64, account nhi.ID) ledger.EventResult {
	e := s.Event(s.Authority, kind.Reverse, kind.ReverseBody{Index: index, Reason: "wrong"})
	e.Event.Account = account
	return s.Submit(e)[0]
}

func (s *shop) counters(name string) (cs []meter.Counter) {
	s.T.Helper()
	s.WithView(s.Tenant, func(v ledger.View) {
		var err error
		if cs, err = s.d.Meter.QueryQuota(v, s.team, name, s.link.ID, s.Now); err != nil || len(cs) == 0 {
			s.T.Fatalf("got counters %+v, %v, want some", cs, err)
		}
	})
	return cs
}

// wantMoney checks every counter of a money meter above the team.
func (s *shop) wantMoney(name string, spent, held uint64) {
	s.T.Helper()
	for _, c := range s.counters(name) {
		if c.Charged+c.Excess+c.Over != spent || c.Open != held || c.Charged+c.Open > c.Limit {
			s.T.Fatalf("got %+v, want %d spent and %d held within the limit", c, spent, held)
		}
	}
}

// Asks never exceed any level, and every level has spent what the test computes from the prices.
func TestMoneyBudgetsMatchPrices(t *testing.T) {
	const limit = 150 * cent
	// Billionths of a dollar for 100 units. A lease has the meter's highest price.
	prices := map[[2]string]uint64{{"tok", "s"}: 15_000, {"tok", "l"}: 200_000, {"calls", ""}: 100 * cent, {"bytes", ""}: 9, {"free", ""}: 0}
	leasePrices := map[string]uint64{"tok": 200_000, "calls": 100 * cent, "bytes": 9}
	kinds := []struct {
		meter, model string
		most         uint64
	}{{"tok", "s", 400_000}, {"tok", "l", 40_000}, {"calls", "", 8}, {"bytes", "", 900_000_000}, {"free", "", 100}}
	up := func(n, per100 uint64) uint64 { return (n*per100 + 99) / 100 }
	type lease struct{ id, price, granted, settled, next uint64 }
	for seed := range uint64(3) {
		limits := []uint64{2 * limit, 2 * limit, 2 * limit}
		limits[seed] = limit
		s := newShop(t, level.PricedUsage, registry.Budget{Meter: usd, Unit: "USD", Limit: limits[0], Window: registry.Total})
		s.publish("list", "USD", testCharges)
		s.budget(s.org, usd, limits[1])
		s.budget(s.team, usd, limits[2])
		r := rand.New(rand.NewPCG(seed, 1))
		var spent, held, refusals uint64
		var leases []*lease
		var reports [][2]uint64 // leaf and price
		for range 200 {
			k := kinds[r.IntN(len(kinds))]
			n, room := 1+r.Uint64N(k.most), limit-spent-held
			switch op := r.IntN(10); {
			case op < 4:
				amount := up(n, prices[[2]string{k.meter, k.model}])
				got := s.do(kind.Usage, usage(k.meter, n, k.model))
				if amount > room {
					s.Want(verify.OutcomeQuotaExhausted, got)
					refusals++
					break
				}
				spent, reports = spent+amount, append(reports, [2]uint64{s.Accepted(got).Index, amount})
			case op < 6 && k.meter != "free":
				l := &lease{price: leasePrices[k.meter]}
				if l.granted = min(n, room*100/l.price); l.granted == 0 {
					s.Want(verify.OutcomeQuotaExhausted, s.do(kind.Reserve, kind.ReserveBody{Meter: k.meter, Want: n}))
					break
				}
				g := s.reserve(kind.ReserveBody{Meter: k.meter, Want: n})
				if g.Granted != l.granted {
					t.Fatalf("seed %d: got a grant of %d %s, want %d", seed, g.Granted, k.meter, l.granted)
				}
				l.id, held, leases = g.Lease, held+up(l.granted, l.price), append(leases, l)
			case op < 9 && len(leases) > 0:
				i := r.IntN(len(leases))
				l := leases[i]
				n = r.Uint64N(l.granted - l.settled + 1)
				amount := up(l.settled+n, l.price) - up(l.settled, l.price)
				spent, held, l.settled = spent+amount, held-amount, l.settled+n
				if op == 8 || n == 0 {
					s.Accepted(s.do(kind.Close, kind.CloseBody{Lease: l.id, Spent: l.settled}))
					held, leases = held-(up(l.granted, l.price)-up(l.settled, l.price)), slices.Delete(leases, i, i+1)
					break
				}
				s.Accepted(s.do(kind.Settle, kind.SettleBody{Lease: l.id, Amount: n, From: l.next, To: l.next + 1}))
				l.next++
			case op == 9 && len(reports) > 0:
				s.Accepted(s.reverse(reports[0][0], s.team))
				spent, reports = spent-reports[0][1], reports[1:]
			}
			s.wantMoney(usd, spent, held)
		}
		if refusals == 0 {
			t.Errorf("seed %d: the budget never refused", seed)
		}
	}
}

func TestReportedUsageDrawsOnBudgets(t *testing.T) {
	s := newShop(t, level.PricedUsage)
	s.publish("list", "USD", testCharges)
	if q := s.quotes(s.Under(s.link, s.bot, kind.Usage, s.team, usage("calls", 1, ""))); q != "" {
		t.Errorf("got quotes %x without a budget, want none", q)
	}
	s.budget(s.team, usd, 10*cent)

	r := s.Accepted(s.do(kind.Usage, kind.UsageBody{Quantities: []verify.Quantity{{Meter: "calls", N: 1}, {Meter: "tok", N: 5}}}))
	want := kind.UsageDetail{Draws: []kind.Draw{{Meter: usd, Amount: cent}}, Unpriced: []string{"tok"}}
	if diff := cmp.Diff(want, kind.ReadUsageDetail(r.Kind, r.Detail)); diff != "" {
		t.Errorf("detail (-want +got):\n%s", diff)
	}
	if got := s.Stored(r.Index).Leaf.Quantities; len(got) != 2 {
		t.Errorf("got quantities %v, want only the reported ones", got)
	}

	// Money that the client reports counts toward the price.
	withMoney := func(calls, money uint64) kind.UsageBody {
		return kind.UsageBody{Quantities: []verify.Quantity{{Meter: "calls", N: calls}, {Meter: usd, N: money}}}
	}
	low := s.Accepted(s.do(kind.Usage, withMoney(2, 1)))
	s.wantMoney(usd, 3*cent, 0)
	s.Accepted(s.do(kind.Usage, withMoney(1, 2*cent)))
	s.wantMoney(usd, 5*cent, 0)
	s.Accepted(s.reverse(low.Index, s.team))
	s.wantMoney(usd, 3*cent, 0)

	// An external ID is charged at its customer's account, and completed usage is never refused.
	external := kind.External(s.Tenant, kind.ExternalCustomer, "acme")
	s.admin(kind.CustomerSet, kind.CustomerBody{ID: s.team, Account: s.team, Currency: "USD", Externals: []nhi.Digest{external}})
	report := func(happened bool) ledger.EventResult {
		e := s.Event(s.Authority, kind.ExternalUsage, kind.ExternalUsageBody{External: external, Quantities: map[string]uint64{"calls": 9}, Happened: happened})
		e.Event.Account = s.Tenant
		s.Verdict.Outcome = ledger.VerdictNone // the authority needs no verdict
		defer func() { s.Verdict.Outcome = ledger.VerdictAllow }()
		return s.submit(e)
	}
	s.Want(verify.OutcomeQuotaExhausted, report(false))
	late := s.Accepted(report(true))
	s.wantMoney(usd, 12*cent, 0)
	s.Accepted(s.do(kind.Usage, usage("free", 1, "")))
	s.Accepted(s.reverse(late.Index, s.team))
	s.wantMoney(usd, 3*cent, 0)
}

func TestBudgetsFollowBooksAndDefinitions(t *testing.T) {
	s := newShop(t, level.PricedUsage)
	s.publish("list", "USD", testCharges)
	s.publish("dear", "USD", `{"id":"calls","meter":"calls","tiers":[{"price":"0.02"}]},{"id":"jobs","meter":"jobs","tiers":[{"price":"0.05"}]}`)
	s.publish("euro", "EUR", `{"id":"calls","meter":"calls","tiers":[{"price":"0.03"}]}`)
	s.budget(s.team, usd, 100*cent)
	s.budget(s.org, "cost_eur", 100*cent)
	s.Accepted(s.do(kind.Usage, usage("calls", 1, "")))
	s.wantMoney(usd, 2*cent, 0)
	s.wantMoney("cost_eur", 3*cent, 0)

	s.admin(kind.MeterDefine, kind.MeterBody{Name: "jobs", Version: 1, Unit: "job", Aggregation: kind.Count, Property: "calls"})
	s.Accepted(s.do(kind.Usage, usage("calls", 3, "")))
	s.wantMoney(usd, (2+6+5)*cent, 0)

	s.publish("dear", "USD", `{"id":"calls","meter":"calls","tiers":[{"price":"0"}]}`)
	s.Accepted(s.do(kind.Usage, usage("calls", 1, "")))
	s.wantMoney(usd, 14*cent, 0)
}

// A tenant that counts cents under the money meter's name keeps its quota for that.
func TestOwnMeterIsNoMoneyBudget(t *testing.T) {
	for name, set := range map[string]func(*shop){
		"priced": func(s *shop) {
			s.publish("list", "USD", testCharges+`,{"id":"own","meter":"cost_usd","tiers":[{"price":"0.01"}]}`)
		},
		"defined": func(s *shop) {
			s.publish("list", "USD", testCharges)
			s.admin(kind.MeterDefine, kind.MeterBody{Name: usd, Version: 1, Unit: "USD", Scale: 2, Aggregation: kind.Sum})
		},
	} {
		s := newShop(t, level.PricedUsage)
		set(s)
		s.budget(s.team, usd, 500)
		if r := s.Accepted(s.do(kind.Usage, usage("calls", 1, ""))); len(r.Detail) > 0 {
			t.Errorf("%s: got detail %x, want none", name, r.Detail)
		}
		s.wantMoney(usd, 0, 0)
	}
}

func TestQuotesAreIgnoredBelowTheirLevel(t *testing.T) {
	s := newShop(t, level.PricedUsage-1)
	s.budget(s.team, usd, cent)
	s.Verdict.Quotes = kind.EncodeQuotes([]kind.Quote{{Meter: usd, Cost: 2 * cent}})
	s.Accepted(s.Submit(s.Under(s.link, s.bot, kind.Usage, s.team, usage("calls", 2, "")))...)
	s.wantMoney(usd, 0, 0)
}

func TestLeasesHoldMoney(t *testing.T) {
	s := newShop(t, level.PricedUsage)
	s.publish("list", "USD", testCharges)
	s.budget(s.team, usd, 10*cent)
	g := s.reserve(kind.ReserveBody{Meter: "calls", Want: 8})
	s.wantMoney(usd, 0, 8*cent)

	// The refusal is in calls, and recalls the lease.
	r := s.Want(verify.OutcomeQuotaExhausted, s.do(kind.Reserve, kind.ReserveBody{Meter: "calls", Want: 3, Min: 3}))
	why, err := kind.DecodeRefusal(r.Detail)
	if err != nil || why.Meter != "calls" || why.Remaining != 2 || why.Open != 8 || !strings.Contains(why.Hint, usd) {
		t.Fatalf("got %+v, %v, want 2 calls left in the money budget", why, err)
	}
	s.WithView(s.Tenant, func(v ledger.View) {
		l, _ := meter.LookupLease(v, g.Lease)
		shortages := map[meter.Shortage]uint64{s.d.Meter.Shortages(v, s.team, why)[0]: r.Index}
		if got := s.d.Meter.Recall(v, l, s.Now, shortages); got != kind.RecallShortage {
			t.Errorf("got recall %q, want a shortage", got)
		}
	})

	// A new price does not change the lease, and an overrun is recorded.
	s.publish("list", "USD", `{"id":"calls","meter":"calls","tiers":[{"price":"5"}]}`)
	b := usage("calls", 12, "")
	b.Lease, b.To = g.Lease, 1
	over := s.Accepted(s.do(kind.Usage, b))
	s.wantMoney(usd, 12*cent, 0)
	s.Accepted(s.reverse(over.Index, s.team))
	s.wantMoney(usd, 0, 0)
}

func TestApprovedReservationHoldsMoney(t *testing.T) {
	s := newShop(t, level.PricedUsage)
	s.publish("list", "USD", testCharges)
	s.budget(s.team, usd, 10*cent)
	boss := s.Register("boss", registry.Human)
	chains, err := oversightkind.EncodeChains([]oversightkind.Chain{{
		Name: "ops", Steps: []oversightkind.Step{{Eligible: []nhi.ID{boss.ID}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	s.admin(oversightkind.Publish, oversightkind.PublishBody{Hard: `@id("all") permit (principal, action, resource);`, Chains: chains})
	claim := func() ledger.EventResult {
		s.Verdict = ledger.Verdict{Outcome: ledger.VerdictNeedsOversight, Chains: []string{"ops"}, Policies: []string{"deploys"}}
		a, err := oversightkind.NewAction(s.bot.ID, "deploy", "account:"+s.team.String(), "", nil)
		if err != nil {
			t.Fatal(err)
		}
		id := s.Accepted(s.do(oversightkind.Request, &oversightkind.RequestBody{
			Action: *a, Rendered: a.Digest(), Reserve: []oversightkind.Reservation{{Account: s.team, Meter: "calls", Amount: 6}},
		})).Index
		var approval *oversight.Approval
		s.WithView(s.Tenant, func(v ledger.View) { approval, _ = oversight.GetApproval(v, id) })
		s.Verdict = ledger.Verdict{Outcome: ledger.VerdictAllow}
		s.Accepted(s.Submit(s.Event(boss, oversightkind.Vote, &oversightkind.VoteBody{
			Request: id, Choice: oversightkind.Approve, ActionDigest: approval.ActionDigest, RequestDigest: approval.RequestDigest,
		}))...)
		return s.do(oversightkind.Claim, &oversightkind.ClaimBody{Request: id, ActionDigest: approval.ActionDigest})
	}
	s.Accepted(claim())
	s.Want(verify.OutcomeQuotaExhausted, claim())
	s.wantMoney(usd, 0, 6*cent)
}

func TestSandboxesHoldAndChargeMoney(t *testing.T) {
	s := newShop(t, level.PricedUsage, registry.Budget{Meter: usd, Unit: "USD", Limit: 100 * cent, Window: registry.Total})
	s.publish("list", "USD", testCharges)
	s.budget(s.org, usd, 200*cent)
	n, rootfs := s.AddSandboxNode("sandbox node"), nhi.Digest{1}
	s.Accepted(s.Submit(s.Event(n, sandboxkind.Node, &sandboxkind.NodeBody{
		Node: n.ID, Classes: []sandboxkind.Class{sandboxkind.Process}, Templates: []sandboxkind.Template{{Name: "hello", Rootfs: rootfs}}, Capacity: 8, TTL: int64(time.Hour),
	}))...)
	body := &sandboxkind.ClaimBody{
		Template: "hello", Command: []string{"/hello"}, Class: sandboxkind.Process, Limits: sandboxkind.Limits{Wall: int64(time.Minute), Memory: 64 << 20}, TTL: int64(time.Hour),
	}
	claim := s.Accepted(s.do(sandboxkind.Claim, body)).Index
	s.Want(verify.OutcomeQuotaExhausted, s.do(sandboxkind.Claim, body))
	s.wantMoney(usd, 0, 60*cent)

	var run *sandbox.Info
	s.WithView(s.Tenant, func(v ledger.View) { run, _ = sandbox.Get(v, claim) })
	statement, err := sandboxkind.SignStatement(t.Context(), n.Key, &sandboxkind.Run{
		Ledger: s.LedgerID, Tenant: s.Tenant, Claim: claim, Agent: s.bot.ID, Link: s.link.ID, Account: s.team, PolicyEpoch: run.PolicyEpoch,
		Node: n.ID, Sequence: 1, Template: "hello", Rootfs: rootfs, Command: body.Command, Isolation: sandboxkind.Process,
		Backend: "test", BackendVersion: "1", Status: sandboxkind.Finished, WallLimit: run.Wall, MemoryLimit: run.Memory,
	})
	if err != nil {
		t.Fatal(err)
	}
	report := s.Event(n, sandboxkind.Report, &sandboxkind.ReportBody{
		Claim: claim, Statement: statement, StatementDigest: sha256.Sum256(statement), Rootfs: rootfs, PolicyEpoch: run.PolicyEpoch, Sequence: 1, Status: sandboxkind.Finished,
	})
	used := s.Event(n, sandboxkind.Usage, &sandboxkind.UsageBody{
		Claim: claim, From: sandboxkind.FromWait4, Sequence: 1,
		Quantities: map[string]uint64{sandboxkind.MeterCPU: uint64(7 * time.Second), sandboxkind.MeterWall: uint64(9 * time.Second)},
	})
	report.Event.Account, used.Event.Account = s.team, s.team
	s.Accepted(s.submit(report))
	s.Accepted(s.submit(used))
	s.wantMoney(usd, 7*cent, 0)

	// The node signs the usage, but the cost is the agent's.
	for _, q := range []cost.Question{{Agent: s.bot.ID}, {Link: s.link.ID}} {
		if a, err := s.cost(q); err != nil || a.Amount.String() != "0.07" {
			t.Errorf("%+v: got %+v, %v, want 0.07", q, a, err)
		}
	}
}

// BenchmarkPricer measures one envelope with one event. A batch pays the lookup of the books once.
func BenchmarkPricer(b *testing.B) {
	s := newShop(b, level.PricedUsage)
	ev, err := nhi.DecodeEvent(s.Payload(s.Under(s.link, s.bot, kind.Usage, s.team, usage("tok", 1000, "s"))))
	if err != nil {
		b.Fatal(err)
	}
	pricer := s.d.Pricer(func(string) bool { return true })
	run := func(b *testing.B) {
		s.WithView(s.Tenant, func(v ledger.View) {
			for b.Loop() {
				if _, err := pricer(v, s.Now)(ev, s.chain); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
	b.Run("no book", run)
	s.publish("list", "USD", testCharges)
	b.Run("no budget", run)
	s.budget(s.team, usd, cent)
	b.Run("budget", run)
}

// A version takes effect when its time comes, although the log has not changed.
func TestQuotesFollowTheClock(t *testing.T) {
	s := newShop(t, level.PricedUsage)
	s.budget(s.team, usd, 100*cent)
	first := s.publish("list", "USD", `{"id":"calls","meter":"calls","tiers":[{"price":"0.01"}]}`)
	second := s.publish("list", "USD", `{"id":"calls","meter":"calls","tiers":[{"price":"0.02"}]}`)
	e := s.Under(s.link, s.bot, kind.Usage, s.team, usage("calls", 1, ""))
	for _, c := range []struct {
		now  int64
		want uint64
	}{{second, 2 * cent}, {first - 1, 0}, {first, cent}, {second - 1, cent}, {second, 2 * cent}} {
		s.Now = c.now
		var got uint64
		quotes, err := kind.DecodeQuotes(s.quotes(e))
		for _, q := range quotes {
			got += q.Cost
		}
		if err != nil || got != c.want {
			t.Errorf("at %d: got %d, %v, want %d", c.now, got, err, c.want)
		}
	}
}
