package invoiceapi

import (
	"encoding/json"
	"fmt"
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

// bill issues an invoice that the cluster must accept and that must verify, and returns its warnings.
// It first uses up w.recorded.
func (w *world) bill(who nhi.ID, period string, edits ...func(*cretov1.InvoiceOptions)) (inv *invoice.Invoice, warnings string) {
	w.T.Helper()
	req := w.request(who, period)
	for _, edit := range edits {
		edit(req.Options)
	}
	var r *cretov1.InvoiceResult
	if len(w.recorded) > 0 {
		inv, r = w.issueRecorded(req)
	} else {
		if err := w.screen(w.parse(w.service.PreviewInvoice(w.T.Context(), req))); err != nil {
			w.T.Errorf("the cluster refuses its own draft: %v", err)
		}
		r = must(w.service.IssueInvoice(w.T.Context(), req))(w.T)
		inv = w.parse(r, nil)
	}
	w.checkWithEarlier(inv)
	for _, p := range r.GetWarnings() {
		if p.GetCode() != "ceiling" { // of all tokens without a model
			warnings += fmt.Sprintln(p.GetCode()+":", p.GetMessage())
		}
	}
	return inv, warnings
}

// wantNet bills a period, which must give no warning.
func (w *world) wantNet(who nhi.ID, period, want string, edits ...func(*cretov1.InvoiceOptions)) *invoice.Invoice {
	w.T.Helper()
	inv, warnings := w.bill(who, period, edits...)
	if inv.Net != want || warnings != "" {
		w.T.Errorf("invoice from %s: got %s with the warnings %q, want %s; fees %+v", inv.From, inv.Net, warnings, want, inv.Terms.Fees)
	}
	return inv
}

func wantUnsettled(t *testing.T, warnings string, about *invoice.Invoice) {
	t.Helper()
	if !strings.Contains(warnings, "unsettled_change") || !strings.Contains(warnings, about.Details.Number) {
		t.Errorf("got the warnings %q, want unsettled_change about %s", warnings, about.Details.Number)
	}
}

func interimUntil(month time.Month, n int) func(*cretov1.InvoiceOptions) {
	return func(o *cretov1.InvoiceOptions) { o.FromNs, o.ToNs, o.Interim = new(day(month, 1)), day(month, n), true }
}

func (w *world) backdate(who nhi.ID, plan string, start int64) {
	w.do(kind.SubscriptionSet, kind.SubscriptionBody{ID: ledgertest.ID("first"), Customer: who, Plan: plan, Change: kind.ChangeNow, Start: start})
}

func (w *world) void(inv *invoice.Invoice) {
	w.do(kind.InvoiceVoid, kind.MoveBody{Number: inv.Details.Number, Reason: "wrong address"})
}

// The period from 20 January costs 31 EUR. Its 100 tokens cover January's 60, which were billed at
// 3 EUR, and 40 of February's 60.
func TestBackdatedSubscriptionIsSettled(t *testing.T) {
	for _, active := range []uint32{level.V7, level.V8} {
		t.Run(fmt.Sprint("level ", active), func(t *testing.T) {
			acrossUpgrade(t, func(t *testing.T, recorded []json.RawMessage) {
				w := newWorldAt(t, active)
				w.recorded = recorded
				who := w.addCustomer("acme")
				w.goToDay(time.January, 25)
				w.use(who, "tokens", 60)
				w.goToDay(time.February, 2)
				january := w.wantNet(who, "2026-01", "3.00")
				if active == level.V7 {
					w.finalize()
				}
				w.backdate(who, "pro", day(time.January, 20))
				w.use(who, "tokens", 60)
				w.goToDay(time.April, 2)
				if got := w.draftFromExport(who, w.export(day(time.February, 1), day(time.March, 1))).Net; got != "60.00" {
					t.Errorf("got %s from an export, want 60.00", got)
				}
				own, refusal := w.issueByCalendar(who, time.February)
				if refusal == "" {
					t.Errorf("the release's own draft of %s is not refused", own.Net)
				}
				w.void(own)
				w.wantNet(who, "2026-02", "60.00")
				w.wantNet(who, "2026-03", "31.00")
				w.void(january)
				w.wantNet(who, "2026-01", "3.00")
			})
		})
	}
}

// A plan with a price book makes the book's fixed price of 7 EUR due, and has a fee of 31 EUR.
func TestBackdatedSubscriptionOwesFeesAndFixedPrices(t *testing.T) {
	for _, interim := range []bool{false, true} {
		t.Run(fmt.Sprint("interim ", interim), func(t *testing.T) {
			acrossUpgrade(t, func(t *testing.T, recorded []json.RawMessage) {
				w := newWorld(t)
				w.recorded = recorded
				w.book = w.activate("id: fixed\ncurrency: EUR\neffective: 2026-01-01\ncharges: [{id: all, meter: tokens, tiers: [{price: 0.05}]}, {id: support, meter: support, advance: true, tiers: [{flat: 7}]}]")
				w.do(kind.PlanSet, kind.PlanBody{Name: "fixed", Version: 1, Currency: "EUR", Months: 1, Book: w.book.Hash(), Fees: []kind.Fee{{Name: "base", Amount: 3100}}})
				book := func(o *cretov1.InvoiceOptions) { o.BookId = "fixed" }
				who := w.addCustomer("acme")
				w.goToDay(time.January, 5)
				w.use(who, "tokens", 60)
				if interim {
					w.goToDay(time.January, 15)
					w.wantNet(who, "", "3.00", book, interimUntil(time.January, 10))
					w.backdate(who, "fixed", day(time.January, 3))
					w.goToDay(time.February, 2)
					w.wantNet(who, "2026-01", "38.00", book)
					return
				}
				w.goToDay(time.February, 2)
				w.wantNet(who, "2026-01", "3.00", book)
				w.backdate(who, "fixed", day(time.January, 3))
				w.goToDay(time.March, 2)
				w.wantNet(who, "2026-02", "76.00", book)
			})
		})
	}
}

func TestBackdatingIntoAMonthWithoutAnInvoiceIsReported(t *testing.T) {
	w := newWorld(t)
	who := w.addCustomer("acme")
	w.goToDay(time.February, 2)
	w.backdate(who, "pro", day(time.January, 20))
	w.goToDay(time.March, 2)
	if _, warnings := w.bill(who, "2026-02"); !strings.Contains(warnings, "has fees between 2026-01-20") {
		t.Errorf("got the warnings %q, want one about January's fee", warnings)
	}
	w.wantNet(who, "2026-01", "31.00")
}

// No later invoice would settle a change from before the invoice was issued.
func TestDraftFromBeforeABackdatedSubscriptionIsRefused(t *testing.T) {
	for name, plan := range map[string]kind.PlanBody{
		"fees":   {Fees: []kind.Fee{{Name: "base", Amount: 3100}}},
		"a peak": {Included: []kind.Included{{Meter: "peak", Amount: 10}}},
	} {
		w := newWorld(t)
		plan.Name, plan.Version, plan.Currency, plan.Months = "other", 1, "EUR", 1
		w.do(kind.PlanSet, plan)
		who := w.addCustomer("acme")
		w.use(who, "peak", 60)
		w.goToDay(time.February, 2)
		draft := w.preview(who, "2026-01")
		w.backdate(who, "other", day(time.January, 20))
		if refusal := w.screen(draft); refusal == nil || !strings.Contains(refusal.Error(), "since the draft was made") {
			t.Errorf("%s: got the refusal %v, want one that names the change", name, refusal)
		}
	}
}

// The plan has no fees, so only the trial differs between the drafts.
func TestDraftFromBeforeATrialChangeIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		before, after int64
		stale         bool
	}{
		"added":                    {0, day(time.January, 20), true},
		"extended":                 {day(time.January, 10), day(time.January, 20), true},
		"shortened":                {day(time.January, 20), day(time.January, 10), true},
		"extended after the month": {day(time.February, 4), day(time.February, 20), false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.do(kind.PlanSet, kind.PlanBody{Name: "usage", Version: 1, Currency: "EUR", Months: 1})
			who := w.addCustomer("acme")
			setTrial := func(end int64) {
				w.do(kind.SubscriptionSet, kind.SubscriptionBody{ID: ledgertest.ID("first"), Customer: who, Plan: "usage", Change: kind.ChangeProrated, TrialEnd: end})
			}
			w.goToDay(time.January, 5)
			setTrial(c.before)
			w.goToDay(time.January, 12)
			w.use(who, "tokens", 160)
			w.goToDay(time.February, 2)
			draft := w.preview(who, "2026-01")
			setTrial(c.after)
			if refusal := w.screen(draft); (refusal != nil) != c.stale {
				t.Errorf("the old draft: got the refusal %v, want one: %v", refusal, c.stale)
			}
			if refusal := w.screen(w.preview(who, "2026-01")); refusal != nil {
				t.Errorf("a new draft: got the refusal %v, want none", refusal)
			}
		})
	}
}

