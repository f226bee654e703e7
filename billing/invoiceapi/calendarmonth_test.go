package invoiceapi

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// screen returns the edge's refusal of an invoice, or nil.
func (w *world) screen(inv *invoice.Invoice) error {
	body := must(invoicing.IssueRequest{Invoice: inv}.Body())(w.T)
	event := &nhi.Event{Tenant: w.Tenant, Kind: kind.InvoiceIssue, Body: must(body.Encode())(w.T)}
	return w.service.Screen(w.T.Context(), event, []nhi.Addendum{{Data: invoicing.Pack(inv)}})
}

// The plan costs 31 EUR and has 100 units from the 20th. Another 100 units cost 5 EUR.
func TestStoredCorrectionVerifies(t *testing.T) {
	for name, c := range map[string]struct {
		january    uint64
		wallet     *kind.FundBody
		discount   string
		total      string
		correction string
	}{
		"units were left":         {total: "31.00"},
		"units were used":         {january: 100, total: "36.00", correction: "5.00"},
		"a discount":              {january: 100, discount: "10", total: "32.40", correction: "5.00"},
		"a wallet for everything": {january: 100, wallet: &kind.FundBody{Amount: 9000, Fees: true}, total: "0.00", correction: "5.00"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			who := w.addCustomer("acme")
			if b := c.wallet; b != nil {
				w.do(kind.FundOpen, kind.FundBody{ID: ledgertest.ID("wallet"), Customer: who, Name: "credit", Type: kind.Wallet, Amount: b.Amount, Fees: b.Fees})
			}
			w.goToDay(time.January, 20)
			w.subscribeTo(who, "first", "pro")
			if c.january > 0 {
				w.use(who, "tokens", c.january)
			}
			w.goToDay(time.February, 2)
			w.use(who, "tokens", 100)
			w.goToDay(time.March, 2)
			w.recorded = recordedDrafts(t)
			w.bill(who, "2026-01", withoutTax)
			inv, _ := w.bill(who, "2026-02", withoutTax, func(o *cretov1.InvoiceOptions) {
				if c.discount != "" {
					o.Discounts = []*cretov1.InvoiceRate{{Name: "loyalty", Percent: c.discount}}
				}
			})
			correction, _ := inv.Terms.Correction()
			if inv.Total != c.total || correction.Amount != c.correction {
				t.Errorf("got %s with the correction %q, want %+v", inv.Total, correction.Amount, c)
			}
			if warnings, _ := w.verifyWith(inv, asIs); warnings != "" {
				t.Errorf("got the warnings %q online", warnings)
			}
			if warnings, _ := w.verifyWith(inv, nil); warnings != "" && c.correction != "" {
				t.Errorf("got the warnings %q offline", warnings)
			}
		})
	}
}

func withoutTax(o *cretov1.InvoiceOptions) { o.Taxes = []*cretov1.InvoiceRate{{Name: "none"}} }

func asIs(cl invoicing.Client) invoicing.Client { return cl }

// newBusyCustomer has used up the period from 20 January, and then 100 more units on 2 February.
func newBusyCustomer(t *testing.T, recorded []json.RawMessage) (*world, nhi.ID) {
	w := newWorld(t)
	w.recorded = recorded
	who := w.addCustomer("acme")
	w.goToDay(time.January, 20)
	w.subscribeTo(who, "first", "pro")
	w.use(who, "tokens", 100)
	w.goToDay(time.February, 2)
	w.use(who, "tokens", 100)
	w.goToDay(time.March, 2)
	w.bill(who, "2026-01")
	return w, who
}

func TestWrongCorrectionIsRefused(t *testing.T) {
	w, who := newBusyCustomer(t, recordedDrafts(t))
	req := w.request(who, "2026-02")
	withoutTax(req.Options)
	inv, _ := w.nextRecorded(req)
	last := &inv.Terms.Fees[len(inv.Terms.Fees)-1]
	last.Price, last.Amount, inv.Net, inv.Total = "9", "9.00", "40.00", "40.00"
	if w.screen(inv) == nil {
		t.Error("the draft is not refused")
	}
	if warnings, _ := w.verifyWith(inv, nil); !strings.Contains(warnings, "and is wrong") || !strings.HasPrefix(warnings, wrongMark) {
		t.Errorf("got the warnings %q offline", warnings)
	}
}

func TestCorrectionOfAnInterimInvoiceIsBilledOnce(t *testing.T) {
	acrossUpgrade(t, func(t *testing.T, recorded []json.RawMessage) {
		w, who := newBusyCustomer(t, recorded)
		w.wantNet(who, "", "5.00", interimUntil(time.February, 10))
		w.wantNet(who, "2026-02", "31.00")
	})
}

func TestStoredInvoiceFinishesAMonthThatStatesPeriods(t *testing.T) {
	w, who := newBusyCustomer(t, nil)
	w.wantNet(who, "", "5.00", interimUntil(time.February, 10))
	w.recorded = recordedDrafts(t)
	if final := w.wantNet(who, "2026-02", "31.00"); len(final.Terms.Allowances) > 0 {
		t.Errorf("the recorded invoice states periods: %+v", final.Terms)
	}
}

