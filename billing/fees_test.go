package billing

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// subscribe lets a new customer have a plan of 31.00 a month, 3.00 in arrears and 10.00 once, with 310 images, from a day of 2026 on.
func (w *world) subscribe(name string, start time.Time, change func(*kind.SubscriptionBody)) nhi.ID {
	w.T.Helper()
	who := w.customer(name)
	plan := kind.PlanBody{Name: "plan-" + name, Version: 1, Currency: "EUR", Months: 1, Book: nhi.Digest{7}, Included: []kind.Included{{Meter: "images", Amount: 310}}, Fees: []kind.Fee{
		{Name: "base", Amount: 3100}, {Name: "support", Amount: 300, Arrears: true}, {Name: "setup", Amount: 1000, Once: true},
	}}
	w.ok(w.Authority, kind.PlanSet, plan)
	b := kind.SubscriptionBody{ID: ledgertest.ID("sub " + name), Customer: who, Plan: plan.Name, Anchor: 1, Start: start.UnixNano(), Change: kind.ChangeNow}
	if change != nil {
		change(&b)
	}
	w.ok(w.Authority, kind.SubscriptionSet, b)
	return b.ID
}

// dues puts a month's dues into words: fee days/of, and included units.
func (w *world) dues(id nhi.ID, from, to time.Time) string {
	w.T.Helper()
	var out []string
	w.WithView(w.Tenant, func(v ledger.View) {
		d := DuesOf(v, time.UTC, id, from.UnixNano(), to.UnixNano())
		for _, f := range d.Fees {
			if f.Refund {
				f.Days = -f.Days
			}
			out = append(out, fmt.Sprintf("%s %d/%d", f.Fee.Name, f.Days, f.Of))
		}
		for _, i := range d.Included {
			out = append(out, fmt.Sprint(i.Amount))
		}
	})
	return strings.Join(out, ", ")
}

