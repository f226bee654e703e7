package invoiceapi

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

func (w *world) goToDay(month time.Month, n int) {
	w.Advance(time.Duration(day(month, n)-w.Now) + 12*time.Hour)
}

func (w *world) subscribeTo(who nhi.ID, name, plan string) {
	id := ledgertest.ID(name)
	w.do(kind.Account, kind.AccountBody{ID: id, Parent: who, Type: "project"})
	w.do(kind.SubscriptionSet, kind.SubscriptionBody{ID: id, Customer: who, Account: id, Plan: plan, Change: kind.ChangeNow})
}

func (w *world) finalize() {
	w.finalizeTo(level.Allowances)
}

func (w *world) finalizeTo(active uint32) {
	order := w.Sign(w.SystemEvent(w.Admin, ledger.KindFinalize, &ledger.FinalizeBody{Level: active}))
	w.Apply(&ledger.Command{Type: ledger.CommandActivate, Active: active, Order: order})
}

func wantIncluded(t *testing.T, inv *invoice.Invoice, want string) {
	t.Helper()
	var got price.Decimal
	for _, item := range inv.Items {
		if item.Included != "" {
			got = got.Add(price.MustParse(item.Included))
		}
	}
	if got.String() != want {
		t.Errorf("invoice from %s: got %s included units, want %s; terms %+v", inv.From, got, want, inv.Terms)
	}
}

func TestPartlyInvoicedPeriodKeepsItsUnusedUnits(t *testing.T) {
	w := newWorldAt(t, level.V7)
	who := w.addCustomer("acme")
	w.goToDay(time.January, 10)
	w.use(who, "tokens", 30) // before the subscription, but level 7 includes it
	w.goToDay(time.January, 20)
	w.subscribeTo(who, "first", "pro")
	w.use(who, "tokens", 25)
	w.goToDay(time.February, 2)
	january := w.issue(who, "2026-01")
	wantIncluded(t, january, "55")

	w.finalize()
	w.use(who, "tokens", 70)
	w.goToDay(time.March, 2)
	wantIncluded(t, w.issue(who, "2026-02"), "45")
	if _, err := w.check(january, w.evidence(january)); err != nil {
		t.Errorf("verify the invoice of level 7: %v", err)
	}

	w.do(kind.InvoiceVoid, kind.MoveBody{Number: january.Details.Number, Reason: "wrong address"})
	wantIncluded(t, w.issue(who, "2026-01"), "25")
	w.goToDay(time.April, 2)
	wantLines(t, w.issue(who, "2026-03"), "effect of other invoices on INV-000002: -1.25")
}

func TestAllowanceCoversTheDayOfAResume(t *testing.T) {
	for change, want := range map[kind.Change]string{kind.ChangeNow: "50", kind.ChangeProrated: "11"} { // 3 of 28 days
		w := newWorldAt(t, level.V8) // from level 9, both prorate
		who := w.addCustomer("acme")
		w.goToDay(time.January, 2)
		w.subscribeTo(who, "first", "pro")
		w.do(kind.SubscriptionPause, kind.StandingBody{Subscription: ledgertest.ID("first"), Change: kind.ChangeNext})
		w.goToDay(time.February, 26)
		w.do(kind.SubscriptionResume, kind.StandingBody{Subscription: ledgertest.ID("first"), Change: change})
		w.use(who, "tokens", 50)
		w.goToDay(time.March, 3)
		wantIncluded(t, w.preview(who, "2026-02"), want)
	}
}

func TestAllowancesOfOverlappingSubscriptions(t *testing.T) {
	w := newWorld(t)
	who := w.addCustomer("acme")
	w.goToDay(time.January, 10)
	w.subscribeTo(who, "first", "pro")
	w.goToDay(time.January, 20)
	w.subscribeTo(who, "second", "pro")
	w.use(who, "tokens", 130)
	w.goToDay(time.February, 5)
	w.use(who, "tokens", 90) // the second subscription has 70 left
	w.goToDay(time.March, 2)
	february := w.preview(who, "2026-02") // January has no invoice
	wantIncluded(t, february, "70")
	wantIncluded(t, w.draftFromExport(who, w.export(day(time.February, 1), day(time.March, 1))), "70")

	february.Terms.Allowances[0].Units = "1"
	w.issueAsIs(february)
	_, err := w.check(february, w.evidence(february))
	wantCode(t, err, invoicing.TermsMismatch)
}

func TestUnlimitedUnitsCoverOnlyTheirPlansDays(t *testing.T) {
	w := newWorld(t)
	w.do(kind.PlanSet, kind.PlanBody{Name: "all", Version: 1, Currency: "EUR", Months: 1, Included: []kind.Included{
		{Meter: "calls", Amount: kind.UnlimitedAmount, Unlimited: true},
	}})
	who := w.addCustomer("acme")
	w.use(who, "calls", 1)
	w.goToDay(time.January, 28)
	w.subscribeTo(who, "first", "all")
	w.use(who, "calls", 500)
	w.goToDay(time.February, 2)
	inv := w.issue(who, "2026-01")
	if wantIncluded(t, inv, "500"); inv.Net != "0.35" { // one unit and one event's fee
		t.Errorf("got %s EUR, want 0.35", inv.Net)
	}
}