// January's invoice includes 100 of 150 tokens. On 5 February, a cancellation leaves the period 55
// and refunds 14 EUR. An upgrade gives it 55 + 181 and costs 42 EUR, besides the next period's 124.
func TestChangeAfterAnInvoiceOfLevel7(t *testing.T) {
	for plan, want := range map[string]string{
		"":      "-6.75",  // 45 tokens of January, and February's 100
		"large": "164.20", // 50 tokens back, and 14 of February's 100
	} {
		t.Run("to "+plan, func(t *testing.T) {
			acrossUpgrade(t, func(t *testing.T, recorded []json.RawMessage) {
				w := newWorldAt(t, level.V7)
				w.recorded = recorded
				w.do(kind.PlanSet, kind.PlanBody{
					Name: "large", Version: 1, Currency: "EUR", Months: 1, Fees: []kind.Fee{{Name: "base", Amount: 12400}}, Included: []kind.Included{{Meter: "tokens", Amount: 400}},
				})
				who := w.addCustomer("acme")
				w.goToDay(time.January, 20)
				w.subscribeTo(who, "first", "pro")
				w.use(who, "tokens", 150)
				w.goToDay(time.February, 2)
				w.wantNet(who, "2026-01", "33.50")
				w.finalize()
				w.use(who, "tokens", 100)
				w.goToDay(time.February, 5)
				w.changeTo(plan)
				w.goToDay(time.March, 2)
				w.wantNet(who, "2026-02", want)
			})
		})
	}
}