// What a subscription costs follows its days: from its start, without its trial, and with changes as they were asked for.
func TestDues(t *testing.T) {
	w := newWorld(t)
	date := func(m time.Month, day int) time.Time { return time.Date(2026, m, day, 0, 0, 0, 0, time.UTC) }
	full := w.subscribe("full", date(1, 1), nil)
	late := w.subscribe("late", date(1, 22).Add(15*time.Hour), nil)
	trial := w.subscribe("trial", date(1, 1), func(b *kind.SubscriptionBody) { b.TrialEnd = date(2, 15).UnixNano() })
	days, now, next := w.subscribe("days", date(1, 1), nil), w.subscribe("now", date(1, 1), nil), w.subscribe("next", date(1, 1), nil)
	paused := w.subscribe("paused", date(1, 1), nil)
	w.Now = date(2, 8).Add(time.Hour).UnixNano()
	for id, c := range map[nhi.ID]kind.Change{days: kind.ChangeProrated, now: kind.ChangeNow, next: kind.ChangeNext} {
		w.ok(w.Authority, kind.SubscriptionCancel, kind.StandingBody{Subscription: id, Change: c})
	}
	w.ok(w.Authority, kind.SubscriptionPause, kind.StandingBody{Subscription: paused, Change: kind.ChangeProrated})
	w.Now = date(3, 25).Add(time.Hour).UnixNano()
	w.ok(w.Authority, kind.SubscriptionResume, kind.StandingBody{Subscription: paused, Change: kind.ChangeProrated})

	const all = "base 28/28, support 28/28, 310"
	for _, c := range []struct {
		name string
		id   nhi.ID
		want [3]string
	}{
		{"full", full, [3]string{"base 31/31, support 31/31, setup 31/31, 310", all, "base 31/31, support 31/31, 310"}},
		{"late", late, [3]string{"base 10/31, support 10/31, setup 31/31, 100", all, "base 31/31, support 31/31, 310"}},
		{"trial", trial, [3]string{"", "base 14/28, support 14/28, setup 28/28, 155", "base 31/31, support 31/31, 310"}},
		{"canceled by days", days, [3]string{"base 31/31, support 31/31, setup 31/31, 310", "base 8/28, support 8/28, 89", ""}},
		{"canceled now", now, [3]string{"base 31/31, support 31/31, setup 31/31, 310", all, ""}},
		{"canceled for the next period", next, [3]string{"base 31/31, support 31/31, setup 31/31, 310", all, ""}},
		{"paused", paused, [3]string{"base 31/31, support 31/31, setup 31/31, 310", "base 8/28, support 8/28, 89", "base 6/31, support 6/31, 60"}},
	} {
		got := [3]string{w.dues(c.id, date(1, 1), date(2, 1)), w.dues(c.id, date(2, 1), date(3, 1)), w.dues(c.id, date(3, 1), date(4, 1))}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.name, diff)
		}
	}
	// A plan of a year has its fee once, and a part of its included units each month.
	year := w.customer("year")
	w.ok(w.Authority, kind.PlanSet, kind.PlanBody{
		Name: "year", Version: 1, Currency: "EUR", Months: 12, Fees: []kind.Fee{{Name: "base", Amount: 3100}}, Included: []kind.Included{{Meter: "images", Amount: 3650}},
	})
	w.ok(w.Authority, kind.SubscriptionSet, kind.SubscriptionBody{
		ID: ledgertest.ID("sub year"), Customer: year, Plan: "year", Anchor: 1, Start: date(1, 1).UnixNano(), Change: kind.ChangeNow,
	})
	for m, want := range map[time.Month]string{1: "base 365/365, 310", 2: "280", 12: "310"} {
		if got := w.dues(ledgertest.ID("sub year"), date(m, 1), date(m+1, 1)); got != want {
			t.Errorf("month %d of a year: got %q, want %q", m, got, want)
		}
	}
	// From a plan by the month to one by the year: a year begins where the last month ends, and is paid for in full.
	w.refused(verify.OutcomeConflict, w.Authority, kind.SubscriptionSet, kind.SubscriptionBody{ID: full, Plan: "year", Change: kind.ChangeProrated})
	w.ok(w.Authority, kind.SubscriptionSet, kind.SubscriptionBody{ID: full, Plan: "year", Change: kind.ChangeNext})
	for i, want := range []string{"base 31/31, support 31/31, 310", "base 365/365, 300", "310"} {
		if got := w.dues(full, date(3+time.Month(i), 1), date(4+time.Month(i), 1)); got != want {
			t.Errorf("month %d, with a year from April on: got %q, want %q", 3+i, got, want)
		}
	}
	// What its price book bills without usage is due while the plan is charged.
	w.WithView(w.Tenant, func(v ledger.View) {
		for _, c := range []struct {
			name string
			id   nhi.ID
			from time.Month
			want nhi.Digest
		}{{"in its trial", trial, 1, nhi.Digest{}}, {"with the end of its trial", trial, 2, nhi.Digest{7}}, {"canceled", days, 3, nhi.Digest{}}, {"before it began", late, -5, nhi.Digest{}}} {
			if got := DuesOf(v, time.UTC, c.id, date(c.from, 1).UnixNano(), date(c.from+1, 1).UnixNano()).Book; got != c.want {
				t.Errorf("%s: got book %x, want %x", c.name, got, c.want)
			}
		}
	})
	// An invoice for half a month has what is due when the period begins, the other half what is due when it ends.
	if a, b := w.dues(full, date(2, 1), date(2, 15)), w.dues(full, date(2, 15), date(3, 1)); a != "base 28/28, 310" || b != "support 28/28" {
		t.Errorf("got %q and %q, want the base fee first, and support at the end", a, b)
	}
}

