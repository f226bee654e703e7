package customer

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// world is a ledger with an account, a customer and a plan.
type world struct {
	*ledgertest.Fixture
	m    *meter.Meter
	acme nhi.ID // customer and, by another name, account
	org  nhi.ID
}

func newWorld(t *testing.T) *world {
	t.Helper()
	m := meter.New()
	w := &world{m: m, acme: ledgertest.ID("acme"), org: ledgertest.ID("org")}
	w.Fixture = ledgertest.NewWith(t, ledgertest.Options{Level: level.Customers, Kinds: slices.Concat(m.Kinds(), New(m).Kinds()), Config: func(c *ledger.Config) {
		c.Tree = func(v ledger.View) registry.Tree { return meter.Tree{View: v} }
	}})
	w.ok(kind.Account, kind.AccountBody{ID: w.org, Type: "org"})
	w.ok(kind.CustomerSet, w.customer())
	w.ok(kind.PlanSet, kind.PlanBody{Name: "pro", Version: 1, Currency: "EUR", Months: 1, Fees: []kind.Fee{{Name: "base", Amount: 4900}}, Included: []kind.Included{{Meter: "images", Amount: 10}}})
	return w
}

func (w *world) customer(externals ...string) kind.CustomerBody {
	b := kind.CustomerBody{ID: w.acme, Account: w.org, Currency: "EUR"}
	for _, e := range externals {
		b.Externals = append(b.Externals, w.external(kind.ExternalCustomer, e))
	}
	slices.SortFunc(b.Externals, func(x, y nhi.Digest) int { return slices.Compare(x[:], y[:]) })
	return b
}

func (w *world) external(s kind.Sort, text string) nhi.Digest {
	return kind.External(w.Tenant, s, text)
}

func (w *world) do(name string, body any) ledger.EventResult {
	w.T.Helper()
	return w.Submit(w.Event(w.Authority, name, body))[0]
}

func (w *world) ok(name string, body any) ledger.EventResult {
	w.T.Helper()
	return w.Accepted(w.do(name, body))
}

func (w *world) refused(want verify.OutcomeCode, name string, body any) {
	w.T.Helper()
	w.Want(want, w.do(name, body))
}

func (w *world) subscribe(id, external string) kind.SubscriptionBody {
	b := kind.SubscriptionBody{ID: ledgertest.ID(id), Customer: w.acme, Plan: "pro", Change: kind.ChangeNow}
	if external != "" {
		b.External = w.external(kind.ExternalSubscription, external)
	}
	return b
}

// use reports usage of somebody whom another system names.
func (w *world) use(external nhi.Digest, n uint64) kind.Charged {
	w.T.Helper()
	s := w.Event(w.Authority, kind.ExternalUsage, kind.ExternalUsageBody{External: external, Quantities: map[string]uint64{"images": n}})
	s.Event.Account = w.Tenant
	r := w.Accepted(w.Submit(s)...)
	c, err := kind.DecodeCharged(r.Detail)
	if err != nil {
		w.T.Fatal(err)
	}
	return *c
}

// used is what usage says that an account and those below it have used.
func (w *world) used(account nhi.ID) (sum uint64) {
	w.T.Helper()
	w.WithView(w.Tenant, func(v ledger.View) {
		u, err := w.m.QueryUsage(v, meter.UsageQuery{Account: account, Meter: "images", From: ledgertest.Start.UnixNano(), To: w.Now + int64(time.Hour)}, w.Now)
		if err != nil {
			w.T.Fatal(err)
		}
		for _, r := range u.Rows {
			sum += r.Sum
		}
	})
	return sum
}

func (w *world) payer(account nhi.ID) (p Payer) {
	w.T.Helper()
	w.WithView(w.Tenant, func(v ledger.View) { p, _ = PayerOf(v, account, versions.Latest) })
	return p
}