// January costs 38.50 EUR before the cancellation, which adds 6.75 and refunds 14. The discount does
// not apply to February's negative amount.
func TestChangeCountsOnceWhicheverInvoiceIsBilledAgain(t *testing.T) {
	for percent, want := range map[string]string{"": "31.25", "20": "22.2"} {
		t.Run("discount "+percent, func(t *testing.T) {
			acrossUpgrade(t, func(t *testing.T, recorded []json.RawMessage) {
				w, who, _ := newSubscriber(t, nil)
				w.recorded = recorded
				bill := func(i int) (*invoice.Invoice, string) {
					return w.bill(who, fmt.Sprint("2026-0", i+1), func(o *cretov1.InvoiceOptions) {
						if percent != "" {
							o.Discounts = []*cretov1.InvoiceRate{{Name: "loyalty", Percent: percent}}
						}
					})
				}
				var issued [2]*invoice.Invoice
				issued[0], _ = bill(0)
				w.goToDay(time.February, 5)
				w.changeTo("")
				w.goToDay(time.March, 2)
				issued[1], _ = bill(1)
				for step, i := range []int{0, 0, 1, 0, 1, 1} {
					w.void(issued[i])
					exported := w.draftFromExport(who, w.export(day(time.Month(i+1), 1), day(time.Month(i+2), 1)))
					var warnings string
					issued[i], warnings = bill(i)
					if sum := price.MustParse(issued[0].Net).Add(price.MustParse(issued[1].Net)); sum.String() != want || warnings != "" {
						t.Fatalf("step %d: got %s in all with the warnings %q, want %s", step, sum, warnings, want)
					}
					if percent == "" && exported.Net != issued[i].Net {
						t.Errorf("step %d: got %s from an export, want %s", step, exported.Net, issued[i].Net)
					}
				}
			})
		})
	}
}