func TestStateAllowancesIsIgnored(t *testing.T) {
	w, who := newBusyCustomer(t, nil)
	for _, state := range []bool{false, true} {
		req := w.request(who, "2026-02")
		req.Options.StateAllowances = state
		inv := w.parse(w.service.PreviewInvoice(t.Context(), req))
		if _, corrected := inv.Terms.Correction(); inv.Net != "36.00" || corrected || len(inv.Terms.Allowances) == 0 {
			t.Errorf("state_allowances %t: got %s with the terms %+v, want 36.00 by the periods", state, inv.Net, inv.Terms)
		}
	}
}

func TestRerateRecomputesTheCorrection(t *testing.T) {
	w, who := newBusyCustomer(t, recordedDrafts(t))
	inv, _ := w.bill(who, "2026-02")
	cheaper := must(invoicing.ParseBook([]byte(strings.Replace(testBook, "{price: 0.05}", "{price: 0.02}", 1))))(t)
	req := invoicing.Source{Invoice: inv, Log: w.export(day(time.February, 1), day(time.March, 1)), Book: cheaper}
	w.online(asIs, func(s *invoicing.Service) {
		if c := must(s.Rerate(t.Context(), req))(t); c.Credit != "3.57" || c.Changes[1].Line != invoice.IncludedCorrection {
			t.Errorf("got the credit %q with the changes %v, want 3.57 with tax, and the correction", c.Credit, c.Changes)
		}
	})
	w.online(nil, func(s *invoicing.Service) {
		_, err := s.Rerate(t.Context(), req)
		wantCode(t, err, invoicing.Offline)
	})
}

// February's invoice is right by calendar month: it bills the units of the 2nd, and includes those of the 25th.
func TestAdjustmentOfARightInvoiceByCalendarMonth(t *testing.T) {
	for name, c := range map[string]struct {
		reverse int // which usage
		march   uint64
		total   string
	}{
		"earlier use":            {0, 0, "26.00"},
		"billed units":           {1, 0, "26.00"},
		"included units":         {2, 0, "31.00"},
		"included units, reused": {2, 100, "31.00"},
	} {
		t.Run(name, func(t *testing.T) {
			acrossUpgrade(t, func(t *testing.T, recorded []json.RawMessage) {
				w := newWorld(t)
				w.recorded = recorded
				who := w.addCustomer("acme")
				w.goToDay(time.January, 20)
				w.subscribeTo(who, "first", "pro")
				leaves := []uint64{w.use(who, "tokens", 100)}
				for _, n := range []int{2, 25} {
					w.goToDay(time.February, n)
					leaves = append(leaves, w.use(who, "tokens", 100))
				}
				w.goToDay(time.March, 2)
				w.bill(who, "2026-01")
				w.wantNet(who, "2026-02", "36.00")
				w.reverse(leaves[c.reverse], "test traffic")
				if c.march > 0 {
					w.use(who, "tokens", c.march)
				}
				w.goToDay(time.April, 2)
				w.void(w.issueByCalendar(who, time.March))
				w.wantNet(who, "2026-03", c.total)
			})
		})
	}
}

// The refund depends on the periods, which the recorded invoice leaves out.
func TestAdjustmentWithAnUpperCaseHashIsUnchecked(t *testing.T) {
	w := newWorld(t)
	who := w.addCustomer("acme")
	w.goToDay(time.January, 20)
	w.subscribeTo(who, "first", "pro")
	first := w.use(who, "tokens", 100)
	w.goToDay(time.February, 2)
	w.use(who, "tokens", 100)
	w.goToDay(time.March, 2)
	w.issue(who, "2026-01")
	w.issue(who, "2026-02")
	w.reverse(first, "test traffic")
	w.goToDay(time.April, 2)
	w.recorded = recordedDrafts(t)
	march := w.wantNet(who, "2026-03", "26.00")
	if unchecked := strings.Join(w.checkWithEarlier(march).Unverified, "; "); !strings.Contains(unchecked, `line "`+invoice.ReversalPrefix) {
		t.Errorf("got the unchecked inputs %q, want the refund", unchecked)
	}
}

// Each period's units cover a part of the usage, and the rest is below the minimum.
func TestRightAmountWithOtherIncludedUnitsIsNotCalledWrong(t *testing.T) {
	w := newWorld(t)
	w.book = w.activate("id: standard\ncurrency: EUR\neffective: 2026-01-02\ncharges: [{id: all, meter: tokens, minimum: 20, tiers: [{price: 0.05}]}]")
	who := w.addCustomer("acme")
	w.goToDay(time.January, 20)
	w.subscribeTo(who, "first", "pro")
	for _, n := range []int{2, 25} {
		w.goToDay(time.February, n)
		w.use(who, "tokens", 80)
	}
	w.goToDay(time.March, 2)
	w.recorded = recordedDrafts(t)
	inv, _ := w.bill(who, "2026-02")
	warnings, unchecked := w.verifyWith(inv, nil)
	if warnings != "" || !strings.Contains(unchecked, "which gives the right amount") {
		t.Errorf("got the warnings %q and the unchecked inputs %q", warnings, unchecked)
	}
}