// Usage under an id that nobody knows is counted, listed, and paid for by whoever it is assigned to.
func TestUnknownIDsAreNeitherLostNorFree(t *testing.T) {
	w := newWorld(t)
	sub := w.subscribe("sub", "")
	w.ok(kind.SubscriptionSet, sub)
	stranger, other := w.external(kind.ExternalSubscription, "sub_77"), w.external(kind.ExternalCustomer, "sub_77")
	first := w.use(stranger, 3)
	if first.Customer != (nhi.ID{}) || w.payer(first.Account) != (Payer{}) {
		t.Errorf("got %+v, paid for by %+v, want an account that nobody pays for", first, w.payer(first.Account))
	}
	if again := w.use(stranger, 4); again.Account != first.Account {
		t.Errorf("got account %s, want %s again", again.Account, first.Account)
	}
	if c := w.use(other, 5); c.Account == first.Account {
		t.Error("a customer's id and a subscription's share an account")
	}
	if got := w.used(first.Account); got != 7 {
		t.Errorf("got %d used under the id, want 7", got)
	}
	if got := w.used(w.Tenant); got != 12 {
		t.Errorf("got %d used by the tenant, want 12", got)
	}
	list := func() (out []nhi.Digest, n uint64) {
		w.WithView(w.Tenant, func(v ledger.View) {
			all, more := ListUnassigned(v, nil, 10)
			for _, u := range all {
				out = append(out, u.External)
			}
			if n = openIDs(v); more || int(n) != len(all) {
				t.Errorf("got %d rows, more %t, want %d", len(all), more, n)
			}
		})
		return out, n
	}
	if got, _ := list(); len(got) != 2 || !slices.Contains(got, stranger) || !slices.Contains(got, other) {
		t.Errorf("got %v unassigned, want both", got)
	}

	r := w.ok(kind.CustomerAssign, kind.AssignBody{External: stranger, Subscription: sub.ID})
	before, err := kind.DecodeAssigned(r.Detail)
	if err != nil || before.Account != first.Account || before.Events != 2 || before.Last <= before.First {
		t.Errorf("got %+v, %v, want two events of account %s", before, err, first.Account)
	}
	want := Payer{Customer: w.acme, Subscription: sub.ID, Account: w.org}
	if got := w.payer(first.Account); got != want {
		t.Errorf("what came before: got %+v, want %+v", got, want)
	}
	w.WithView(w.Tenant, func(v ledger.View) {
		if p, ok := PayerOf(v, first.Account, before.First); !ok || p != want {
			t.Errorf("as of its first event: got %+v, %t, want %+v", p, ok, want)
		}
		if held := ListHeld(v, w.acme); len(held) != 1 || held[0].Account != first.Account || held[0].External != stranger || held[0].Assigned != r.Index {
			t.Errorf("got %+v held, want the account of leaf %d", held, r.Index)
		}
	})
	// What comes next is charged where the subscription's usage is.
	if c := w.use(stranger, 1); c.Account != w.org || c.Subscription != sub.ID {
		t.Errorf("got %+v, want the subscription's account", c)
	}
	if got, _ := list(); len(got) != 1 {
		t.Errorf("got %v unassigned, want one", got)
	}
	w.refused(verify.OutcomeConflict, kind.CustomerAssign, kind.AssignBody{External: stranger, Subscription: sub.ID})
	w.refused(verify.OutcomeNotFound, kind.CustomerAssign, kind.AssignBody{External: other, Subscription: ledgertest.ID("none")})

	// To give a customer its id assigns as well; released and used again it is unknown again, in another account.
	before2 := w.use(other, 1)
	w.ok(kind.CustomerSet, w.customer("sub_77"))
	if c := w.use(other, 1); c.Account != w.org || w.payer(before2.Account).Customer != w.acme {
		t.Errorf("got %+v, paid for by %+v, want the customer's", c, w.payer(before2.Account))
	}
	w.ok(kind.CustomerSet, w.customer())
	if c := w.use(other, 1); c.Customer != (nhi.ID{}) || c.Account == before2.Account || w.payer(c.Account) != (Payer{}) {
		t.Errorf("got %+v, want a new account that nobody pays for", c)
	}
}

