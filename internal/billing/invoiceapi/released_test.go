package invoiceapi

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/meter/invoice"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// issueAsReleased asks as release 0.7 does. It also reports whether that release can read the invoice.
func (w *world) issueAsReleased(who nhi.ID, period string) (inv *invoice.Invoice, readable bool) {
	w.T.Helper()
	req := w.request(who, period)
	req.Options.StateAllowances, req.Options.Taxes = false, nil
	r, err := w.service.IssueInvoice(w.T.Context(), req)
	inv = w.parse(r, err)
	must(w.check(inv, w.evidence(inv)))(w.T)
	readable = !strings.Contains(r.GetDocument(), `"allowances"`) && !strings.Contains(r.GetDocument(), `"used"`)
	if warnings := fmt.Sprint(r.GetWarnings()); strings.Contains(warnings, "release 0.7 cannot read") == readable {
		w.T.Errorf("got the warnings %s for %s", warnings, r.GetDocument())
	}
	return inv, readable
}

// The plan costs 31 EUR and has 100 units from the 20th. Another 100 units cost 5 EUR.
func TestReleasedClientGetsAllowancesOnlyIfTheAmountNeedsThem(t *testing.T) {
	for name, c := range map[string]struct {
		january  uint64
		total    string
		readable bool
	}{
		"units were left": {0, "31.00", true},
		"units were used": {100, "36.00", false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			who := w.addCustomer("acme")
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
			if inv, readable := w.issueAsReleased(who, "2026-02"); inv.Total != c.total || readable != c.readable {
				t.Errorf("got %s, readable %t; want %s, %t", inv.Total, readable, c.total, c.readable)
			}
		})
	}
}

// February's invoice is right by calendar month: it bills the units of the 2nd, and includes those of the 25th.
func TestAdjustmentOfARightInvoiceByCalendarMonth(t *testing.T) {
	for name, c := range map[string]struct {
		reverse  int // which usage
		march    uint64
		total    string
		readable bool
	}{
		"earlier use":            {0, 0, "26.00", false},
		"billed units":           {1, 0, "26.00", true},
		"included units":         {2, 0, "31.00", false},
		"included units, reused": {2, 100, "31.00", false},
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
			if inv, readable := w.issueAsReleased(who, "2026-03"); inv.Total != c.total || readable != c.readable {
				t.Errorf("got %s, readable %t; want %s, %t", inv.Total, readable, c.total, c.readable)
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
	for _, period := range []string{"2026-02", "2026-03"} { // one is issued, and one adjusts that
		if _, readable := w.issueAsReleased(who, period); readable {
			t.Errorf("the invoice of %s states no periods", period)
		}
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
