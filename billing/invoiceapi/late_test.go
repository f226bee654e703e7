package invoiceapi

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// useAt reports usage with its sender's time.
func (w *world) useAt(at int64, account nhi.ID, name string, n uint64, dims ...kind.Dim) uint64 {
	event := w.usageEvent(account, name, n, dims...)
	event.Event.ClientTime = at
	return w.Accepted(w.Submit(event)...).Index
}

// The plan costs 31.00 and includes 100 tokens. Others cost 0.05.
func TestLateUsageBelongsToItsMonth(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	w.do(kind.SubscriptionSet, kind.SubscriptionBody{ID: ledgertest.ID("sub"), Customer: acme, Plan: "pro", Change: kind.ChangeNow})
	w.Now = day(2, 1) + int64(10*time.Minute)
	wrong := w.useAt(day(2, 1)-int64(5*time.Minute), acme, "tokens", 120)
	w.use(acme, "tokens", 100)
	w.Now = day(2, 2)
	if inv := w.preview(acme, "2026-02"); inv.Net != "31.00" {
		t.Errorf("February's preview has %s, want 31.00", inv.Net)
	}
	january := w.wantVerified(w.issue(acme, "2026-01"), "32.00")

	offline := invoicing.New(invoicing.Config{})
	_, err := offline.Check(t.Context(), invoicing.Source{Invoice: january, Log: w.export(day(1, 1), day(2, 1)), Book: w.book}, nil)
	wantCode(t, err, invoicing.WrongPeriod)
	must(offline.Check(t.Context(), invoicing.Source{Invoice: january, Log: w.export(day(1, 1), day(2, 2)), Book: w.book}, nil))(t)

	w.reverse(wrong, "too many")
	w.useAt(day(1, 31), acme, "tokens", 110)
	w.Now = day(3, 2)
	w.useAt(day(1, 20), acme, "tokens", 1000) // too old, so it counts in March
	w.wantVerified(w.issue(acme, "2026-02"), "30.50")
	w.wantVerified(january, "32.00")
	w.Now = day(4, 2)
	w.wantVerified(w.issue(acme, "2026-03"), "76.00")
}

func TestInvoiceFromAnExportLeavesLateUsageToTheNext(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	w.use(acme, "tokens", 100)
	w.Now = day(2, 2)
	w.useAt(day(1, 31), acme, "tokens", 20)
	inv := w.draftFromExport(acme, w.export(day(1, 1), day(2, 1)))
	done := must(w.issueEvent(t.Context(), must(must(invoicing.IssueRequest{Invoice: inv}.Body())(t).Encode())(t), invoicing.Pack(inv)))(t)
	w.setIssued(inv, done.GetDetail())
	w.wantVerified(inv, "5.00")
	w.Now = day(3, 2)
	w.wantVerified(w.issue(acme, "2026-02"), "1.00")
}

func TestLateUsageAroundAnInterimInvoice(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	w.sell("standard", 1, "meter: tokens, tiers: [{up_to: 15, price: 2}, {price: 1}]")
	w.sell("standard", 20, "meter: tokens, tiers: [{up_to: 15, price: 4}, {price: 3}]")
	w.use(acme, "tokens", 10)
	w.Now = day(1, 12)
	interim := w.request(acme, "")
	interim.Options.FromNs, interim.Options.ToNs, interim.Options.Interim = new(day(1, 1)), day(1, 10), true
	w.wantVerified(w.parse(w.service.IssueInvoice(t.Context(), interim)), "20.00")
	w.useAt(day(1, 9), acme, "tokens", 2)
	w.Now = day(2, 2)
	w.useAt(day(1, 8), acme, "tokens", 1)
	w.useAt(day(1, 25), acme, "tokens", 10)
	w.wantVerified(w.issue(acme, "2026-01"), "38.00")
}

