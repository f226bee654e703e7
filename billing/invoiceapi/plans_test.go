package invoiceapi

import (
	"fmt"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

func (w *world) addAccount(name string, parent nhi.ID) nhi.ID {
	w.do(kind.Account, kind.AccountBody{ID: ledgertest.ID(name), Parent: parent, Type: "team"})
	return ledgertest.ID(name)
}

// addPlan gives a customer a second subscription, at a new account under its own.
func (w *world) addPlan(who nhi.ID, book *price.Book) nhi.ID { return w.addTrial(who, book, 0) }

func (w *world) addTrial(who nhi.ID, book *price.Book, end int64) (account nhi.ID) {
	account = w.addAccount("account of "+book.ID, who)
	w.do(kind.PlanSet, kind.PlanBody{Name: book.ID, Version: 1, Currency: "EUR", Months: 1, Book: book.Hash()})
	w.do(kind.SubscriptionSet, kind.SubscriptionBody{ID: account, Customer: who, Account: account, Plan: book.ID, Change: kind.ChangeNow, TrialEnd: end})
	return account
}

func TestPlansAtTheSameTimeHaveTheirOwnPrices(t *testing.T) {
	// The main plan's account uses 10 units, and an account under the second plan's uses 100.
	for name, c := range map[string]struct{ main, second, mainMeter, secondMeter, net string }{
		"one meter":       {"meter: tokens, tiers: [{price: 2}]", "meter: tokens, tiers: [{price: 1}]", "tokens", "tokens", "120.00"},
		"tiers":           {"meter: tokens, tiers: [{up_to: 10, price: 2}, {price: 9}]", "meter: tokens, tiers: [{up_to: 10, price: 3}, {price: 1}]", "tokens", "tokens", "140.00"},
		"minimums":        {"meter: tokens, tiers: [{price: 2}], minimum: 50", "meter: calls, tiers: [{price: 1}], minimum: 500", "tokens", "calls", "550.00"},
		"crossed meters":  {"meter: tokens, tiers: [{price: 2}]", "meter: calls, tiers: [{price: 1}]", "calls", "tokens", "210.00"},
		"peaks":           {"meter: peak, tiers: [{price: 2}]", "meter: peak, tiers: [{price: 1}]", "peak", "peak", "120.00"},
		"one plan's peak": {"meter: tokens, tiers: [{price: 2}]", "meter: peak, tiers: [{price: 1}]", "peak", "peak", "100.00"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			acme := w.addCustomer("acme")
			main, second := w.sell("main", 1, c.main), w.sell("second", 1, c.second)
			w.Now = day(2, 1)
			w.movePlan(acme, main, kind.SubscriptionBody{Change: kind.ChangeNow, Start: day(2, 1)})
			team := w.addAccount("team", w.addPlan(acme, second))
			w.use(acme, c.mainMeter, 10)
			w.use(team, c.secondMeter, 100)
			w.Now = day(3, 2)
			w.wantVerified(w.issue(acme, "2026-02"), c.net)
		})
	}
}

func TestSecondPlanBeginsAndEndsWithinAMonth(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	w.movePlan(acme, w.sell("main", 1, "meter: tokens, tiers: [{price: 2}]"), kind.SubscriptionBody{Change: kind.ChangeNow})
	second := w.sell("second", 1, "meter: tokens, tiers: [{price: 1}]")
	w.sell("second", 15, "meter: tokens, tiers: [{price: 0.5}]")
	w.Now = day(1, 10)
	account := w.addPlan(acme, second)
	w.use(account, "tokens", 100)
	w.use(acme, "tokens", 1)
	w.Now = day(1, 16)
	w.use(account, "tokens", 100)
	w.Now = day(1, 20)
	w.do(kind.SubscriptionCancel, kind.StandingBody{Subscription: account, Change: kind.ChangeProrated})
	w.Now = day(1, 21)
	w.use(account, "tokens", 1000)
	w.Now = day(2, 2)
	w.wantVerified(w.issue(acme, "2026-01"), "2152.00")

	w.useAt(day(1, 12), w.addAccount("team", account), "tokens", 7)
	w.Now = day(3, 2)
	w.wantVerified(w.issue(acme, "2026-02"), "7.00")
}

// The level is 0 for 10 days at the first price, and 31 for 21 days at the second.
func TestLevelHasThePricesOfItsTime(t *testing.T) {
	for _, recurring := range []bool{false, true} {
		w := newWorld(t)
		acme := w.addCustomer("acme")
		w.do(kind.MeterDefine, kind.MeterBody{Name: "disk", Version: 1, Unit: "gb", Aggregation: kind.WeightedSum, Recurring: recurring})
		w.sell("standard", 1, "meter: disk, tiers: [{price: 100}]")
		w.sell("standard", 11, "meter: disk, tiers: [{price: 1}]")
		w.activate("{id: standard, currency: EUR, effective: 2026-02-08, charges: [{id: only, meter: disk, tiers: [{price: 5}]}]}")
		w.Now = day(1, 12)
		w.useAt(day(1, 11), acme, "disk", 31)
		w.Now = day(2, 2)
		if w.wantVerified(w.issue(acme, "2026-01"), "21.00"); !recurring {
			continue
		}
		w.Now = day(2, 16)
		w.useAt(day(2, 15), acme, "disk", 2)
		w.Now = day(3, 2)
		w.wantVerified(w.issue(acme, "2026-02"), "129.00") // 31 × (7 × 1 + 21 × 5) / 28 + 2 × 14 × 5 / 28
	}
}