// A wallet pays the 6.75 EUR on February's invoice, and then all 14.25 of January's usage.
func TestChangeThatCreditHasPaidIsTakenBack(t *testing.T) {
	w, who, _ := newSubscriber(t, nil)
	january := w.wantNet(who, "2026-01", "38.50")
	w.goToDay(time.February, 5)
	w.changeTo("")
	w.do(kind.FundOpen, kind.FundBody{ID: ledgertest.ID("fund"), Customer: who, Name: "credit", Type: kind.Wallet, Amount: 5000})
	w.goToDay(time.March, 2)
	w.wantNet(who, "2026-02", "-14.00")
	w.void(january)
	if left := w.wantNet(who, "2026-01", "24.25").Balances[0].Closing; left.String() != "29" {
		t.Errorf("got a balance of %s, want 29", left)
	}
}

// The cancellation is below level 8, so January keeps the 100 tokens that it included.
func TestChangeBelowLevel8IsReportedOnce(t *testing.T) {
	w := newWorldAt(t, level.V7)
	who := w.addCustomer("acme")
	w.goToDay(time.January, 20)
	w.subscribeTo(who, "first", "pro")
	tokens := w.use(who, "tokens", 150)
	w.goToDay(time.February, 5)
	january := w.wantNet(who, "2026-01", "33.50")
	w.changeTo("")
	w.goToDay(time.March, 2)
	w.wantNet(who, "2026-02", "-14.00")
	w.finalize()
	w.use(who, "tokens", 100)
	w.goToDay(time.April, 2)
	_, warnings := w.bill(who, "2026-03")
	wantUnsettled(t, warnings, january)
	w.use(who, "tokens", 100)
	w.reverse(tokens, "test traffic")
	w.goToDay(time.May, 2)
	w.wantNet(who, "2026-04", "2.50")
}

func TestChangeThatCannotBeTakenBackIsReported(t *testing.T) {
	for _, obstacle := range []string{"reversed usage", "no document"} {
		t.Run(obstacle, func(t *testing.T) {
			w, who, tokens := newSubscriber(t, nil)
			january, _ := w.bill(who, "2026-01")
			w.goToDay(time.February, 5)
			if w.changeTo(""); obstacle == "reversed usage" {
				w.reverse(tokens, "test traffic")
			}
			w.goToDay(time.March, 2)
			february := w.preview(who, "2026-02")
			if obstacle == "no document" {
				w.issueAsIs(february)
			} else {
				february, _ = w.bill(who, "2026-02")
			}
			want := price.MustParse(january.Net).Add(price.MustParse(february.Net))
			w.void(january)
			january, warnings := w.bill(who, "2026-01")
			wantUnsettled(t, warnings, february)

			w.void(february) // as the warning advises
			february, warnings = w.bill(who, "2026-02")
			got := price.MustParse(january.Net).Add(price.MustParse(february.Net))
			for _, f := range february.Terms.Fees { // the rest is for a credit note
				if f.Adjusts != nil {
					got = got.Add(price.MustParse(f.Price)).Sub(price.MustParse(f.Amount))
				}
			}
			if !got.Equal(want) || strings.Contains(warnings, "unsettled_change") {
				t.Errorf("got %s in all with the warnings %q, want %s", got, warnings, want)
			}
		})
	}
}

func TestChangeAfterAnInterimInvoiceWithoutADocumentIsReported(t *testing.T) {
	for _, start := range []int{1, 3} { // only the second invoice states periods
		for _, change := range []bool{false, true} {
			w := newWorld(t)
			who := w.addCustomer("acme")
			w.goToDay(time.January, start)
			w.subscribeTo(who, "first", "pro")
			w.use(who, "tokens", 100)
			w.goToDay(time.January, 15)
			req := w.request(who, "")
			interimUntil(time.January, 10)(req.Options)
			interim := w.parse(w.service.PreviewInvoice(t.Context(), req))
			if w.issueAsIs(interim); change {
				w.changeTo("")
			}
			w.goToDay(time.February, 2)
			if _, warnings := w.bill(who, "2026-01"); change {
				wantUnsettled(t, warnings, interim)
			} else if warnings != "" {
				t.Errorf("got the warnings %q without a change", warnings)
			}
		}
	}
}