// Whoever pays at the end of a period pays for it; what nobody paid for then is not lost.
func TestPayerFor(t *testing.T) {
	w := newWorld(t)
	sub := w.subscribe("a", ledgertest.Start, func(b *kind.SubscriptionBody) { b.TrialEnd = ledgertest.Start.UnixNano() + 5 })
	id := kind.External(w.Tenant, kind.ExternalSubscription, "x")
	use := w.Event(w.Authority, kind.ExternalUsage, kind.ExternalUsageBody{External: id, Quantities: map[string]uint64{"images": 1}})
	use.Event.Account = w.Tenant
	end := w.Accepted(w.Submit(use)...).Index
	want := func(when string, s Source, index uint64, who nhi.ID) {
		t.Helper()
		w.WithView(w.Tenant, func(v ledger.View) {
			got, free := PayerFor(v, s, index)
			start := ledgertest.Start.UnixNano()
			if got.Customer != who || !who.IsZero() && free != (Trial{start, start + 5}) {
				t.Errorf("%s: got %s with the trial %v, want %s", when, got.Customer, free, who)
			}
		})
	}
	unknown := Source{External: id, Last: end}
	want("account", Source{Account: ledgertest.ID("account of a")}, end, ledgertest.ID("a"))
	want("root", Source{Account: w.Tenant}, end, nhi.ID{})
	want("before it is assigned", unknown, end, nhi.ID{})
	w.ok(w.Authority, kind.CustomerAssign, kind.AssignBody{External: id, Subscription: sub})
	want("after it is assigned", unknown, end, ledgertest.ID("a"))
	// Taken back from the wrong customer, all that was ever used is the right one's, in closed periods as well.
	right := w.subscribe("b", ledgertest.Start, func(b *kind.SubscriptionBody) { b.TrialEnd = ledgertest.Start.UnixNano() + 5 })
	use = w.Event(w.Authority, kind.ExternalUsage, kind.ExternalUsageBody{External: id, Quantities: map[string]uint64{"images": 1}})
	use.Event.Account = w.Tenant
	wrong := w.Accepted(w.Submit(use)...).Index
	want("while it is wrong", Source{External: id, Last: wrong}, wrong, ledgertest.ID("a"))
	w.ok(w.Authority, kind.CustomerAssign, kind.AssignBody{External: id, Subscription: right, Instead: ledgertest.ID("a")})
	want("used before it was assigned", unknown, end, ledgertest.ID("b"))
	want("used while it was wrong", Source{External: id, Last: wrong}, wrong, ledgertest.ID("b"))

	reserve := w.Event(w.Authority, kind.Reserve, kind.ReserveBody{Meter: "images", Want: 1})
	reserve.Event.Account = ledgertest.ID("account of a")
	lease := w.Accepted(w.Submit(reserve)...).Index
	want("a lease that was settled without its account", Source{Lease: lease}, lease, ledgertest.ID("a"))
	want("a lease that never was", Source{Lease: 1 << 40}, lease, nhi.ID{})

	team := Source{Account: ledgertest.ID("team")}
	made := w.ok(w.Authority, kind.Account, kind.AccountBody{ID: team.Account, Type: "team"}).Index
	moved := w.ok(w.Authority, kind.MoveAccount, kind.MoveAccountBody{Account: team.Account, Parent: ledgertest.ID("account of a")}).Index
	again := w.ok(w.Authority, kind.MoveAccount, kind.MoveAccountBody{Account: team.Account, Parent: ledgertest.ID("account of b")}).Index
	want("before anybody paid", team, made, ledgertest.ID("a"))
	want("before it moved on", team, moved, ledgertest.ID("a"))
	want("after that", team, again, ledgertest.ID("b"))
}

// A fee in advance is billed as the subscription stood when the invoice's time ended. What changes later by days is on the invoice of the change.
func TestProrationOfFeesInAdvance(t *testing.T) {
	w := newWorld(t)
	date := func(m time.Month, day int) time.Time { return time.Date(2026, m, day, 0, 0, 0, 0, time.UTC) }
	mid := func(b *kind.SubscriptionBody) { b.Anchor = 15 }
	up, gone, full := w.subscribe("up", date(1, 15), mid), w.subscribe("gone", date(1, 15), mid), w.subscribe("full", date(1, 15), mid)
	w.ok(w.Authority, kind.PlanSet, kind.PlanBody{Name: "max", Version: 1, Currency: "EUR", Months: 1, Fees: []kind.Fee{{Name: "max", Amount: 6200}}})
	w.Now = date(2, 4).Add(time.Hour).UnixNano()
	w.ok(w.Authority, kind.SubscriptionSet, kind.SubscriptionBody{ID: up, Plan: "max", Change: kind.ChangeProrated})
	w.ok(w.Authority, kind.SubscriptionCancel, kind.StandingBody{Subscription: gone, Change: kind.ChangeProrated})
	w.ok(w.Authority, kind.SubscriptionCancel, kind.StandingBody{Subscription: full, Change: kind.ChangeNow})
	for id, want := range map[nhi.ID]string{up: "base -10/31, max 10/31, support 21/31, max 28/28", gone: "base -10/31, support 21/31", full: "support 31/31"} {
		if got := w.dues(id, date(1, 1), date(2, 1)); !strings.HasPrefix(got, "base 31/31, setup 31/31") {
			t.Errorf("January: got %q, want all of the fees in advance", got)
		}
		if got := w.dues(id, date(2, 1), date(3, 1)); got != want {
			t.Errorf("February: got %q, want %q", got, want)
		}
	}
}