// An id that was assigned to the wrong customer is taken back in one act: whoever it belongs to pays for all it has ever used, nobody else for
// any of it.
func TestAssignInstead(t *testing.T) {
	w := newWorld(t)
	bolt, shop := ledgertest.ID("bolt"), ledgertest.ID("shop")
	w.ok(kind.Account, kind.AccountBody{ID: shop, Type: "org"})
	w.ok(kind.CustomerSet, kind.CustomerBody{ID: bolt, Account: shop, Currency: "EUR"})
	wrong, right := w.subscribe("wrong", ""), w.subscribe("right", "")
	right.Customer = bolt
	w.ok(kind.SubscriptionSet, wrong)
	w.ok(kind.SubscriptionSet, right)
	x, listed := w.external(kind.ExternalCustomer, "x"), w.external(kind.ExternalCustomer, "listed")
	before := w.use(x, 3)
	mistake := w.ok(kind.CustomerAssign, kind.AssignBody{External: x, Subscription: wrong.ID})
	if c := w.use(x, 4); c.Customer != w.acme {
		t.Fatalf("got %+v, want it charged to the wrong customer", c)
	}
	w.ok(kind.CustomerSet, w.customer("listed"))

	instead := func(external nhi.Digest, sub, from nhi.ID) kind.AssignBody {
		return kind.AssignBody{External: external, Subscription: sub, Instead: from}
	}
	w.refused(verify.OutcomeConflict, kind.CustomerAssign, instead(x, right.ID, bolt)) // somebody was quicker, or has mistyped
	w.refused(verify.OutcomeConflict, kind.CustomerAssign, instead(w.external(kind.ExternalCustomer, "new"), right.ID, w.acme))
	w.refused(verify.OutcomeConflict, kind.CustomerAssign, instead(listed, right.ID, w.acme))
	w.refused(verify.OutcomeExists, kind.CustomerAssign, instead(x, wrong.ID, w.acme))
	r := w.ok(kind.CustomerAssign, instead(x, right.ID, w.acme))
	w.refused(verify.OutcomeConflict, kind.CustomerAssign, instead(x, right.ID, w.acme)) // once is enough

	was, err := kind.DecodeAssigned(r.Detail)
	if err != nil || was.Since != mistake.Index || was.Account != before.Account || was.Events != 1 {
		t.Errorf("got %+v, %v, want what was used before leaf %d, and that it was wrong since", was, err, mistake.Index)
	}
	w.WithView(w.Tenant, func(v ledger.View) {
		for _, index := range []uint64{mistake.Index, mistake.Index + 1, r.Index, versions.Latest} {
			if p, ok := Resolve(v, x, index); !ok || p != (Payer{Customer: bolt, Subscription: right.ID, Account: shop}) {
				t.Errorf("as of leaf %d: got %+v, %t, want the right customer", index, p, ok)
			}
		}
		if a, b := ListHeld(v, w.acme), ListHeld(v, bolt); len(a) != 0 || len(b) != 1 || b[0].Account != before.Account {
			t.Errorf("got %+v held by the wrong customer and %+v by the right one, want none and one", a, b)
		}
	})
	if p := w.payer(before.Account); p.Customer != bolt {
		t.Errorf("what was used before is paid for by %+v, want the right customer", p)
	}
	if c := w.use(x, 5); c.Account != shop || c.Subscription != right.ID {
		t.Errorf("what comes next: got %+v, want the right customer's account", c)
	}
}