func TestDraftFromALogReportsAChangeOfAPeak(t *testing.T) {
	w := newWorld(t)
	w.do(kind.PlanSet, kind.PlanBody{Name: "peaks", Version: 1, Currency: "EUR", Months: 1, Included: []kind.Included{{Meter: "peak", Amount: 100}}})
	who := w.addCustomer("acme")
	w.goToDay(time.January, 20)
	w.subscribeTo(who, "first", "peaks")
	w.use(who, "peak", 150)
	w.goToDay(time.February, 5)
	january := w.issue(who, "2026-01")
	w.changeTo("")
	w.goToDay(time.March, 2)
	req := invoicing.DraftRequest{Log: w.export(day(time.February, 1), day(time.March, 1)), Book: w.book, Customer: &who}
	draft := func() (inv *invoice.Invoice, warnings string) {
		warnings = w.online(asIs, func(s *invoicing.Service) { inv = must(s.Draft(t.Context(), req))(t) })
		return inv, warnings
	}
	if _, warnings := draft(); !strings.Contains(warnings, january.Details.Number) {
		t.Errorf("got the warnings %q, want one that names January's invoice", warnings)
	}
	req.Earlier = []invoicing.Source{w.source(january)}
	if inv, warnings := draft(); inv.Net != "4.50" || strings.Contains(warnings, "not in the total") {
		t.Errorf("got %s with the warnings %q, want 4.50", inv.Net, warnings)
	}
}

// January's usage costs 7.50 EUR, and the cancellation adds 6.75. The invoice also refunds 14 EUR.
func TestOtherCreditPaysForAChange(t *testing.T) {
	contract := kind.FundBody{Type: kind.Prepaid, Amount: 750, Start: day(time.January, 1), End: day(time.December, 1), Overage: []kind.OverageTier{{Rate: 15000}}}
	for name, c := range map[string]struct {
		first     kind.FundBody
		second    kind.FundBody
		net, left string
	}{
		"January emptied the first":   {kind.FundBody{Type: kind.Wallet, Amount: 750}, kind.FundBody{Amount: 5000}, "-14.00", "43.25"},
		"February emptied the first":  {kind.FundBody{Type: kind.Wallet, Amount: 1750}, kind.FundBody{Amount: 5000}, "-14.00", "43.25"},
		"the second is too small":     {kind.FundBody{Type: kind.Wallet, Amount: 1750}, kind.FundBody{Amount: 500}, "-12.25", "0"},
		"the second has other meters": {kind.FundBody{Type: kind.Wallet, Amount: 1750}, kind.FundBody{Amount: 5000, Meters: []string{"calls"}}, "-7.25", "50"},
		"a contract is used up":       {contract, kind.FundBody{Amount: 5000}, "-14.00", "43.25"},
	} {
		t.Run(name, func(t *testing.T) {
			w, who, _ := newSubscriber(t, &c.first)
			w.bill(who, "2026-01")
			w.use(who, "tokens", 200)
			w.goToDay(time.February, 5)
			w.bill(who, "", interimUntil(time.February, 4))
			c.second.ID, c.second.Customer, c.second.Name, c.second.Type = ledgertest.ID("second"), who, "second", kind.Wallet
			w.do(kind.FundOpen, c.second)
			w.changeTo("")
			w.goToDay(time.March, 2)
			var left string
			for _, b := range w.wantNet(who, "2026-02", c.net).Balances {
				if b.Name == "second" {
					left = b.Closing.String()
				}
			}
			if left != c.left {
				t.Errorf("got %q left in the second wallet, want %s", left, c.left)
			}
		})
	}
}