func TestLateUsageChangesALevel(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	w.do(kind.MeterDefine, kind.MeterBody{Name: "seats", Version: 1, Unit: "seat", Aggregation: kind.UniqueCount, Property: "user", Recurring: true})
	w.sell("standard", 1, "meter: seats, tiers: [{price: 10}]")
	w.use(acme, "seats", 1, kind.Dim{Name: "user", Value: "ada"})
	w.Now = day(2, 2)
	w.wantVerified(w.issue(acme, "2026-01"), "10.00")
	w.useAt(day(1, 31), acme, "seats", 1, kind.Dim{Name: "user", Value: "bob"})
	w.Now = day(3, 2)
	w.useAt(day(1, 31), acme, "seats", 1, kind.Dim{Name: "user", Value: "eve"})
	w.wantVerified(w.issue(acme, "2026-02"), "50.00")
}

// The subscription is backdated into January, which another system has billed.
func TestLateUsageFromBeforeTheCustomerIsBilled(t *testing.T) {
	w := newWorld(t)
	w.Now = day(2, 1) + int64(time.Hour)
	acme := w.addCustomer("acme")
	w.do(kind.SubscriptionSet, kind.SubscriptionBody{ID: ledgertest.ID("sub"), Customer: acme, Plan: "pro", Change: kind.ChangeNow, Start: day(1, 1)})
	wrong := w.useAt(day(1, 31), acme, "tokens", 140)
	w.Now = day(3, 2)
	wantLines(t, w.wantVerified(w.issue(acme, "2026-02"), "33.00"), "late usage of January 2026: 2.00")
	w.useAt(day(1, 31), acme, "tokens", 120)
	w.reverse(wrong, "too many")
	w.Now = day(4, 2)
	w.wantVerified(w.issue(acme, "2026-03"), "30.00")
	w.wantVerified(w.issue(acme, "2026-01"), "31.00")
	w.Now = day(5, 2)
	w.wantVerified(w.issue(acme, "2026-04"), "31.00")
}

func TestLateUsageOfAnUnbilledMonthBeforeTheUpgradeIsBilled(t *testing.T) {
	w := newWorldAt(t, level.V8)
	acme := w.addCustomer("acme")
	w.use(acme, "tokens", 1000)
	w.Now = day(2, 2)
	w.finalizeTo(level.UsageTime)
	w.Now = day(2, 3)
	w.useAt(day(1, 31), acme, "tokens", 20)
	w.Now = day(3, 2)
	wantLines(t, w.wantVerified(w.issue(acme, "2026-02"), "1.00"), "late usage of January 2026: 1.00")
}

func TestNewWalletPaysForLateUsage(t *testing.T) {
	w, who, _ := newBilled(t)
	w.do(kind.FundOpen, kind.FundBody{ID: ledgertest.ID("fund"), Customer: who, Name: "credit", Type: kind.Wallet, Amount: 1000})
	w.useAt(day(1, 31), who, "tokens", 40)
	wrong := w.use(who, "tokens", 20)
	wantBalance := func(inv *invoice.Invoice, want string) {
		t.Helper()
		if got := inv.Balances[0].Closing.Fixed(2); got != want {
			t.Errorf("invoice from %s: got a balance of %s, want %s", inv.From, got, want)
		}
	}
	w.Now = day(3, 2)
	wantBalance(w.wantVerified(w.issue(who, "2026-02"), "0.00"), "7.00")

	// The wallet pays no fees, and restating February keeps what it has paid for January.
	w.reverse(wrong, "twice")
	w.do(kind.PlanSet, kind.PlanBody{Name: "basic", Version: 1, Currency: "EUR", Months: 1, Fees: []kind.Fee{{Name: "base", Amount: 500}}})
	w.do(kind.SubscriptionSet, kind.SubscriptionBody{ID: ledgertest.ID("sub"), Customer: who, Plan: "basic", Change: kind.ChangeNow, Start: day(1, 1)})
	w.Now = day(4, 2)
	wantBalance(w.wantVerified(w.issue(who, "2026-03"), "15.00"), "8.00")
}