// Who reports for anybody needs authority over all, and the ids of others do not help around a chain's caps.
func TestExternalUsageNeedsTheRoot(t *testing.T) {
	w := newWorld(t)
	human, agent := w.Register("human", registry.Human), w.Register("agent", registry.Agent)
	body := kind.ExternalUsageBody{External: w.external(kind.ExternalCustomer, "x"), Quantities: map[string]uint64{"images": 6}}
	for name, c := range map[string]struct {
		scope   registry.Scope
		account nhi.ID
		want    verify.OutcomeCode
	}{
		"the root":               {registry.Scope{Actions: []string{"usage.*"}, Resource: "*"}, w.Tenant, verify.OutcomeAccepted},
		"an account":             {registry.Scope{Actions: []string{"*"}, Resource: registry.AccountResource(w.org)}, w.org, verify.OutcomeUnauthorized},
		"the root from below it": {registry.Scope{Actions: []string{"*"}, Resource: registry.AccountResource(w.org)}, w.Tenant, verify.OutcomeUnauthorized},
		"more than its cap":      {registry.Scope{Actions: []string{"*"}, Resource: "*", Caps: map[string]uint64{"images": 5}}, w.Tenant, verify.OutcomeUnauthorized},
		"plain usage":            {registry.Scope{Actions: []string{"usage"}, Resource: "*"}, w.Tenant, verify.OutcomeUnauthorized},
	} {
		link := w.Delegate(nil, human, agent, func(l *registry.Link) { l.Scopes = []registry.Scope{c.scope} })
		if r := w.Submit(w.Under(link, agent, kind.ExternalUsage, c.account, body))[0]; r.State != ledger.Sequenced || r.Outcome != c.want {
			t.Errorf("%s: got %v %s, want %s", name, r.State, r.Outcome, c.want)
		}
	}
}

// Accounts have one payer, ids one owner, and what cannot change does not.
func TestCustomersDoNotMeet(t *testing.T) {
	w := newWorld(t)
	w.ok(kind.CustomerSet, w.customer("a", "b"))
	other := kind.CustomerBody{ID: ledgertest.ID("other"), Account: w.org, Currency: "USD"}
	w.refused(verify.OutcomeConflict, kind.CustomerSet, other)
	team := ledgertest.ID("team")
	w.ok(kind.Account, kind.AccountBody{ID: team, Parent: w.org, Type: "team"})
	other.Account, other.Externals = team, w.customer("b").Externals
	w.refused(verify.OutcomeConflict, kind.CustomerSet, other)
	other.Externals = nil
	w.ok(kind.CustomerSet, other)
	if got := [2]nhi.ID{w.payer(w.org).Customer, w.payer(team).Customer}; got != [2]nhi.ID{w.acme, other.ID} {
		t.Errorf("got payers %s, want the nearest customers", got)
	}
	for name, change := range map[string]func(*kind.CustomerBody){
		"currency":         func(b *kind.CustomerBody) { b.Currency = "USD" },
		"account":          func(b *kind.CustomerBody) { b.Account = w.Tenant },
		"zone unknown":     func(b *kind.CustomerBody) { b.Zone = "Mars/Olympus" },
		"account unknown ": func(b *kind.CustomerBody) { b.ID, b.Account = ledgertest.ID("new"), ledgertest.ID("none") },
	} {
		b := w.customer("a")
		change(&b)
		if r := w.do(kind.CustomerSet, b); r.Outcome != verify.OutcomeConflict && r.Outcome != verify.OutcomeNotFound {
			t.Errorf("%s: got %s, want a refusal", name, r.Outcome)
		}
	}
	sub := w.subscribe("sub", "s1")
	w.ok(kind.SubscriptionSet, sub)
	w.refused(verify.OutcomeConflict, kind.SubscriptionSet, w.subscribe("second", "")) // at the same account
	second := w.subscribe("second", "s1")
	second.Account = ledgertest.ID("project")
	w.refused(verify.OutcomeNotFound, kind.SubscriptionSet, second)
	w.ok(kind.Account, kind.AccountBody{ID: second.Account, Parent: w.org, Type: "project"})
	w.refused(verify.OutcomeConflict, kind.SubscriptionSet, second) // by the same id
	second.External = w.external(kind.ExternalSubscription, "s2")
	w.ok(kind.SubscriptionSet, second)
	if c := w.use(second.External, 1); c.Account != second.Account || c.Subscription != second.ID {
		t.Errorf("got %+v, want the second subscription's account", c)
	}
	// An id passes on when its subscription has ended, and so does the account.
	w.ok(kind.SubscriptionCancel, kind.StandingBody{Subscription: sub.ID, Change: kind.ChangeNow})
	third := w.subscribe("third", "s1")
	w.ok(kind.SubscriptionSet, third)
	if c := w.use(third.External, 1); c.Subscription != third.ID || c.Account != w.org {
		t.Errorf("got %+v, want the third subscription", c)
	}
}

