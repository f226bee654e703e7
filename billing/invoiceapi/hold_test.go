package invoiceapi

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

const retainedDays = 90

func (w *world) retain() {
	w.do(ledger.KindRetentionSet, &ledger.RetentionBody{Classes: []ledger.ClassDays{{Class: ledger.RetainUsage, Days: retainedDays}}})
}

// pruneOn goes to a day and prunes as a leader does. It returns the reason of the hold.
func (w *world) pruneOn(month time.Month, n int) (reason string) {
	w.T.Helper()
	w.goToDay(month, n)
	w.Certify()
	hold := must(w.service.Hold(w.T.Context(), w.Tenant, ledger.RetainUsage, w.Now-retainedDays*int64(24*time.Hour)))(w.T)
	for w.Apply(&ledger.Command{Type: ledger.CommandPrune, Tenant: w.Tenant, Class: ledger.RetainUsage, Hold: hold}).(ledger.PruneResult).More {
	}
	if hold == nil {
		return ""
	}
	return hold.Reason
}

func (w *world) wantPruned(want bool, indices ...uint64) {
	w.T.Helper()
	snap := w.Read()
	defer snap.Close()
	for _, index := range indices {
		if _, err := snap.Event(w.Slot, index); errors.Is(err, ledger.ErrPruned) != want || err != nil && !want {
			w.T.Errorf("leaf %d on %s: got %v, want pruned %t", index, formatTime(w.Now), err, want)
		}
	}
}

func periodOf(month time.Month) string { return time.Unix(0, day(month, 1)).UTC().Format("2006-01") }

// billMonths invoices each month on the second of the next, after pruning.
func (w *world) billMonths(who nhi.ID, first, last time.Month, net string) {
	w.T.Helper()
	for month := first; month <= last; month++ {
		w.pruneOn(month+1, 2)
		w.wantVerified(w.issue(who, periodOf(month)), net)
	}
}

func TestUninvoicedUsageIsKeptAndUnpaidUsageIsNot(t *testing.T) {
	w := newWorld(t)
	w.retain()
	acme, internal := w.addCustomer("acme"), ledgertest.ID("internal")
	w.do(kind.Account, kind.AccountBody{ID: internal, Type: "org"})
	unpaid, owed, unpaidToo := w.use(internal, "tokens", 7), w.use(acme, "tokens", 100), w.use(internal, "tokens", 7)
	w.preview(acme, "")
	if got, want := w.pruneOn(time.August, 2), fmt.Sprintf("January 2026 of customer %s has no invoice", acme); got != want {
		t.Errorf("got the reason %q, want %q", got, want)
	}
	w.wantPruned(true, unpaid, unpaidToo)
	w.wantPruned(false, owed)
	w.wantVerified(w.issue(acme, "2026-01"), "5.00")
	w.pruneOn(time.August, 3)
	w.wantPruned(true, owed)
}

func TestUsageThatCannotBeBilledIsPruned(t *testing.T) {
	w := newWorld(t)
	w.retain()
	trial, dollars := w.addCustomer("trial"), ledgertest.ID("no book")
	w.do(kind.SubscriptionSet, kind.SubscriptionBody{ID: ledgertest.ID("sub"), Customer: trial, Plan: "pro", Change: kind.ChangeNow, TrialEnd: day(time.August, 1)})
	w.do(kind.Account, kind.AccountBody{ID: dollars, Type: "org"})
	w.do(kind.CustomerSet, kind.CustomerBody{ID: dollars, Account: dollars, Currency: "USD"})
	free, unpriced := w.use(trial, "tokens", 500), w.use(dollars, "tokens", 500)
	w.pruneOn(time.May, 10)
	w.wantPruned(true, free, unpriced)
	w.billMonths(trial, time.August, time.August, "31.00")
}

func TestTrialThatIsShortenedAfterPruningStopsItsCustomer(t *testing.T) {
	w := newWorld(t)
	w.retain()
	acme := w.addCustomer("acme")
	trial := kind.SubscriptionBody{ID: ledgertest.ID("sub"), Customer: acme, Plan: "pro", Change: kind.ChangeNow, TrialEnd: day(time.August, 1)}
	w.do(kind.SubscriptionSet, trial)
	w.goToDay(time.January, 20)
	free := w.use(acme, "tokens", 500)
	w.pruneOn(time.May, 10)
	w.wantPruned(true, free)
	trial.TrialEnd = day(time.January, 10)
	w.do(kind.SubscriptionSet, trial)
	w.pruneOn(time.June, 2)
	if _, err := w.service.IssueInvoice(t.Context(), w.request(acme, "2026-05")); err == nil || !strings.Contains(err.Error(), "retention has removed") {
		t.Errorf("got %v, want an error about January's usage", err)
	}
}