// Credit has paid January's additional 6.75 EUR, so the contract's surcharge was never billed.
func TestRefundOfAChangeThatCreditHasPaidHasNoSurcharge(t *testing.T) {
	w, who, _ := newSubscriber(t, &kind.FundBody{
		Type: kind.Prepaid, Amount: 750, Start: day(time.January, 1), End: day(time.December, 1), Overage: []kind.OverageTier{{Rate: 20000}},
	})
	w.bill(who, "2026-01")
	w.do(kind.FundOpen, kind.FundBody{ID: ledgertest.ID("second"), Customer: who, Name: "second", Type: kind.Wallet, Amount: 5000})
	w.goToDay(time.February, 5)
	w.do(kind.SubscriptionPause, kind.StandingBody{Subscription: ledgertest.ID("first"), Change: kind.ChangeProrated})
	w.goToDay(time.February, 6)
	w.wantNet(who, "", "-14.00", interimUntil(time.February, 6))
	w.do(kind.SubscriptionResume, kind.StandingBody{Subscription: ledgertest.ID("first"), Change: kind.ChangeProrated})
	w.goToDay(time.March, 2)
	w.wantNet(who, "2026-02", "37.70") // 13 days and the next period, less 42 tokens and a peak of 42
}

// A trial frees no usage of a billing period that ended before its subscription was created.
func TestBackdatedTrialGivesTheSameSumWheneverItIsBilled(t *testing.T) {
	var sums []string
	for _, early := range []bool{false, true} {
		w := newWorld(t)
		who := w.addCustomer("acme")
		w.goToDay(time.January, 12)
		w.use(who, "tokens", 60)
		w.goToDay(time.February, 2)
		var january *invoice.Invoice
		if early {
			january = w.issue(who, "2026-01")
		}
		w.do(kind.SubscriptionSet, kind.SubscriptionBody{
			ID: ledgertest.ID("first"), Customer: who, Plan: "pro", Change: kind.ChangeNow, Start: day(time.January, 10), TrialEnd: day(time.January, 24),
		})
		if w.goToDay(time.March, 2); !early {
			january = w.issue(who, "2026-01")
		}
		sums = append(sums, price.MustParse(january.Net).Add(price.MustParse(w.issue(who, "2026-02").Net)).String())
	}
	if sums[1] != sums[0] {
		t.Errorf("got %s, want %s", sums[1], sums[0])
	}
}

// January's usage is 7.50 EUR, and an interim invoice has billed 10 EUR of February's before the change.
func TestOverageDoesNotDependOnWhenAChangeIsSettled(t *testing.T) {
	for _, contract := range []kind.FundType{kind.Prepaid, kind.Postpaid} {
		for _, amount := range []uint64{500, 1000} {
			for _, plan := range []string{"", "small", "large"} {
				bill := func(t *testing.T, early bool, recorded []json.RawMessage) string {
					w, who, _ := newSubscriber(t, &kind.FundBody{
						Type: contract, Amount: amount, Start: day(time.January, 1), End: day(time.December, 1),
						Overage: []kind.OverageTier{{UpTo: 600, Rate: 12000}, {Rate: 20000}},
					})
					w.recorded = recorded
					var sum price.Decimal
					issue := func(period string, edits ...func(*cretov1.InvoiceOptions)) invoice.Balance {
						inv, _ := w.bill(who, period, edits...)
						sum = sum.Add(price.MustParse(inv.Net))
						return inv.Balances[0]
					}
					w.use(who, "tokens", 200)
					if w.goToDay(time.February, 5); early {
						issue("2026-01")
						issue("", interimUntil(time.February, 4))
					}
					w.changeTo(plan)
					if w.goToDay(time.March, 2); !early {
						issue("2026-01")
					}
					b := issue("2026-02")
					return fmt.Sprintf("%s EUR, with %s left and %s of overage", sum, b.Closing, b.Over)
				}
				t.Run(fmt.Sprintf("%s contract of %d to %s", contract, amount, plan), func(t *testing.T) {
					want := bill(t, false, nil)
					acrossUpgrade(t, func(t *testing.T, recorded []json.RawMessage) {
						if got := bill(t, true, recorded); got != want {
							t.Errorf("got %s, want %s", got, want)
						}
					})
				})
			}
		}
	}
}