// A subscription keeps the plan as it was, and changes when it is told to.
func TestSubscriptionsChangeOverTime(t *testing.T) {
	w := newWorld(t) // on 1 January
	sub := w.subscribe("sub", "")
	sub.Anchor = 15
	began := w.ok(kind.SubscriptionSet, sub)
	at := func(date string) (s Subscription) {
		t.Helper()
		d, err := time.Parse(time.DateOnly, date)
		if err != nil {
			t.Fatal(err)
		}
		w.WithView(w.Tenant, func(v ledger.View) {
			r, _, ok := InForce(v, sub.ID, versions.Latest, d.UnixNano())
			if !ok {
				t.Fatalf("%s: no terms", date)
			}
			s = *r
		})
		return s
	}
	w.ok(kind.PlanSet, kind.PlanBody{Name: "pro", Version: 2, Currency: "EUR", Months: 1})
	w.refused(verify.OutcomeConflict, kind.PlanSet, kind.PlanBody{Name: "pro", Version: 2, Currency: "EUR", Months: 1})
	w.refused(verify.OutcomeConflict, kind.PlanSet, kind.PlanBody{Name: "pro", Version: 3, Currency: "USD", Months: 1})
	w.ok(kind.PlanSet, kind.PlanBody{Name: "max", Version: 1, Currency: "EUR", Months: 12})
	w.ok(kind.PlanSet, kind.PlanBody{Name: "usd", Version: 1, Currency: "USD", Months: 1})
	old := at("2026-01-10")
	w.WithView(w.Tenant, func(v ledger.View) {
		if p, _, ok := LookupPlan(v, old.Plan, old.PlanLeaf); !ok || p.Version != 1 {
			t.Errorf("got plan %+v, want the version that it was set with", p)
		}
	})

	dollars := sub
	dollars.Plan = "usd"
	w.refused(verify.OutcomeConflict, kind.SubscriptionSet, dollars)
	next := sub
	next.Plan, next.Change = "max", kind.ChangeNext
	w.ok(kind.SubscriptionSet, next)
	w.refused(verify.OutcomeConflict, kind.SubscriptionSet, next) // one at a time
	got := []string{at("2026-01-14").Plan, at("2026-01-15").Plan, at("2026-03-01").Plan}
	if diff := cmp.Diff([]string{"pro", "max", "max"}, got); diff != "" {
		t.Errorf("plans around 15 January (-want +got):\n%s", diff)
	}
	w.ok(kind.SubscriptionResume, kind.StandingBody{Subscription: sub.ID, Change: kind.ChangeNow}) // drops it
	if p := at("2026-03-01").Plan; p != "pro" {
		t.Errorf("got plan %s after the change was dropped, want pro", p)
	}
	standing := func(name string, c kind.Change, want verify.OutcomeCode) {
		t.Helper()
		w.Want(want, w.do(name, kind.StandingBody{Subscription: sub.ID, Change: c}))
	}
	standing(kind.SubscriptionResume, kind.ChangeNow, verify.OutcomeConflict)
	standing(kind.SubscriptionPause, kind.ChangeNow, verify.OutcomeAccepted)
	standing(kind.SubscriptionPause, kind.ChangeNow, verify.OutcomeConflict)
	standing(kind.SubscriptionResume, kind.ChangeNow, verify.OutcomeAccepted)
	standing(kind.SubscriptionCancel, kind.ChangeNext, verify.OutcomeAccepted)
	if a, b := at("2026-01-14").Standing, at("2026-01-15").Standing; a != Active || b != Canceled {
		t.Errorf("got %s and %s around the period's end, want active and canceled", a, b)
	}
	w.Advance(20 * 24 * time.Hour)
	standing(kind.SubscriptionResume, kind.ChangeNow, verify.OutcomeClosed)
	w.refused(verify.OutcomeClosed, kind.SubscriptionSet, sub)
	// An invoice of the past sees the subscription of then.
	w.WithView(w.Tenant, func(v ledger.View) {
		if s, since, ok := InForce(v, sub.ID, began.Index, w.Now); !ok || s.Standing != Active || since != began.Index {
			t.Errorf("as of leaf %d: got %+v, want it active", began.Index, s)
		}
	})
}