func TestIdleCustomerIsBilledAfterPruning(t *testing.T) {
	w := newWorld(t)
	w.retain()
	w.do(kind.PlanSet, kind.PlanBody{Name: "metered", Version: 1, Currency: "EUR", Months: 1, Book: w.book.Hash()})
	acme, idle := w.addCustomer("acme"), w.addCustomer("idle")
	w.subscribeTo(idle, "first", "metered")
	event := w.use(acme, "tokens", 100)
	w.billMonths(acme, time.January, time.January, "5.00")
	w.pruneOn(time.August, 2)
	w.wantPruned(true, event)
	w.use(idle, "tokens", 20)
	w.billMonths(idle, time.August, time.August, "1.00")
}

func TestLevelOutlastsRetention(t *testing.T) {
	w := newWorld(t)
	w.retain()
	acme := w.addCustomer("acme")
	w.do(kind.MeterDefine, kind.MeterBody{Name: "seats", Version: 1, Unit: "seat", Aggregation: kind.UniqueCount, Property: "user", Recurring: true})
	w.sell("standard", 1, "meter: seats, tiers: [{price: 10}]}, {id: tokens, meter: tokens, tiers: [{price: 1}]")
	ada := kind.Dim{Name: "user", Value: "ada"}
	w.use(acme, "seats", 1, ada)
	w.use(acme, "seats", 1, kind.Dim{Name: "user", Value: "bob"})
	tokens := w.use(acme, "tokens", 3)
	w.billMonths(acme, time.January, time.January, "23.00")
	w.billMonths(acme, time.February, time.December, "20.00")
	w.wantPruned(true, tokens)
	w.use(acme, "seats", 1, kind.Dim{Name: "operation_type", Value: "remove"}, ada)
	w.pruneOn(14, 2)
	w.issue(acme, periodOf(13))
	w.billMonths(acme, 14, 26, "10.00")
}

func TestLevelThatWasPrunedIsRefused(t *testing.T) {
	w := newWorld(t)
	w.retain()
	acme := w.addCustomer("acme")
	w.do(kind.MeterDefine, kind.MeterBody{Name: "seats", Version: 1, Unit: "seat", Aggregation: kind.Sum})
	w.sell("standard", 1, "meter: seats, tiers: [{price: 10}]")
	w.use(acme, "seats", 2)
	w.billMonths(acme, time.January, time.January, "20.00")
	w.pruneOn(time.June, 2)
	w.do(kind.MeterDefine, kind.MeterBody{Name: "seats", Version: 2, Unit: "seat", Aggregation: kind.Sum, Recurring: true})
	w.pruneOn(time.August, 2)
	_, _, err := w.service.draftOne(t.Context(), w.request(acme, "2026-07"), false)
	wantCode(t, err, invoicing.Pruned)
}

func TestMonthIsKeptUntilItIsRestated(t *testing.T) {
	w := newWorld(t)
	w.retain()
	acme := w.addCustomer("acme")
	w.goToDay(time.January, 3)
	first := w.use(acme, "tokens", 40)
	w.goToDay(time.January, 30)
	last := w.use(acme, "tokens", 60)
	w.billMonths(acme, time.January, time.January, "5.00")
	if got := w.pruneOn(time.April, 20); !strings.HasSuffix(got, "can still be restated") {
		t.Errorf("got the reason %q", got)
	}
	w.reverse(last, "twice")
	if got := w.pruneOn(time.October, 2); !strings.HasSuffix(got, "must be restated on the next invoice") {
		t.Errorf("got the reason %q", got)
	}
	wantLines(t, w.wantNet(acme, "2026-09", "-3.00"), "reversed usage of INV-000001: -3.00")
	w.pruneOn(time.October, 3)
	w.wantPruned(true, first, last)
}

// Late usage that included units cover is on no invoice, but leaves fewer of them.
func TestIncludedUnitsOfAYearOutlastRetention(t *testing.T) {
	w := newWorld(t)
	w.retain()
	w.do(kind.PlanSet, kind.PlanBody{Name: "year", Version: 1, Currency: "EUR", Months: 12, Included: []kind.Included{{Meter: "tokens", Amount: 1000}}})
	acme := w.addCustomer("acme")
	w.do(kind.SubscriptionSet, kind.SubscriptionBody{ID: ledgertest.ID("sub"), Customer: acme, Plan: "year", Change: kind.ChangeNow, Start: day(time.January, 1)})
	event := w.use(acme, "tokens", 500)
	w.billMonths(acme, time.January, time.January, "0.00")
	w.useAt(day(time.January, 31), acme, "tokens", 400)
	if got := w.pruneOn(time.October, 2); !strings.HasPrefix(got, "the included units") {
		t.Errorf("got the reason %q", got)
	}
	w.use(acme, "tokens", 200)
	w.billMonths(acme, time.October, time.October, "5.00")
	w.pruneOn(17, 2)
	w.wantPruned(true, event)
}