func TestBackdatedSubscriptionDoesNotCutARefund(t *testing.T) {
	w := newWorld(t)
	who := w.addCustomer("acme")
	w.goToDay(time.January, 25)
	billed := w.use(who, "tokens", 100)
	w.goToDay(time.February, 2)
	w.issue(who, "2026-01")
	w.do(kind.SubscriptionSet, kind.SubscriptionBody{ID: ledgertest.ID("first"), Customer: who, Plan: "pro", Change: kind.ChangeNow, Start: day(time.January, 20)})
	w.reverse(billed, "test traffic")
	w.goToDay(time.March, 2)
	if lines := w.issue(who, "2026-02").Lines; len(lines) != 1 || lines[0].Amount != "26.00" || lines[0].Name != "reversed usage and subscription change of INV-000001" {
		t.Errorf("got the lines %+v, want one for a fee of 31 and a refund of 5", lines)
	}
}

// February's invoice refunds 2 EUR of January's usage as credit. The wallet pays for the fee, and for
// the correction of the 100 units that the period no longer includes.
func TestWalletPaysACorrectionAndGetsCreditBack(t *testing.T) {
	w := newWorld(t)
	who := w.addCustomer("acme")
	w.do(kind.FundOpen, kind.FundBody{ID: ledgertest.ID("wallet"), Customer: who, Name: "credit", Type: kind.Wallet, Amount: 9000, Fees: true})
	w.goToDay(time.January, 20)
	w.subscribeTo(who, "first", "pro")
	w.use(who, "tokens", 100)
	billed := w.use(who, "tokens", 40)
	w.goToDay(time.February, 2)
	w.recorded = recordedDrafts(t)
	w.bill(who, "2026-01")
	w.use(who, "tokens", 100)
	w.reverse(billed, "test traffic")
	w.goToDay(time.March, 2)
	right := w.preview(who, "2026-02")
	inv, _ := w.bill(who, "2026-02")
	correction, _ := inv.Terms.Correction()
	if inv.Total != "0.00" || correction.Amount != "5.00" {
		t.Errorf("got %s with the correction %q, want 0.00 and 5.00", inv.Total, correction.Amount)
	}
	const want = "credit: 57.00 before, 2.00 returned, 36.00 used, 23.00 EUR left"
	for _, x := range []*invoice.Invoice{right, inv} {
		if got := x.Balances[0].Text("EUR"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// Whether January has used the period's units changes only how much credit February uses.
func TestTotalThatDoesNotDependOnEarlierUseIsNotCalledWrong(t *testing.T) {
	w := newWorld(t)
	who := w.addCustomer("acme")
	w.do(kind.FundOpen, kind.FundBody{ID: ledgertest.ID("wallet"), Customer: who, Name: "credit", Type: kind.Wallet, Amount: 9000, Fees: true})
	w.goToDay(time.January, 20)
	w.subscribeTo(who, "first", "pro")
	w.goToDay(time.February, 2)
	w.use(who, "tokens", 100)
	w.goToDay(time.March, 2)
	w.recorded = recordedDrafts(t)
	w.bill(who, "2026-01")
	inv, _ := w.bill(who, "2026-02")
	if warnings, unchecked := w.verifyWith(inv, nil); warnings != "" || !strings.Contains(unchecked, "the total is right, but what a wallet") {
		t.Errorf("got the warnings %q and the unchecked inputs %q", warnings, unchecked)
	}
}

// The interim invoice bills 3 EUR by calendar month, and corrects that to nothing.
func TestContractAfterACorrectedInterimInvoiceCountsAllLaterUsage(t *testing.T) {
	acrossUpgrade(t, func(t *testing.T, recorded []json.RawMessage) {
		w, who, january := newSubscriber(t, nil)
		w.recorded = recorded
		w.reverse(january, "twice")
		w.bill(who, "2026-01")
		w.use(who, "tokens", 60)
		w.goToDay(time.February, 10)
		w.bill(who, "", interimUntil(time.February, 10))
		f := contract(kind.Postpaid, 10000)
		f.ID, f.Customer, f.Start = ledgertest.ID("commitment"), who, day(time.February, 10)
		w.do(kind.FundOpen, f)
		w.goToDay(time.February, 25)
		w.use(who, "tokens", 300)
		w.goToDay(time.March, 2)
		if inv, _ := w.bill(who, "2026-02"); inv.Balances[0].Spent.String() != "10" {
			t.Errorf("the contract counts %s EUR, want 10", inv.Balances[0].Spent)
		}
	})
}