func TestPeriodAt(t *testing.T) {
	date := func(s string) int64 {
		d, err := time.Parse(time.DateOnly, s)
		if err != nil {
			t.Fatal(err)
		}
		return d.UnixNano()
	}
	for _, c := range []struct {
		anchor, months         uint8
		start, at, begins, end string
	}{
		{1, 1, "2026-01-01", "2026-01-31", "2026-01-01", "2026-02-01"},
		{31, 1, "2026-01-31", "2026-02-28", "2026-02-28", "2026-03-31"},
		{15, 3, "2026-01-20", "2026-01-20", "2026-01-15", "2026-04-15"},
		{15, 3, "2026-01-20", "2026-04-14", "2026-01-15", "2026-04-15"},
		{15, 3, "2026-01-20", "2026-04-15", "2026-04-15", "2026-07-15"},
		{29, 12, "2024-02-29", "2026-02-27", "2025-02-28", "2026-02-28"},
		{1, 12, "2026-06-01", "2020-01-01", "2026-06-01", "2027-06-01"}, // before it starts: the first
	} {
		p := PeriodAt(time.UTC, c.anchor, c.months, date(c.start), date(c.at))
		if p.Start != date(c.begins) || p.End != date(c.end) {
			t.Errorf("%s of %d months from %s: got %s to %s, want %s to %s", c.at, c.months, c.start,
				time.Unix(0, p.Start).UTC().Format(time.DateOnly), time.Unix(0, p.End).UTC().Format(time.DateOnly), c.begins, c.end)
		}
	}
}

// A period begins at the customer's midnight, on either side of a change of clocks.
func TestPeriodAtFollowsTheZone(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Skip(err)
	}
	start := time.Date(2026, 3, 1, 12, 0, 0, 0, berlin)
	p := PeriodAt(berlin, 1, 1, start.UnixNano(), start.UnixNano())
	if got := time.Duration(p.End - p.Start); p.Start != time.Date(2026, 2, 28, 23, 0, 0, 0, time.UTC).UnixNano() || got != (31*24-1)*time.Hour {
		t.Errorf("got %s of %s, want March without the hour that clocks skip", time.Unix(0, p.Start).UTC(), got)
	}
}

// A subscription's external id changes at once, even with a plan that changes later: whoever drops that change does not bring the old id back,
// which may be another subscription's by then.
func TestDroppedChangeLeavesExternalIDs(t *testing.T) {
	w := newWorld(t)
	sub := w.subscribe("sub", "s1")
	w.ok(kind.SubscriptionSet, sub)
	sub.External, sub.Change = w.external(kind.ExternalSubscription, "s2"), kind.ChangeNext
	w.ok(kind.SubscriptionSet, sub)
	w.ok(kind.SubscriptionResume, kind.StandingBody{Subscription: sub.ID, Change: kind.ChangeNow})

	other := w.subscribe("other", "s1")
	other.Account = ledgertest.ID("project")
	w.ok(kind.Account, kind.AccountBody{ID: other.Account, Parent: w.org, Type: "project"})
	w.ok(kind.SubscriptionSet, other)
	sub.External, sub.Change = w.external(kind.ExternalSubscription, "s3"), kind.ChangeNow
	w.ok(kind.SubscriptionSet, sub)
	if c := w.use(other.External, 1); c.Subscription != other.ID {
		t.Errorf("s1: got %+v, want the other subscription's", c)
	}
	if c := w.use(w.external(kind.ExternalSubscription, "s2"), 1); c.Subscription != (nhi.ID{}) {
		t.Errorf("s2, which was given up: got %+v, want nobody's", c)
	}
}