func TestWalletOutlastsRetention(t *testing.T) {
	w, acme, event := newBilled(t, kind.FundBody{Type: kind.Wallet, Amount: 1000})
	w.retain()
	w.pruneOn(time.August, 2)
	w.wantPruned(true, event)
	w.use(acme, "tokens", 300)
	w.billMonths(acme, time.August, time.August, "10.00")
}

func TestUnknownIDIsBilledAfterItsRetentionPeriod(t *testing.T) {
	w := newWorld(t)
	w.retain()
	w.do(kind.PlanSet, kind.PlanBody{Name: "free", Version: 1, Currency: "EUR", Months: 1})
	other := w.addCustomer("other")
	unknown, paid := w.useExternal("unknown", "tokens", 100), w.use(other, "tokens", 100)
	w.billMonths(other, time.January, time.January, "5.00")
	w.pruneOn(time.July, 2)
	w.wantPruned(true, paid)
	acme := w.addCustomer("acme")
	w.subscribeTo(acme, "first", "free")
	w.assign("unknown")
	w.pruneOn(time.August, 2)
	w.wantNet(acme, "2026-07", "2.00")
	w.pruneOn(time.August, 3)
	w.wantPruned(true, unknown)
}

func TestHoldNeedsItsLevel(t *testing.T) {
	w := newWorldAt(t, level.V8)
	w.retain()
	event := w.use(w.addCustomer("acme"), "tokens", 100)
	w.pruneOn(time.May, 2)
	w.wantPruned(true, event)
}

func TestEvictedUsageIsKeptForItsInvoice(t *testing.T) {
	d := newDisaster(t)
	d.retain()
	internal := ledgertest.ID("internal")
	d.do(kind.Account, kind.AccountBody{ID: internal, Type: "org"})
	owed := d.archiveUsage(day(time.January, 11), d.event(d.shop, "owed", d.acme, 3))
	d.evict()
	unpaid := d.use(internal, "units", 1)
	d.pruneOn(time.August, 2)
	d.wantPruned(true, unpaid)
	d.wantVerified(d.issue(d.acme, "2026-01"), "12.00")
	d.pruneOn(time.August, 3)
	d.wantPruned(true, owed)
}

func TestLevelInTheArchiveIsKept(t *testing.T) {
	for _, evictedFirst := range []bool{false, true} {
		d := newDisaster(t)
		d.retain()
		define := func() {
			d.do(kind.MeterDefine, kind.MeterBody{Name: "units", Version: 1, Unit: "unit", Aggregation: kind.Sum, Recurring: true})
		}
		if !evictedFirst {
			define()
		}
		d.archiveUsage(day(time.January, 11), d.event(d.shop, "seats", d.acme, 3), d.usageEvent(d.Tenant, "other", 1))
		if d.evict(); evictedFirst {
			define()
		}
		d.pruneOn(time.April, 2)
		d.issue(d.acme, "2026-03")
		d.billMonths(d.acme, time.April, time.July, "12.00")
		if got := d.pruneOn(time.August, 3); strings.HasPrefix(got, "only the archive") != evictedFirst {
			t.Errorf("evicted first %t: got the reason %q", evictedFirst, got)
		}
	}
}

func TestReversalOfPrunedUsageIsNamedToItsCustomerOnly(t *testing.T) {
	w := newWorld(t)
	w.retain()
	acme, other := w.addCustomer("acme"), w.addCustomer("other")
	event := w.use(acme, "tokens", 100)
	w.use(other, "tokens", 100)
	w.goToDay(time.February, 2)
	w.issue(acme, "2026-01")
	w.issue(other, "2026-01")
	w.goToDay(time.July, 20)
	w.use(acme, "tokens", 20)
	w.use(other, "tokens", 20)
	w.reverse(event, "twice")
	w.goToDay(time.August, 2)
	w.Certify()
	for w.Apply(&ledger.Command{Type: ledger.CommandPrune, Tenant: w.Tenant, Class: ledger.RetainUsage}).(ledger.PruneResult).More { // without a hold, as in release 0.8
	}
	w.wantPruned(true, event)
	for who, named := range map[nhi.ID]bool{acme: true, other: false} {
		inv, warnings := w.bill(who, "2026-07")
		if inv.Net != "1.00" || strings.Contains(warnings, fmt.Sprintf("reversed leaf %d has been pruned", event)) != named {
			t.Errorf("got %s with the warnings %q, want 1.00, and the reversal named: %t", inv.Net, warnings, named)
		}
	}
}
