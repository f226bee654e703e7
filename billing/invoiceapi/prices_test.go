package invoiceapi

import (
	"fmt"
	"strings"
	"testing"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// sell activates a book from a day of January on, with one charge.
func (w *world) sell(id string, from int, charge string) *price.Book {
	return w.activate(fmt.Sprintf("{id: %s, currency: EUR, effective: 2026-01-%02d, charges: [{id: only, %s}]}", id, from, charge))
}

// movePlan puts a customer on a new plan that has only a book.
func (w *world) movePlan(who nhi.ID, book *price.Book, body kind.SubscriptionBody) {
	w.do(kind.PlanSet, kind.PlanBody{Name: book.ID, Version: 1, Currency: "EUR", Months: 1, Book: book.Hash()})
	body.ID, body.Customer, body.Plan = ledgertest.ID("sub"), who, book.ID
	w.do(kind.SubscriptionSet, body)
}

// wantVerified checks an invoice's amount, and verifies it with its evidence.
func (w *world) wantVerified(inv *invoice.Invoice, net string) *invoice.Invoice {
	w.T.Helper()
	if inv.Net != net {
		w.T.Errorf("got net %s, want %s: %+v %+v", inv.Net, net, inv.Items, inv.Lines)
	}
	must(w.check(inv, w.evidence(inv)))(w.T)
	return inv
}

func TestVersionsWithinAMonth(t *testing.T) {
	// The customer uses 10 units under each version. The second starts on the 11th.
	for name, c := range map[string]struct{ first, second, net string }{
		"tiers continue":   {"meter: tokens, tiers: [{up_to: 15, price: 2}, {price: 1}]", "meter: tokens, tiers: [{up_to: 15, price: 4}, {price: 3}]", "55.00"},
		"one minimum":      {"meter: tokens, tiers: [{price: 2}], minimum: 100", "meter: tokens, tiers: [{price: 1}], minimum: 100", "100.00"},
		"higher minimum":   {"meter: tokens, tiers: [{price: 1}], minimum: 31", "meter: tokens, tiers: [{price: 1}], minimum: 62", "52.00"},
		"new minimum":      {"meter: tokens, tiers: [{price: 1}]", "meter: tokens, tiers: [{price: 1}], minimum: 62", "42.00"},
		"higher true-up":   {"meter: tokens, tiers: [{price: 1}], commitment: {amount: 31, true_up: true}", "meter: tokens, tiers: [{price: 1}], commitment: {amount: 62, true_up: true}", "52.00"},
		"higher maximum":   {"meter: tokens, tiers: [{price: 9}], maximum: 31", "meter: tokens, tiers: [{price: 9}], maximum: 62", "52.00"},
		"one maximum":      {"meter: tokens, tiers: [{price: 2}], maximum: 25", "meter: tokens, tiers: [{price: 1}], maximum: 25", "25.00"},
		"one flat price":   {"meter: tokens, tiers: [{price: 2, flat: 7}]", "meter: tokens, tiers: [{price: 1, flat: 7}]", "37.00"},
		"one package":      {"meter: tokens, tiers: [{price: 5, per: 100, packages: up}]", "meter: tokens, tiers: [{price: 6, per: 100, packages: up}]", "5.00"},
		"one volume tier":  {"meter: tokens, mode: volume, tiers: [{up_to: 15, price: 9}, {price: 2}]", "meter: tokens, mode: volume, tiers: [{up_to: 15, price: 9}, {price: 1}]", "30.00"},
		"one peak, by day": {"meter: peak, tiers: [{price: 3.1}]", "meter: peak, tiers: [{price: 6.2}]", "52.00"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			acme, meter := w.addCustomer("acme"), strings.Trim(strings.Fields(c.first)[1], ",")
			w.sell("standard", 1, c.first)
			w.sell("standard", 11, c.second)
			w.use(acme, meter, 10)
			w.Now = day(1, 20)
			w.use(acme, meter, 10)
			w.Now = day(2, 2)
			w.wantVerified(w.issue(acme, "2026-01"), c.net)
		})
	}
}

func TestChangeOfPlanKeepsEarlierPrices(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	dear, cheap := w.sell("dear", 1, "meter: tokens, tiers: [{price: 2}]"), w.sell("cheap", 1, "meter: tokens, tiers: [{price: 1}], minimum: 8")
	w.use(acme, "tokens", 100) // before any plan
	w.Now = day(1, 5)
	w.movePlan(acme, dear, kind.SubscriptionBody{Change: kind.ChangeNow})
	wrong := w.use(acme, "tokens", 1000)
	w.Now = day(1, 30)
	w.movePlan(acme, cheap, kind.SubscriptionBody{Change: kind.ChangeProrated})
	w.use(acme, "tokens", 5)
	w.Now = day(2, 2)
	inv := w.wantVerified(w.issue(acme, "2026-01"), "2205.00")
	if rows := must(inv.Rows())(t); !strings.Contains(rows[0].About, "price book dear") {
		t.Errorf("got %q about the first row, want its book", rows[0].About)
	}

	offline := invoicing.New(invoicing.Config{})
	src := invoicing.Source{Invoice: inv, Log: w.export(day(1, 1), day(2, 1)), Book: cheap}
	_, err := offline.Check(t.Context(), src, nil)
	wantCode(t, err, invoicing.NoBook)
	src.Books = []*price.Book{dear}
	must(offline.Check(t.Context(), src, nil))(t)

	src.Book, src.Books = must(invoicing.ParseBook([]byte("{id: dear, currency: EUR, effective: 2026-01-01, charges: [{id: only, meter: tokens, tiers: [{price: 3}]}]}")))(t), []*price.Book{dear, cheap}
	if c := must(offline.Rerate(t.Context(), src))(t); c.Charge != "1100" {
		t.Errorf("rerating one book gives %+v, want a charge of 1100", c)
	}

	w.reverse(wrong, "wrong")
	w.Now = day(3, 2)
	w.wantVerified(w.issue(acme, "2026-02"), "-1992.00")
}

func TestBackdatedPlanRestatesPrices(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	w.use(acme, "tokens", 100)
	w.Now = day(2, 2)
	w.wantVerified(w.issue(acme, "2026-01"), "5.00")
	w.movePlan(acme, w.sell("partner", 1, "meter: tokens, tiers: [{price: 0.01}]"), kind.SubscriptionBody{Change: kind.ChangeNow, Start: day(1, 1)})
	w.Now = day(3, 2)
	w.wantVerified(w.issue(acme, "2026-02"), "-4.00")
}

func TestLedgerChecksEveryBook(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	w.sell("standard", 11, "meter: tokens, tiers: [{price: 1}]")
	w.use(acme, "tokens", 100)
	w.Now = day(2, 2)
	body := must(invoicing.IssueRequest{Invoice: w.preview(acme, "2026-01")}.Body())(t)
	body.Prices[1].From = day(1, 12)
	if r := w.Submit(w.Event(w.Authority, kind.InvoiceIssue, body))[0]; r.Outcome.Accepted() {
		t.Error("the ledger accepted a version for a time after its end")
	}
}
