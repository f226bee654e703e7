package invoiceapi

import (
	"bytes"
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

// newSubscriber has used 150 tokens and a peak of 150 in the period from 20 January, which has 31
// days and includes 100 of each. The plans "small" and "large" include 10 and 400. It is 2 February.
func newSubscriber(t *testing.T, fund *kind.FundBody) (w *world, who nhi.ID, tokens uint64) {
	return newSubscriberAt(t, level.Supported, fund)
}

func newSubscriberAt(t *testing.T, active uint32, fund *kind.FundBody) (w *world, who nhi.ID, tokens uint64) {
	w = newWorldAt(t, active)
	for name, n := range map[string]uint64{"small": 10, "medium": 100, "large": 400} {
		w.do(kind.PlanSet, kind.PlanBody{
			Name: name, Version: 1, Currency: "EUR", Months: 1, Fees: []kind.Fee{{Name: "base", Amount: 31 * n}},
			Included: []kind.Included{{Meter: "peak", Amount: n}, {Meter: "tokens", Amount: n}},
		})
	}
	who = w.addCustomer("acme")
	if fund != nil {
		body := *fund
		body.ID, body.Customer, body.Name = ledgertest.ID("fund"), who, "credit"
		w.do(kind.FundOpen, body)
	}
	w.goToDay(time.January, 20)
	w.subscribeTo(who, "first", "medium")
	tokens = w.use(who, "tokens", 150)
	w.use(who, "peak", 150)
	w.goToDay(time.February, 2)
	return w, who, tokens
}

// changeTo makes a prorated change. Without a plan, it cancels.
func (w *world) changeTo(plan string) {
	if plan == "" {
		w.do(kind.SubscriptionCancel, kind.StandingBody{Subscription: ledgertest.ID("first"), Change: kind.ChangeProrated})
		return
	}
	w.do(kind.SubscriptionSet, kind.SubscriptionBody{ID: ledgertest.ID("first"), Plan: plan, Change: kind.ChangeProrated})
}

func TestSumOfInvoicesDoesNotDependOnWhenTheyAreIssued(t *testing.T) {
	start, end := day(time.January, 1), day(time.December, 1)
	for name, c := range map[string]struct {
		fund     *kind.FundBody
		discount string
		reverse  bool
	}{
		"money":                 {},
		"a discount":            {discount: "12.5"},
		"reversed usage":        {reverse: true},
		"a wallet for all":      {fund: &kind.FundBody{Type: kind.Wallet, Amount: 90000, Fees: true}},
		"a wallet for usage":    {fund: &kind.FundBody{Type: kind.Wallet, Amount: 9000}},
		"a wallet that empties": {fund: &kind.FundBody{Type: kind.Wallet, Amount: 900}},
		"a prepaid contract":    {fund: &kind.FundBody{Type: kind.Prepaid, Amount: 900, Start: start, End: end, Overage: []kind.OverageTier{{Rate: 15000}}}},
		"a postpaid contract":   {fund: &kind.FundBody{Type: kind.Postpaid, Amount: 9000, Start: start, End: end}},
	} {
		for _, plan := range []string{"", "small", "large"} {
			// bill returns the sum of the invoices, and the fund's last balance.
			bill := func(t *testing.T, early bool, recorded []json.RawMessage) string {
				w, who, tokens := newSubscriber(t, c.fund)
				w.recorded = recorded
				var sum, balance price.Decimal
				issue := func(period string) {
					inv, _ := w.bill(who, period, func(o *cretov1.InvoiceOptions) {
						if c.discount != "" {
							o.Discounts = []*cretov1.InvoiceRate{{Name: "loyalty", Percent: c.discount}}
						}
					})
					sum = sum.Add(price.MustParse(inv.Net))
					for _, f := range inv.Terms.Fees {
						if f.Adjusts != nil { // the rest is for a credit note
							sum = sum.Add(price.MustParse(f.Price)).Sub(price.MustParse(f.Amount))
						}
					}
					for _, b := range inv.Balances {
						balance = b.Closing
					}
				}
				if early {
					issue("2026-01")
				}
				w.goToDay(time.February, 5)
				w.changeTo(plan)
				if c.reverse {
					w.reverse(tokens, "test traffic")
				}
				w.goToDay(time.March, 2)
				w.use(who, "calls", 1)
				w.goToDay(time.April, 2)
				if !early {
					issue("2026-01")
				}
				issue("2026-02")
				issue("2026-03")
				return fmt.Sprintf("%s EUR and a balance of %s", sum, balance)
			}
			t.Run(name+"/to "+plan, func(t *testing.T) {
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

// checkWithEarlier verifies an invoice and the amounts of its adjustments.
func (w *world) checkWithEarlier(inv *invoice.Invoice) *invoicing.CheckResult {
	w.T.Helper()
	var earlier []invoicing.Source
	for _, f := range inv.Terms.Fees {
		if f.Adjusts != nil && !f.Adjusts.TakesBack {
			earlier = append(earlier, w.source(w.issued(invoicing.CorrectedInvoice(f))))
		}
	}
	return must(invoicing.New(invoicing.Config{}).Check(w.T.Context(), w.source(inv), earlier))(w.T)
}

func (w *world) source(inv *invoice.Invoice) invoicing.Source {
	e := must(invoicing.OpenEvidence(bytes.NewReader(w.evidence(inv)), inv, w.Trust()))(w.T)
	return invoicing.Source{Invoice: inv, Log: e, Book: e.Book}
}

// A cancellation on 5 February leaves 17 of 31 days, and so 55 of 100 units. The other 45 cost 2.25
// EUR in tokens and 4.50 EUR in peak, and 14 EUR of the fee are refunded.
func TestCancellationIsSettledByTheInvoiceOfItsTime(t *testing.T) {
	w, who, _ := newSubscriber(t, nil)
	w.recorded = recordedDrafts(t)
	january, _ := w.bill(who, "2026-01")
	w.goToDay(time.February, 5)
	w.changeTo("")
	w.goToDay(time.March, 2)

	if warnings, _ := w.verifyWith(january, asIs); warnings != "" {
		t.Errorf("got the warnings %q for an invoice that was right", warnings)
	}
	document := &cretov1.GetInvoiceDocumentRequest{Tenant: w.Tenant[:], Number: january.Details.Number}
	if warnings := must(w.service.GetInvoiceDocument(t.Context(), document))(t).GetWarnings(); len(warnings) > 0 {
		t.Errorf("got the warnings %v with its document", warnings)
	}
	if exported := w.draftFromExport(who, w.export(day(time.February, 1), day(time.March, 1))); exported.Net != "-7.25" {
		t.Errorf("got %s from an export, want -7.25", exported.Net)
	}
	w.void(w.issueByCalendar(who, time.February))

	february, _ := w.bill(who, "2026-02")
	_, unchecked := w.verifyWith(february, nil)
	if want := fmt.Sprintf("line %q (6.75)", invoice.ChangePrefix+january.Details.Number); february.Net != "-7.25" || !strings.Contains(unchecked, want) {
		t.Errorf("got %s with the unchecked inputs %q, want -7.25 and %s", february.Net, unchecked, want)
	}
}

// The subscription's periods are calendar months, so no invoice states them. The downgrade leaves
// January 49 + 6 of its 100 tokens.
func TestChangeAfterAnInterimInvoice(t *testing.T) {
	acrossUpgrade(t, func(t *testing.T, recorded []json.RawMessage) {
		w := newWorld(t)
		w.recorded = recorded
		w.do(kind.PlanSet, kind.PlanBody{Name: "small", Version: 1, Currency: "EUR", Months: 1, Included: []kind.Included{{Meter: "tokens", Amount: 10}}})
		who := w.addCustomer("acme")
		issue := func(from, to int64, interim bool) *invoice.Invoice {
			inv, _ := w.bill(who, "", func(o *cretov1.InvoiceOptions) { o.FromNs, o.ToNs, o.Interim = &from, to, interim })
			if warnings, _ := w.verifyWith(inv, asIs); strings.Contains(warnings, "wrong") {
				t.Errorf("got the warnings %q", warnings)
			}
			return inv
		}
		w.goToDay(time.January, 1)
		w.subscribeTo(who, "first", "pro")
		first := w.use(who, "tokens", 30)
		w.use(who, "tokens", 70)
		w.goToDay(time.January, 15)
		issue(day(time.January, 1), day(time.January, 10), true)
		w.changeTo("small")
		w.goToDay(time.February, 2)
		if inv := issue(day(time.January, 1), day(time.February, 1), false); inv.Net != "-13.75" {
			t.Errorf("got %s, want -13.75 for 45 tokens less 16 unused days", inv.Net)
		}
		w.reverse(first, "test traffic")
		w.use(who, "tokens", 110)
		w.goToDay(time.March, 2)
		if inv := issue(day(time.February, 1), day(time.March, 1), false); inv.Net != "3.50" {
			t.Errorf("got %s, want 3.50 for 100 tokens less 30 reversed ones", inv.Net)
		}
	})
}

func TestDraftFromBeforeAnotherInvoiceIsRefused(t *testing.T) {
	w, who, _ := newSubscriber(t, nil)
	w.goToDay(time.March, 2)
	draft := w.preview(who, "2026-02") // with a line for January
	w.issue(who, "2026-01")
	if refusal := w.screen(draft); refusal == nil || !strings.Contains(refusal.Error(), "INV-000001 was issued since the draft was made") {
		t.Errorf("got the refusal %v, want one that names the invoice", refusal)
	}
}