// The main plan's periods begin on the 20th, and include 50 tokens.
func TestTrialFreesWhatItsPlanPrices(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	main := w.sell("main", 1, "meter: tokens, tiers: [{price: 1}]")
	w.do(kind.PlanSet, kind.PlanBody{Name: "main", Version: 1, Currency: "EUR", Months: 1, Book: main.Hash(), Included: []kind.Included{{Meter: "tokens", Amount: 50}}})
	w.Now = day(1, 20)
	w.do(kind.SubscriptionSet, kind.SubscriptionBody{ID: ledgertest.ID("sub"), Customer: acme, Plan: "main", Change: kind.ChangeNow})
	addOn := w.addTrial(acme, w.sell("second", 1, "meter: calls, tiers: [{price: 100}]"), day(1, 25))
	w.use(acme, "calls", 7)
	w.use(addOn, "tokens", 30)
	w.Now = day(1, 26)
	w.use(acme, "calls", 1)
	w.Now = day(2, 2)
	w.wantVerified(w.issue(acme, "2026-01"), "100.00")
	w.use(acme, "tokens", 30)
	w.Now = day(3, 2)
	w.wantVerified(w.issue(acme, "2026-02"), "10.00")
}

func TestCanceledCustomerPaysForNoLevel(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	w.do(kind.MeterDefine, kind.MeterBody{Name: "seats", Version: 1, Unit: "seat", Aggregation: kind.WeightedSum, Recurring: true})
	book := w.sell("team", 1, "meter: seats, tiers: [{price: 28}]")
	w.movePlan(acme, book, kind.SubscriptionBody{Change: kind.ChangeNow})
	w.use(acme, "seats", 5)
	w.Now = day(2, 2)
	w.wantVerified(w.issue(acme, "2026-01"), "140.00")
	w.Now = day(2, 11)
	w.do(kind.SubscriptionCancel, kind.StandingBody{Subscription: ledgertest.ID("sub"), Change: kind.ChangeProrated})
	w.Now = day(3, 2)
	w.wantVerified(w.issue(acme, "2026-02"), "50.00")
	w.Now = day(4, 16)
	if r := must(w.service.IssueInvoice(t.Context(), w.request(acme, "2026-03")))(t); !r.GetNothingToBill() {
		t.Errorf("got %v for March, want nothing to bill", r)
	}
	w.do(kind.SubscriptionSet, kind.SubscriptionBody{ID: ledgertest.ID("again"), Customer: acme, Plan: book.ID, Change: kind.ChangeNow})
	w.Now = day(5, 2)
	w.wantVerified(w.issue(acme, "2026-04"), "70.00")
}

func TestMinimumIsDueForThePaidDays(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	book := w.sell("team", 1, "meter: tokens, tiers: [{price: 1}], minimum: 100")
	w.Now = day(2, 15)
	w.movePlan(acme, book, kind.SubscriptionBody{Change: kind.ChangeNow})
	w.use(acme, "tokens", 5)
	w.Now = day(3, 2)
	w.wantVerified(w.issue(acme, "2026-02"), "50.00")
	w.useAt(day(2, 20), acme, "tokens", 55)
	w.Now = day(4, 6) + int64(time.Hour)
	w.wantVerified(w.issue(acme, "2026-03"), "110.00")
	w.do(kind.SubscriptionCancel, kind.StandingBody{Subscription: ledgertest.ID("sub"), Change: kind.ChangeProrated})
	w.Now = day(5, 2)
	w.wantVerified(w.issue(acme, "2026-04"), "20.00")
	w.use(acme, "tokens", 3)
	w.Now = day(6, 2)
	w.wantVerified(w.issue(acme, "2026-05"), "3.00")
}

func TestUpgradeProratesMonthlyAmounts(t *testing.T) {
	for _, charge := range []string{
		"tiers: [{flat: %d}]", "advance: true, tiers: [{flat: %d}]", "tiers: [{price: 1}], minimum: %d", "tiers: [{price: 1}], commitment: {amount: %d, true_up: true}",
	} {
		for _, interim := range []bool{false, true} {
			w := newWorld(t)
			acme := w.addCustomer("acme")
			small, large := w.sell("small", 1, "meter: tokens, "+fmt.Sprintf(charge, 100)), w.sell("large", 1, "meter: tokens, "+fmt.Sprintf(charge, 200))
			w.movePlan(acme, small, kind.SubscriptionBody{Change: kind.ChangeNow})
			w.Now = day(2, 2)
			w.issue(acme, "2026-01")
			want := price.Int(150)
			if w.goToDay(time.February, 11); interim {
				part, _ := w.bill(acme, "", interimUntil(time.February, 10))
				want = want.Sub(number(part.Net))
			}
			w.Now = day(2, 14) + int64(10*time.Hour)
			w.movePlan(acme, large, kind.SubscriptionBody{Change: kind.ChangeProrated})
			w.Now = day(3, 2)
			w.wantVerified(w.issue(acme, "2026-02"), want.Fixed(2))
		}
	}
}

func TestIdleWalletNeedsNoInvoice(t *testing.T) {
	w, who, _ := newBilled(t, kind.FundBody{Type: kind.Wallet, Amount: 1000})
	w.Now = day(3, 2)
	if r := must(w.service.IssueInvoice(t.Context(), w.request(who, "2026-02")))(t); !r.GetNothingToBill() {
		t.Errorf("got %v for February, want nothing to bill", r)
	}
	w.use(who, "tokens", 120)
	w.Now = day(4, 2)
	w.wantVerified(w.issue(who, "2026-03"), "1.00")
}
