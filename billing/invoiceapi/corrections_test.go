package invoiceapi

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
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
				w.void(w.issueByCalendar(who, time.February))
				w.wantNet(who, "2026-02", "60.00")
				w.wantNet(who, "2026-03", "31.00")
				w.void(january)
				w.wantNet(who, "2026-01", "3.00")
			})
		})
	}
}

// A plan with a price book makes the book's fixed price of 7 EUR due, and has a fee of 31 EUR. Only an invoice
// of release 0.8 has the whole fixed price for 29 of January's days.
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
					w.wantNet(who, "2026-01", []string{"37.55", "37.55", "38.00"}[len(recorded)], book)
					return
				}
				w.goToDay(time.February, 2)
				w.wantNet(who, "2026-01", "3.00", book)
				w.backdate(who, "fixed", day(time.January, 3))
				w.goToDay(time.March, 2)
				w.wantNet(who, "2026-02", []string{"75.55", "76.00", "76.00"}[len(recorded)], book)
			})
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
				w, who, _ := newSubscriberAt(t, level.V8, nil) // without credit, invoices can be voided in any order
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
					march := w.preview(who, "2026-03") // it cancels what a void invoice of release 0.8 has left on the other
					if sum := price.Sum(price.MustParse(issued[0].Net), price.MustParse(issued[1].Net), price.MustParse(march.Net)); sum.String() != want || warnings != "" {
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

// The period from 15 January has 12 days after its trial. They cost 12 EUR, and include 39 tokens.
func TestUnitsAfterATrialCoverNoEarlierMonth(t *testing.T) {
	acrossUpgrade(t, func(t *testing.T, recorded []json.RawMessage) {
		w := newWorldAt(t, level.V8) // which bills the fee before the trial ends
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