// Beyond its bound further unknown ids share an account, and the list says so under the zero id.
func TestUnknownIDsAreBounded(t *testing.T) {
	w := newWorld(t)
	full := rows.Put(TableUnassigned, openKey, &openRow{MaxUnassigned})
	w.WithView(w.Tenant, func(v ledger.View) {
		writes := []ledger.Write{full}
		var accounts []nhi.ID
		for _, id := range []string{"x", "y"} {
			account, more, refused := hold(meter.Ahead(v, writes), w.external(kind.ExternalCustomer, id))
			if refused != nil {
				t.Fatalf("%s: %s", id, refused.Hint)
			}
			accounts, writes = append(accounts, account), append(writes, more...)
		}
		all := heldAccount(v, nhi.Digest{}, 0)
		u, ok := rows.Get[Unassigned](meter.Ahead(v, writes), TableUnassigned, make([]byte, 32))
		if accounts[0] != all || accounts[1] != all || !ok || u.Events != 2 || u.Account != all {
			t.Errorf("got accounts %s and %+v, want both events in %s", accounts, u, all)
		}
		if n := openIDs(meter.Ahead(v, writes)); n != MaxUnassigned {
			t.Errorf("got %d unknown ids, want %d", n, MaxUnassigned)
		}

		// Their leaves are kept as well, until it is known whose the id is: afterwards nobody could be billed for them.
		y := w.external(kind.ExternalCustomer, "y")
		payload := w.Payload(w.Event(w.Authority, kind.ExternalUsage, kind.ExternalUsageBody{External: y, Quantities: map[string]uint64{"images": 1}}))
		leaf := &verify.Leaf{Index: u.First, Outcome: verify.Outcome{Code: verify.OutcomeAccepted}}
		later := slices.Concat(writes, []ledger.Write{rows.Put(TableUnassigned, y[:], &Unassigned{Account: ledgertest.ID("own"), First: u.First + 1})})
		if !unassigned(meter.Ahead(v, writes), leaf, payload) || !unassigned(meter.Ahead(v, later), leaf, payload) {
			t.Error("usage in the shared account: got it for pruning, want it kept")
		}
	})
	// An id that is known is nobody's business there.
	w.ok(kind.CustomerSet, w.customer("y"))
	w.WithView(w.Tenant, func(v ledger.View) {
		payload := w.Payload(w.Event(w.Authority, kind.ExternalUsage, kind.ExternalUsageBody{External: w.external(kind.ExternalCustomer, "y"), Quantities: map[string]uint64{"images": 1}}))
		shared := []ledger.Write{rows.Put(TableUnassigned, make([]byte, 32), &Unassigned{First: 1})}
		if unassigned(meter.Ahead(v, shared), &verify.Leaf{Index: 2, Outcome: verify.Outcome{Code: verify.OutcomeAccepted}}, payload) {
			t.Error("usage of a known id: got it kept, want it for pruning")
		}
	})
}

// What nobody pays for yet is kept, however old it is.
func TestUnassignedUsageIsNotPruned(t *testing.T) {
	w := newWorld(t)
	w.ok(ledger.KindRetentionSet, &ledger.RetentionBody{Classes: []ledger.ClassDays{{Class: ledger.RetainUsage, Days: 90}}})
	sub := w.subscribe("sub", "s1")
	w.ok(kind.SubscriptionSet, sub)
	stranger := w.external(kind.ExternalSubscription, "s2")
	w.use(sub.External, 1)
	w.use(stranger, 1)
	w.Advance(91 * 24 * time.Hour)
	w.Certify()
	prune := func(want uint64) {
		t.Helper()
		r := w.Apply(&ledger.Command{Type: ledger.CommandPrune, Tenant: w.Tenant, Class: ledger.RetainUsage}).(ledger.PruneResult)
		if r.Pruned != want {
			t.Errorf("got %d leaves pruned, want %d", r.Pruned, want)
		}
	}
	prune(1)
	w.ok(kind.CustomerAssign, kind.AssignBody{External: stranger, Subscription: sub.ID})
	prune(1)
}
