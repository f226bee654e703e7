package invoiceapi

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/internal/billing/invoicing"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/meter/invoice"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// issueAsReleased asks as release 0.7 does. It also reports whether that release can read the invoice.
func (w *world) issueAsReleased(who nhi.ID, period string, edits ...func(*cretov1.InvoiceOptions)) (inv *invoice.Invoice, readable bool) {
	w.T.Helper()
	req := w.request(who, period)
	req.Options.StateAllowances, req.Options.Taxes = false, nil
	for _, edit := range edits {
		edit(req.Options)
	}
	if draft, err := w.service.PreviewInvoice(w.T.Context(), req); err == nil {
		if refusal := w.screen(w.parse(draft, nil)); refusal != nil {
			w.T.Errorf("the cluster refuses its own draft: %v", refusal)
		}
	}
	r, err := w.service.IssueInvoice(w.T.Context(), req)
	inv = w.parse(r, err)
	if warnings := fmt.Sprint(r.GetWarnings()); strings.Contains(warnings, "wrong") {
		w.T.Errorf("got the warnings %s", warnings)
	}
	must(w.check(inv, w.evidence(inv)))(w.T)
	readable = !strings.Contains(r.GetDocument(), `"allowances"`) && !strings.Contains(r.GetDocument(), `"used"`)
	if warnings := fmt.Sprint(r.GetWarnings()); strings.Contains(warnings, "release 0.7 cannot read") == readable {
		w.T.Errorf("got the warnings %s for %s", warnings, r.GetDocument())
	}
	return inv, readable
}

// screen returns the edge's refusal of an invoice, or nil.
func (w *world) screen(inv *invoice.Invoice) error {
	body := must(invoicing.IssueRequest{Invoice: inv}.Body())(w.T)
	event := &nhi.Event{Tenant: w.Tenant, Kind: kind.InvoiceIssue, Body: must(body.Encode())(w.T)}
	return w.service.Screen(w.T.Context(), event, []nhi.Addendum{{Data: invoicing.Pack(inv)}})
}

