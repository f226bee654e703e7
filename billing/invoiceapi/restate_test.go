package invoiceapi

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// wantLines compares an invoice's restated lines, as "NAME: AMOUNT".
func wantLines(t *testing.T, inv *invoice.Invoice, want ...string) {
	t.Helper()
	var got []string
	for _, l := range inv.Lines {
		if l.Kind == invoice.LineRestated {
			got = append(got, l.Name+": "+l.Amount)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("invoice from %s: got the lines %q, want %q", inv.From, got, want)
	}
}

func (w *world) assign(id string) {
	w.do(kind.CustomerAssign, kind.AssignBody{External: kind.External(w.Tenant, kind.ExternalCustomer, id), Subscription: ledgertest.ID("first")})
}

func leaveEarlier(o *cretov1.InvoiceOptions) { o.LeaveReversed = true }

// newBilled has 5 EUR of tokens on January's invoice, 3 of them in one event. It is 2 February.
func newBilled(t *testing.T, funds ...kind.FundBody) (w *world, who nhi.ID, event uint64) {
	w = newWorld(t)
	who = w.addCustomer("acme")
	for _, f := range funds {
		f.ID, f.Customer, f.Name = ledgertest.ID("fund"), who, "credit"
		w.do(kind.FundOpen, f)
	}
	event = w.use(who, "tokens", 60)
	w.use(who, "tokens", 40)
	w.goToDay(time.February, 2)
	w.bill(who, "2026-01")
	return w, who, event
}

func TestRefundIsNotLimitedByItsInvoice(t *testing.T) {
	w, who, event := newBilled(t)
	w.reverse(event, "twice")
	w.goToDay(time.March, 2)
	wantLines(t, w.wantNet(who, "2026-02", "-3.00"), "reversed usage of INV-000001: -3.00")
	w.goToDay(time.April, 2)
	w.wantNet(who, "2026-03", "0.00")
}

func TestTrialThatIsBackdatedIntoAnInterimInvoiceIsRefunded(t *testing.T) {
	w := newWorld(t)
	who := w.addCustomer("acme")
	w.use(who, "tokens", 100)
	w.goToDay(time.January, 15)
	w.wantNet(who, "", "5.00", interimUntil(time.January, 10))
	w.do(kind.SubscriptionSet, kind.SubscriptionBody{
		ID: ledgertest.ID("first"), Customer: who, Plan: "pro", Change: kind.ChangeNow, Start: day(time.January, 1), TrialEnd: day(time.February, 1),
	})
	w.goToDay(time.February, 2)
	wantLines(t, w.wantNet(who, "2026-01", "-5.00"), "subscription change of INV-000001: -5.00")
}

func TestMonthWithoutAnInvoiceIsBilledOnce(t *testing.T) {
	w := newWorld(t)
	who := w.addCustomer("acme")
	w.use(who, "tokens", 100)
	w.goToDay(time.February, 2)
	w.use(who, "tokens", 20)
	wantLines(t, w.preview(who, ""))
	w.goToDay(time.March, 2)
	wantLines(t, w.wantNet(who, "2026-02", "6.00"), "not invoiced before: January 2026: 5.00")
	if r := must(w.service.IssueInvoice(t.Context(), w.request(who, "2026-01")))(t); !r.GetNothingToBill() || r.GetWarnings()[0].GetCode() != "already_billed" {
		t.Errorf("got %v for January, want nothing to bill", r)
	}
}

// January has no invoice. February's is old, and lacks two IDs, of which one is assigned before the upgrade.
func TestUpgradeBillsNothing(t *testing.T) {
	w := newWorldAt(t, level.V8)
	w.do(kind.PlanSet, kind.PlanBody{Name: "free", Version: 1, Currency: "EUR", Months: 1})
	who := w.addCustomer("acme")
	w.subscribeTo(who, "first", "free")
	w.use(who, "tokens", 100)
	w.goToDay(time.February, 2)
	w.useExternal("early", "tokens", 100)
	w.useExternal("late", "tokens", 200)
	w.goToDay(time.March, 2)
	w.issueByCalendar(who, time.February)
	w.assign("early")
	w.finalizeTo(level.Restatements)
	w.use(who, "tokens", 20)
	w.goToDay(time.April, 2)
	if inv, warnings := w.bill(who, "2026-03"); inv.Net != "1.00" || !strings.Contains(warnings, "feature level 9: January 2026;") {
		t.Errorf("got %s with the warnings %q, want 1.00, and January listed", inv.Net, warnings)
	}
	w.assign("late")
	w.goToDay(time.May, 2)
	wantLines(t, w.wantNet(who, "2026-04", "4.00"), "reassigned usage of INV-000001: 4.00")
}

func TestCreditNotesAndReversals(t *testing.T) {
	for reason, want := range map[string]string{invoicing.Goodwill + "outage": "-3.00", invoicing.UsageRefund + "twice": "-1.00"} {
		w, who, event := newBilled(t)
		w.do(kind.InvoiceCredit, kind.CreditNoteBody{Invoice: "INV-000001", Amount: 238, Reason: reason}) // 2 EUR and tax
		w.reverse(event, "twice")
		w.goToDay(time.March, 2)
		if inv, _ := w.bill(who, "2026-02"); inv.Net != want {
			t.Errorf("%s: got %s, want %s", reason, inv.Net, want)
		}
	}
}

func TestCreditNoteBetweenADraftAndItsIssueRefundsOnce(t *testing.T) {
	w, who, event := newBilled(t)
	w.reverse(event, "twice")
	w.goToDay(time.March, 2)
	draft := w.preview(who, "2026-02")
	w.do(kind.InvoiceCredit, kind.CreditNoteBody{Invoice: "INV-000001", Amount: 357, Reason: invoicing.UsageRefund + "twice"})
	must(w.issueEvent(t.Context(), must(must(invoicing.IssueRequest{Invoice: draft}.Body())(t).Encode())(t), invoicing.Pack(draft)))(t)
	w.goToDay(time.April, 2)
	wantLines(t, w.wantNet(who, "2026-03", "3.00"), "credit note of INV-000001: 3.00")
	w.goToDay(time.May, 2)
	w.wantNet(who, "2026-04", "0.00")
}

// wantUsageRefund checks whether January's invoice can get a credit note for usage.
func (w *world) wantUsageRefund(cents uint64, refusal string) {
	w.T.Helper()
	err := w.service.withSession(w.T.Context(), w.Tenant[:], nil, func(s *session) error {
		cretov1.RegisterInvoiceServiceServer(s.client, w.service)
		return invoicing.CheckUsageRefund(w.T.Context(), s.client, w.Tenant, must(s.record(w.T.Context(), "INV-000001"))(w.T), cents)
	})
	if (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
		w.T.Errorf("a note of %d cents: got %v, want %q", cents, err, refusal)
	}
}

func TestCreditNoteCannotRepeatARefund(t *testing.T) {
	for _, options := range [][]func(*cretov1.InvoiceOptions){nil, {leaveEarlier}} {
		w, who, event := newBilled(t)
		w.wantUsageRefund(1, "no refund is due")
		w.reverse(event, "twice")
		w.wantUsageRefund(357, "")
		w.do(kind.InvoiceCredit, kind.CreditNoteBody{Invoice: "INV-000001", Amount: 119, Reason: invoicing.UsageRefund + "twice"})
		w.wantUsageRefund(357, "only 2.38 EUR")
		w.goToDay(time.March, 2)
		w.bill(who, "2026-02", options...)
		w.wantUsageRefund(238, "no refund is due")
	}
	w, _, event := newBilled(t, kind.FundBody{Type: kind.Wallet, Amount: 1000})
	w.reverse(event, "twice")
	w.wantUsageRefund(357, "no refund is due")
}

func TestLateUsageAfterACreditNoteIsBilled(t *testing.T) {
	w, who, event := newBilled(t)
	w.reverse(event, "twice")
	w.do(kind.InvoiceCredit, kind.CreditNoteBody{Invoice: "INV-000001", Amount: 357, Reason: invoicing.UsageRefund + "twice"})
	w.useAt(day(time.January, 31), who, "tokens", 20)
	w.goToDay(time.March, 2)
	w.wantNet(who, "2026-02", "1.00")
	w.useAt(day(time.January, 31), who, "tokens", 10)
	w.goToDay(time.April, 2)
	w.wantNet(who, "2026-03", "0.50")
}

func TestRestatementKeepsTheTaxOfItsInvoice(t *testing.T) {
	for percent, total := range map[string]string{"": "6.43", "7": "7.13", "19": "8.33"} { // 10 EUR with that tax, less 3.57
		w, who, event := newBilled(t)
		w.reverse(event, "twice")
		w.use(who, "tokens", 200)
		w.goToDay(time.March, 2)
		inv := w.wantNet(who, "2026-02", "7.00", func(o *cretov1.InvoiceOptions) {
			if o.Taxes[0].Percent = percent; percent == "" {
				o.Taxes[0].Name = "none"
			}
		})
		if w.wantVerified(inv, "7.00"); inv.Total != total {
			t.Errorf("with tax %q: got the total %s, want %s", percent, inv.Total, total)
		}
		w.use(who, "tokens", 20)
		w.goToDay(time.April, 2)
		if next, _ := w.bill(who, "2026-03", func(o *cretov1.InvoiceOptions) { o.Taxes = nil }); len(next.Taxes) != min(1, len(percent)) {
			t.Errorf("with tax %q: the next invoice has the taxes %v", percent, next.Taxes)
		}
	}
}

func TestFirstInvoiceOfASellerWithTaxNeedsRates(t *testing.T) {
	w, _, _ := newBilled(t)
	who := w.addCustomer("new")
	w.use(who, "tokens", 100)
	req := w.request(who, "2026-02")
	req.Options.Taxes = nil
	w.parse(w.service.PreviewInvoice(t.Context(), req))
	w.goToDay(time.March, 2)
	if _, err := w.service.IssueInvoice(t.Context(), req); err == nil || !strings.Contains(err.Error(), "needs its tax rates") {
		t.Errorf("got %v, want a refusal", err)
	}
	w.wantNet(who, "2026-02", "5.00")
}

func (w *world) wantStopped(who nhi.ID, period, why string) {
	w.T.Helper()
	if _, err := w.service.IssueInvoice(w.T.Context(), w.request(who, period)); err == nil || !strings.Contains(err.Error(), why) {
		w.T.Errorf("invoice for %s: got %v, want an error with %q", period, err, why)
	}
}

func TestCreditNoteThatMayBeARefundStopsItsCustomer(t *testing.T) {
	for _, cents := range []uint64{100, 357, 500} { // the refund is 3.57 EUR with tax
		w, who, event := newBilled(t)
		w.do(kind.InvoiceCredit, kind.CreditNoteBody{Invoice: "INV-000001", Amount: cents, Reason: "counted twice"})
		w.goToDay(time.March, 2)
		w.use(who, "tokens", 20)
		w.goToDay(time.April, 2)
		w.wantNet(who, "2026-03", "1.00")
		w.reverse(event, "twice")
		w.goToDay(time.May, 2)
		w.wantStopped(who, "2026-04", "credit note CN-000001")
		w.wantNet(who, "2026-04", "0.00", leaveEarlier)
	}
}

func TestCreditNoteOfTheInvoiceThatBilledLateUsageStopsItsCustomer(t *testing.T) {
	w, who, _ := newBilled(t)
	late := w.useAt(day(time.January, 31), who, "tokens", 60)
	w.goToDay(time.March, 2)
	w.wantNet(who, "2026-02", "3.00")
	w.do(kind.InvoiceCredit, kind.CreditNoteBody{Invoice: "INV-000002", Amount: 357, Reason: "twice"})
	w.reverse(late, "twice")
	w.goToDay(time.April, 2)
	w.wantStopped(who, "2026-03", "credit note CN-000001")
}

func TestNegativeUsageWithoutAPriceStopsItsCustomer(t *testing.T) {
	w := newWorld(t)
	who := w.addCustomer("acme")
	w.do(kind.MeterDefine, kind.MeterBody{Name: "parcels", Version: 1, Unit: "parcel", Aggregation: kind.Sum, Negative: true})
	w.movePlan(who, w.sell("shipping", 1, "meter: parcels, where: {region: [eu]}, tiers: [{price: 1}]"), kind.SubscriptionBody{Change: kind.ChangeNow})
	w.use(who, "parcels", 100, kind.Dim{Name: "region", Value: "eu"})
	w.use(who, "parcels", 0, kind.Dim{Name: "region", Value: "EU"}, kind.NegativeDim("parcels", 40))
	w.goToDay(time.February, 2)
	w.wantStopped(who, "2026-01", "some usage has no price")
}

func TestMonthBeforeThePricesStopsItsCustomer(t *testing.T) {
	w := newWorld(t)
	who := w.addCustomer("acme")
	book := w.activate("{id: later, currency: EUR, effective: 2026-02-01, charges: [{id: only, meter: tokens, tiers: [{price: 1}]}]}")
	w.movePlan(who, book, kind.SubscriptionBody{Change: kind.ChangeNow})
	w.use(who, "tokens", 100)
	w.goToDay(time.February, 2)
	w.use(who, "tokens", 20)
	w.goToDay(time.March, 2)
	if _, err := w.service.IssueInvoice(t.Context(), w.request(who, "2026-02")); err == nil || !strings.Contains(err.Error(), "January 2026") {
		t.Errorf("got %v, want an error about January", err)
	}
	if inv, _ := w.bill(who, "2026-02", leaveEarlier); inv.Net != "20.00" {
		t.Errorf("got %s without January, want 20.00", inv.Net)
	}
	w.use(who, "tokens", 3)
	w.goToDay(time.April, 2)
	w.wantNet(who, "2026-03", "3.00")
}

func TestDifferenceThatIsLeftStaysLeft(t *testing.T) {
	w, who, event := newBilled(t)
	w.reverse(event, "refunded in cash")
	w.goToDay(time.March, 2)
	w.wantNet(who, "2026-02", "0.00", leaveEarlier)
	w.reverse(event+1, "twice")
	w.goToDay(time.April, 2)
	w.wantNet(who, "2026-03", "-2.00")
}

func TestMonthWithoutADocumentStopsItsCustomer(t *testing.T) {
	w := newWorld(t)
	who := w.addCustomer("acme")
	event := w.use(who, "tokens", 60)
	w.goToDay(time.February, 2)
	w.issueAsIs(w.preview(who, "2026-01"))
	w.reverse(event, "twice")
	w.goToDay(time.March, 2)
	if _, err := w.service.IssueInvoice(t.Context(), w.request(who, "2026-02")); err == nil || !strings.Contains(err.Error(), "does not store the document of invoice INV-000001") {
		t.Errorf("got %v, want an error about the document", err)
	}
	w.bill(who, "2026-02", leaveEarlier)
	w.use(who, "tokens", 20)
	w.goToDay(time.April, 2)
	w.wantNet(who, "2026-03", "1.00")
}

func TestAssignedUsageWithoutAPriceStopsItsCustomer(t *testing.T) {
	w := newWorld(t)
	who := w.addCustomer("acme")
	w.subscribeTo(who, "first", "pro")
	w.useExternal("late", "disk", 7)
	w.goToDay(time.February, 2)
	w.issue(who, "2026-01")
	w.assign("late")
	w.goToDay(time.March, 2)
	if _, err := w.service.IssueInvoice(t.Context(), w.request(who, "2026-02")); err == nil || !strings.Contains(err.Error(), "7 of disk") {
		t.Errorf("got %v, want an error about the usage without a price", err)
	}
}

// January empties the wallet, and buys 4 EUR of new credit.
func TestCreditThatWasSoldStaysSold(t *testing.T) {
	w, who, event := newBilled(t, kind.FundBody{Type: kind.Wallet, Amount: 400, TopUpBelow: 100, TopUpTo: 400})
	w.reverse(event, "twice")
	w.goToDay(time.March, 2)
	if left := w.wantNet(who, "2026-02", "-1.00").Balances[0].Closing; left.String() != "6" {
		t.Errorf("got a balance of %s, want 6", left)
	}
}

func TestDifferenceInASettledTermIsMoney(t *testing.T) {
	w, who, event := newBilled(t, kind.FundBody{Type: kind.Postpaid, Amount: 400, Start: day(time.January, 1), End: day(time.February, 1)})
	w.reverse(event, "twice")
	w.goToDay(time.March, 2)
	w.wantNet(who, "2026-02", "-1.00") // down to the commitment
}

func TestReversedLevelIsRefundedForEachMonth(t *testing.T) {
	w := newWorld(t)
	w.do(kind.MeterDefine, kind.MeterBody{Name: "peak", Version: 2, Unit: "unit", Aggregation: kind.Sum, Recurring: true})
	who := w.addCustomer("acme")
	event := w.use(who, "peak", 30)
	w.use(who, "peak", 10)
	w.goToDay(time.March, 2)
	w.wantNet(who, "2026-01", "4.00")
	w.wantNet(who, "2026-02", "4.00")
	w.reverse(event, "never used")
	w.goToDay(time.April, 2)
	wantLines(t, w.wantNet(who, "2026-03", "-5.00"), "reversed usage of INV-000001: -3.00", "effect of other invoices on INV-000002: -3.00")
}

func TestWrongRestatementDoesNotVerify(t *testing.T) {
	for name, forge := range map[string]func(*invoice.Invoice){
		"amount": func(inv *invoice.Invoice) {
			inv.Terms.Restated[0].Owed, inv.Lines[0].Amount, inv.Net, inv.Taxes, inv.Total = price.Int(4), "-1.00", "-1.00", nil, "-1.00"
		},
		"reversal": func(inv *invoice.Invoice) { inv.Terms.Restated[0].Terms.Reversed = []uint64{1} },
	} {
		w, who, event := newBilled(t)
		w.reverse(event, "twice")
		w.goToDay(time.March, 2)
		inv := w.preview(who, "2026-02")
		forge(inv)
		w.issueAsIs(inv)
		if _, err := w.check(inv, w.evidence(inv)); err == nil {
			t.Errorf("the invoice verifies with a wrong %s", name)
		}
	}
}

// newCreditor has 3.57 EUR of credit from February's invoice, with tax. March's total is 1.19.
func newCreditor(t *testing.T) (w *world, who nhi.ID, march *invoice.Invoice) {
	w, who, event := newBilled(t)
	w.reverse(event, "twice")
	w.goToDay(time.March, 2)
	w.issue(who, "2026-02")
	w.use(who, "tokens", 20)
	w.goToDay(time.April, 2)
	march = w.issue(who, "2026-03")
	w.use(who, "tokens", 100)
	w.goToDay(time.May, 2)
	return w, who, march
}

func TestNegativeTotalIsCredit(t *testing.T) {
	move := func(name, number string) func(*world) {
		return func(w *world) { w.do(name, kind.MoveBody{Number: number, Reason: "test"}) }
	}
	for name, c := range map[string]struct {
		before func(*world)
		due    string // of April's 5.95 EUR
	}{
		"the rest is used":     {func(*world) {}, "3.57"},
		"the rest is paid out": {move(kind.InvoicePay, "INV-000002"), ""},
		"March is credited": {func(w *world) {
			w.do(kind.InvoiceCredit, kind.CreditNoteBody{Invoice: "INV-000003", Amount: 119, Reason: "goodwill"})
		}, "2.38"},
	} {
		w, who, march := newCreditor(t)
		c.before(w)
		april := w.issue(who, "2026-04")
		if march.AmountDue() != "0.00" || april.AmountDue() != c.due {
			t.Errorf("%s: got %q and %q due, want 0.00 and %q", name, march.AmountDue(), april.AmountDue(), c.due)
		}
		if _, unchecked := w.verifyWith(march, nil); !strings.Contains(unchecked, "credit has paid 1.19") {
			t.Errorf("%s: got the unchecked inputs %q, want the credit", name, unchecked)
		}
	}
}

func TestInvoiceWhoseCreditIsUsedStays(t *testing.T) {
	w, _, march := newCreditor(t)
	void := kind.MoveBody{Number: "INV-000002", Reason: "wrong"}
	if r := w.Submit(w.Event(w.Authority, kind.InvoiceVoid, void))[0]; r.Outcome.Accepted() {
		t.Error("the invoice is void, although a later one has used its credit")
	}
	w.void(march)
	w.do(kind.InvoiceVoid, void)
}

func TestNegativeTotalOfLevel8IsNoCredit(t *testing.T) {
	w := newWorldAt(t, level.V8)
	who := w.addCustomer("acme")
	event := w.use(who, "tokens", 60)
	w.goToDay(time.February, 2)
	w.issue(who, "2026-01")
	w.reverse(event, "twice")
	w.goToDay(time.March, 2)
	w.wantNet(who, "2026-02", "-3.00")
	w.finalizeTo(level.CustomerCredit)
	w.use(who, "tokens", 20)
	w.goToDay(time.April, 2)
	if inv := w.issue(who, "2026-03"); inv.Details.Credit != "" {
		t.Errorf("got a credit of %s, want none", inv.Details.Credit)
	}
}

// At level 8, the cancellation takes effect after the period, whose last 17 days are charged.
func TestCancellationInATrialVerifiesByItsOwnLevel(t *testing.T) {
	for active, want := range map[uint32]string{level.V8: "18.00", level.TrialEnds: "1.00"} {
		w := newWorldAt(t, level.V8)
		who := w.addCustomer("acme")
		w.do(kind.SubscriptionSet, kind.SubscriptionBody{ID: ledgertest.ID("first"), Customer: who, Plan: "pro", Change: kind.ChangeNow, TrialEnd: day(time.January, 15)})
		if active != level.V8 {
			w.finalizeTo(active)
		}
		w.do(kind.SubscriptionCancel, kind.StandingBody{Subscription: ledgertest.ID("first"), Change: kind.ChangeNext})
		if active == level.V8 {
			w.finalizeTo(level.TrialEnds)
		}
		w.goToDay(time.January, 20)
		w.use(who, "peak", 10)
		w.goToDay(time.February, 2)
		w.wantNet(who, "2026-01", want)
	}
}

func TestMonthThatStripeHasBilledIsNotBilledAgain(t *testing.T) {
	w := newWorld(t)
	who := w.addCustomer("acme")
	w.do(kind.StripeSet, kind.StripeSetBody{Meters: []kind.StripeMeter{{Meter: "tokens", Event: "tokens"}}})
	w.do(kind.StripeCustomer, kind.StripeCustomerBody{Customer: who, Stripe: "cus_1"})
	w.use(who, "tokens", 100)
	w.do(kind.StripeCustomer, kind.StripeCustomerBody{Customer: who})
	w.goToDay(time.February, 2)
	w.use(who, "tokens", 20)
	w.goToDay(time.March, 2)
	if inv, warnings := w.bill(who, "2026-02"); inv.Net != "1.00" || !strings.Contains(warnings, "January 2026 has no invoice and is not billed") {
		t.Errorf("got %s with the warnings %q, want 1.00 and one about January", inv.Net, warnings)
	}
}

func TestCanceledCustomerIsSkipped(t *testing.T) {
	w := newWorld(t)
	w.activate(strings.Replace(testBook, "id: standard", "id: other", 1))
	w.do(kind.PlanSet, kind.PlanBody{Name: "booked", Version: 1, Currency: "EUR", Months: 1, Book: w.book.Hash()})
	who := w.addCustomer("acme")
	w.subscribeTo(who, "first", "booked")
	w.changeTo("")
	w.goToDay(time.March, 2)
	if r := must(w.service.IssueInvoice(t.Context(), w.request(who, "2026-02")))(t); !r.GetNothingToBill() {
		t.Errorf("got %v, want nothing to bill", r)
	}
}