// An unlimited allowance is not prorated, and also covers the days before a cancellation in a month
// in which no period begins.
func TestUnlimitedDues(t *testing.T) {
	w := newWorldAt(t, level.UnlimitedUnits)
	date := func(m time.Month, day int) time.Time { return time.Date(2026, m, day, 0, 0, 0, 0, time.UTC) }
	all := []kind.Included{{Meter: "images", Amount: kind.UnlimitedAmount, Unlimited: true}}
	plan := kind.PlanBody{Name: "max", Version: 1, Currency: "EUR", Months: 1, Included: all}
	w.ok(w.Authority, kind.PlanSet, plan)
	id := w.subscribe("acme", date(1, 15), func(b *kind.SubscriptionBody) { b.Plan, b.Anchor = "max", 15 })
	w.Now = date(1, 20).UnixNano()
	w.ok(w.Authority, kind.SubscriptionCancel, kind.StandingBody{Subscription: id, Change: kind.ChangeNext})
	unlimited := fmt.Sprint(uint64(kind.UnlimitedAmount))
	for month, want := range map[time.Month]string{1: unlimited, 2: unlimited, 3: ""} {
		if got := w.dues(id, date(month, 1), date(month+1, 1)); got != want {
			t.Errorf("%s: got %q, want %q", month, got, want)
		}
	}
	old := newWorldAt(t, level.V2)
	old.Want(verify.OutcomeInvalid, old.Submit(old.Event(old.Authority, kind.PlanSet, plan))...)
}

func TestNothingIsDueBeforeATrialEnds(t *testing.T) {
	w := newWorldAt(t, level.TrialEnds)
	date := func(m time.Month, day int) time.Time { return time.Date(2026, m, day, 0, 0, 0, 0, time.UTC) }
	trial := func(name string, end time.Time) nhi.ID {
		return w.subscribe(name, date(1, 20), func(b *kind.SubscriptionBody) { b.Anchor, b.TrialEnd = 20, end.UnixNano() })
	}
	kept, canceled, noon := trial("kept", date(2, 3)), trial("canceled", date(2, 3)), trial("noon", date(2, 3).Add(12*time.Hour))
	w.Now = date(1, 25).UnixNano()
	for _, id := range []nhi.ID{canceled, noon} {
		w.ok(w.Authority, kind.SubscriptionCancel, kind.StandingBody{Subscription: id, Change: kind.ChangeNext})
	}
	for id, want := range map[nhi.ID][2]string{
		kept:     {"170", "base 17/31, support 17/31, setup 31/31, base 28/28, 310"},
		canceled: {},
		noon:     {},
	} {
		if got := [2]string{w.dues(id, date(1, 1), date(2, 1)), w.dues(id, date(2, 1), date(3, 1))}; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestPlanOfAnotherLengthStartsANewPeriod(t *testing.T) {
	date := func(m time.Month, day int) time.Time { return time.Date(2026, m, day, 0, 0, 0, 0, time.UTC) }
	for day, want := range map[int][2]string{
		10: {"base 10/31, support 10/31, setup 31/31, base 365/365, 100", ""},
		31: {"base 31/31, support 31/31, setup 31/31, 310", "base 365/365"},
	} {
		w := newWorldAt(t, level.TrialEnds)
		id := w.subscribe("a", date(1, 1), nil)
		w.ok(w.Authority, kind.PlanSet, kind.PlanBody{Name: "year", Version: 1, Currency: "EUR", Months: 12, Fees: []kind.Fee{{Name: "base", Amount: 36500}}})
		w.Now = date(1, day).Add(time.Hour).UnixNano()
		w.ok(w.Authority, kind.SubscriptionSet, kind.SubscriptionBody{ID: id, Plan: "year", Change: kind.ChangeProrated})
		if got := [2]string{w.dues(id, date(1, 1), date(2, 1)), w.dues(id, date(2, 1), date(3, 1))}; got != want {
			t.Errorf("change on day %d: got %q, want %q", day, got, want)
		}
	}
}