// The plan costs 31 EUR and has 100 units from the 20th. Another 100 units cost 5 EUR.
func TestReleasedClientGetsTheAmountOfThePeriods(t *testing.T) {
	for name, c := range map[string]struct {
		january    uint64
		wallet     *kind.FundBody
		discount   string
		total      string
		correction string
		unreadable bool
	}{
		"units were left":         {total: "31.00"},
		"units were used":         {january: 100, total: "36.00", correction: "5.00"},
		"a discount":              {january: 100, discount: "10", total: "32.40", correction: "5.00"},
		"a wallet for everything": {january: 100, wallet: &kind.FundBody{Amount: 9000, Fees: true}, total: "0.00", correction: "5.00"},
		"a wallet for usage":      {january: 100, wallet: &kind.FundBody{Amount: 9000}, total: "31.00", unreadable: true},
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
			if _, readable := w.issueAsReleased(who, "2026-01"); !readable {
				t.Error("release 0.7 cannot read January's invoice")
			}
			inv, readable := w.issueAsReleased(who, "2026-02", func(o *cretov1.InvoiceOptions) {
				if c.discount != "" {
					o.Discounts = []*cretov1.InvoiceRate{{Name: "loyalty", Percent: c.discount}}
				}
			})
			correction, _ := inv.Terms.Correction()
			if inv.Total != c.total || correction.Amount != c.correction || readable == c.unreadable {
				t.Errorf("got %s with the correction %q, readable %t; want %+v", inv.Total, correction.Amount, readable, c)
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

func asIs(cl invoicing.Client) invoicing.Client { return cl }

// newBusyCustomer has used up the period from 20 January, and then 100 more units on 2 February.
func newBusyCustomer(t *testing.T) (*world, nhi.ID) {
	w := newWorld(t)
	who := w.addCustomer("acme")
	w.goToDay(time.January, 20)
	w.subscribeTo(who, "first", "pro")
	w.use(who, "tokens", 100)
	w.goToDay(time.February, 2)
	w.use(who, "tokens", 100)
	w.goToDay(time.March, 2)
	w.issueAsReleased(who, "2026-01")
	return w, who
}

func TestWrongCorrectionIsRefused(t *testing.T) {
	w, who := newBusyCustomer(t)
	req := w.request(who, "2026-02")
	req.Options.StateAllowances, req.Options.Taxes = false, nil
	inv := w.parse(w.service.PreviewInvoice(t.Context(), req))
	last := &inv.Terms.Fees[len(inv.Terms.Fees)-1]
	last.Price, last.Amount, inv.Net, inv.Total = "9", "9.00", "40.00", "40.00"
	if refusal := w.screen(inv); refusal == nil || !strings.Contains(refusal.Error(), "(100 tokens included, and a correcting line of 9.00 EUR), but the subscription's periods give a total of 36.00 EUR") {
		t.Errorf("got the refusal %v, want one with the right total", refusal)
	}
	if warnings, _ := w.verifyWith(inv, nil); !strings.Contains(warnings, "may be wrong") {
		t.Errorf("got the warnings %q offline", warnings)
	}
}

func TestCorrectionOfAnInterimInvoiceIsBilledOnce(t *testing.T) {
	for name, finish := range map[string]func(*world, nhi.ID) *invoice.Invoice{
		"by the release": func(w *world, who nhi.ID) *invoice.Invoice {
			inv, _ := w.issueAsReleased(who, "2026-02")
			return inv
		},
		"with periods": func(w *world, who nhi.ID) *invoice.Invoice { return w.issue(who, "2026-02") },
	} {
		t.Run(name, func(t *testing.T) {
			w, who := newBusyCustomer(t)
			interim, readable := w.issueAsReleased(who, "", func(o *cretov1.InvoiceOptions) {
				o.FromNs, o.ToNs, o.Interim = new(day(time.February, 1)), day(time.February, 10), true
			})
			if interim.Net != "5.00" || !readable {
				t.Errorf("got the interim invoice %s, readable %t; want 5.00", interim.Net, readable)
			}
			if final := finish(w, who); final.Net != "31.00" {
				t.Errorf("got %s for the rest of the month, want 31.00", final.Net)
			}
		})
	}
}

func TestReleasedClientFinishesAMonthThatStatesPeriods(t *testing.T) {
	w, who := newBusyCustomer(t)
	req := w.request(who, "")
	req.Options.FromNs, req.Options.ToNs, req.Options.Interim = new(day(time.February, 1)), day(time.February, 10), true
	if interim := w.parse(w.service.IssueInvoice(t.Context(), req)); interim.Net != "5.00" {
		t.Errorf("got the interim invoice %s, want 5.00", interim.Net)
	}
	if final, readable := w.issueAsReleased(who, "2026-02"); final.Net != "31.00" || !readable {
		t.Errorf("got %s for the rest of the month, readable %t; want 31.00", final.Net, readable)
	}
}

func TestRerateRecomputesTheCorrection(t *testing.T) {
	w, who := newBusyCustomer(t)
	inv, _ := w.issueAsReleased(who, "2026-02")
	cheaper := must(invoicing.ParseBook([]byte(strings.Replace(testBook, "{price: 0.05}", "{price: 0.02}", 1))))(t)
	req := invoicing.RerateRequest{Source: invoicing.Source{Invoice: inv, Log: w.export(day(time.February, 1), day(time.March, 1)), Book: cheaper}}
	w.online(asIs, func(s *invoicing.Service) {
		if c := must(s.Rerate(t.Context(), req))(t); c.Credit != "3" || c.Changes[1].Line != invoice.IncludedCorrection {
			t.Errorf("got the credit %q with the changes %v, want 3 and the correction", c.Credit, c.Changes)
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
			w := newWorld(t)
			who := w.addCustomer("acme")
			w.goToDay(time.January, 20)
			w.subscribeTo(who, "first", "pro")
			leaves := []uint64{w.use(who, "tokens", 100)}
			for _, n := range []int{2, 25} {
				w.goToDay(time.February, n)
				leaves = append(leaves, w.use(who, "tokens", 100))
			}
			w.goToDay(time.March, 2)
			w.issueAsReleased(who, "2026-01")
			if inv, readable := w.issueAsReleased(who, "2026-02"); inv.Total != "36.00" || !readable {
				t.Fatalf("got %s for February, readable %t", inv.Total, readable)
			}
			w.reverse(leaves[c.reverse], "test traffic")
			if c.march > 0 {
				w.use(who, "tokens", c.march)
			}
			w.goToDay(time.April, 2)
			own, refusal := w.issueByCalendar(who, time.March)
			if (refusal == "") != (own.Total == c.total) {
				t.Errorf("got the refusal %q of the release's own %s", refusal, own.Total)
			}
			w.do(kind.InvoiceVoid, kind.MoveBody{Number: own.Details.Number, Reason: "included units"})
			if inv, readable := w.issueAsReleased(who, "2026-03"); inv.Total != c.total || !readable {
				t.Errorf("got %s, readable %t; want %s", inv.Total, readable, c.total)
			}
		})
	}
}

func TestReleasedClientIsToldWhyItCannotReadAnInvoice(t *testing.T) {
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
	if _, readable := w.issueAsReleased(who, "2026-02"); readable {
		t.Error("the issued invoice states no periods")
	}
	if inv, readable := w.issueAsReleased(who, "2026-03"); inv.Total != "26.00" || !readable {
		t.Errorf("got %s for the invoice that adjusts it, readable %t; want 26.00", inv.Total, readable)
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
	inv, readable := w.issueAsReleased(who, "2026-02")
	warnings, unchecked := w.verifyWith(inv, nil)
	if !readable || warnings != "" || !strings.Contains(unchecked, "which gives the right amount") {
		t.Errorf("got readable %t, the warnings %q and the unchecked inputs %q", readable, warnings, unchecked)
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
	fees := w.issue(who, "2026-02").Terms.Fees
	if last := fees[len(fees)-1]; last.Adjusts == nil || last.Price != "-5" {
		t.Errorf("got the line %+v, want a refund of 5", last)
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
	w.issueAsReleased(who, "2026-01")
	w.use(who, "tokens", 100)
	w.reverse(billed, "test traffic")
	w.goToDay(time.March, 2)
	right := w.preview(who, "2026-02")
	inv, readable := w.issueAsReleased(who, "2026-02")
	correction, _ := inv.Terms.Correction()
	if !readable || inv.Total != "0.00" || correction.Amount != "5.00" {
		t.Errorf("got %s with the correction %q, readable %t; want 0.00 and 5.00", inv.Total, correction.Amount, readable)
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
	w.issueAsReleased(who, "2026-01")
	inv, _ := w.issueAsReleased(who, "2026-02")
	if warnings, unchecked := w.verifyWith(inv, nil); warnings != "" || !strings.Contains(unchecked, "the total is right, but what a wallet") {
		t.Errorf("got the warnings %q and the unchecked inputs %q", warnings, unchecked)
	}
}

// The interim invoice bills 3 EUR by calendar month, and corrects that to nothing.
func TestContractAfterACorrectedInterimInvoiceCountsAllLaterUsage(t *testing.T) {
	inEachForm(t, func(t *testing.T, form func(*cretov1.InvoiceOptions)) {
		w, who, january := newSubscriber(t, nil)
		w.reverse(january, "twice")
		w.bill(who, "2026-01")
		w.use(who, "tokens", 60)
		w.goToDay(time.February, 10)
		w.bill(who, "", interimUntil(time.February, 10), form)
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