// January's 160 tokens cost 3 EUR after a trial until 10 January, and nothing in a longer one.
func TestTrialThatChangesAfterAnInvoiceIsReported(t *testing.T) {
	setTrial := func(w *world, who nhi.ID, start, end int64) {
		w.do(kind.SubscriptionSet, kind.SubscriptionBody{
			ID: ledgertest.ID("first"), Customer: who, Plan: "pro", Change: kind.ChangeProrated, Start: start, TrialEnd: end,
		})
	}
	begin := func(t *testing.T, trialEnd int64) (*world, nhi.ID) {
		w := newWorld(t)
		who := w.addCustomer("acme")
		if w.goToDay(time.January, 5); trialEnd != 0 {
			setTrial(w, who, 0, trialEnd)
		}
		w.goToDay(time.January, 12)
		w.use(who, "tokens", 160)
		return w, who
	}
	wantFree := func(t *testing.T, w *world, who nhi.ID) {
		t.Helper()
		if inv, warnings := w.bill(who, "2026-01"); len(inv.Items) > 0 || warnings != "" {
			t.Errorf("got the items %+v with the warnings %q, want neither", inv.Items, warnings)
		}
	}
	t.Run("extended after its end", func(t *testing.T) {
		w, who := begin(t, day(time.January, 10))
		w.goToDay(time.February, 2)
		january, _ := w.bill(who, "2026-01")
		setTrial(w, who, 0, day(time.February, 10))
		w.goToDay(time.April, 2)
		_, warnings := w.bill(who, "2026-02")
		wantUnsettled(t, warnings, january)
		w.wantNet(who, "2026-03", "31.00")
		w.void(january)
		wantFree(t, w, who)
	})
	t.Run("backdated into an interim invoice", func(t *testing.T) {
		w, who := begin(t, 0)
		w.goToDay(time.January, 20)
		interim := w.wantNet(who, "", "8.00", interimUntil(time.January, 15))
		setTrial(w, who, day(time.January, 10), day(time.January, 24))
		w.goToDay(time.February, 2)
		january, warnings := w.bill(who, "2026-01")
		wantUnsettled(t, warnings, interim)
		w.void(january)
		w.void(interim)
		wantFree(t, w, who)
	})
	t.Run("extended after its end, before the invoice", func(t *testing.T) {
		w, who := begin(t, day(time.January, 10))
		setTrial(w, who, 0, day(time.January, 20))
		w.goToDay(time.February, 2)
		if _, warnings := w.bill(who, "2026-01"); !strings.Contains(warnings, "not its fees from 2026-01-10") {
			t.Errorf("got the warnings %q, want one about the fees", warnings)
		}
		w.goToDay(time.March, 2)
		w.wantNet(who, "2026-02", "31.00")
	})
	t.Run("extended in time", func(t *testing.T) {
		w, who := begin(t, day(time.February, 4))
		w.goToDay(time.February, 2)
		w.bill(who, "2026-01")
		setTrial(w, who, 0, day(time.February, 10))
		w.goToDay(time.March, 2)
		if _, warnings := w.bill(who, "2026-02"); warnings != "" {
			t.Errorf("got the warnings %q, want none", warnings)
		}
	})
}

// The period from 15 January has 12 days after its trial. They cost 12 EUR, and include 39 tokens.
func TestUnitsAfterATrialCoverNoEarlierMonth(t *testing.T) {
	acrossUpgrade(t, func(t *testing.T, recorded []json.RawMessage) {
		w := newWorld(t)
		w.recorded = recorded
		who := w.addCustomer("acme")
		w.goToDay(time.January, 10)
		w.use(who, "tokens", 90)
		w.goToDay(time.January, 15)
		w.do(kind.SubscriptionSet, kind.SubscriptionBody{
			ID: ledgertest.ID("first"), Customer: who, Plan: "pro", Change: kind.ChangeNow, TrialEnd: day(time.February, 3),
		})
		w.goToDay(time.February, 2)
		w.wantNet(who, "2026-01", "16.50")
		w.goToDay(time.February, 12)
		w.use(who, "tokens", 90)
		w.goToDay(time.March, 2)
		w.wantNet(who, "2026-02", "33.55")
	})
}
