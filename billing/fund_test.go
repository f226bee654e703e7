package billing

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// wallet has 100, which cost 90.
func wallet(name string, who nhi.ID) kind.FundBody {
	return kind.FundBody{ID: ledgertest.ID(name), Customer: who, Type: kind.Wallet, Name: name, Amount: 100, Price: 90}
}

// drawing is an invoice that draws on a fund as it stands now.
func (w *world) drawing(f kind.FundBody, b kind.BookBody, from, to int, d kind.Drawdown) kind.InvoiceBody {
	w.WithView(w.Tenant, func(v ledger.View) { _, d.Since = fundAt(v, f.ID, versions.Latest) })
	d.Fund = f.ID
	body := bill(f.Customer, b, from, to, 0)
	body.Funds = []kind.Drawdown{d}
	return body
}

func (w *world) wantFund(id nhi.ID, balance, unbilled uint64, open bool) {
	w.T.Helper()
	w.WithView(w.Tenant, func(v ledger.View) {
		f, _ := fundAt(v, id, versions.Latest)
		if listed := slices.Contains(OpenFunds(v, f.Body.Customer, versions.Latest), id); f.Balance != balance || f.Unbilled != unbilled || listed != open {
			w.T.Errorf("got %d, %d unbilled, open %t, want %d, %d, %t", f.Balance, f.Unbilled, listed, balance, unbilled, open)
		}
	})
}

// Of two drafts that count on the same credit one is issued, and what a void invoice drew is there again.
func TestCreditIsSpentOnce(t *testing.T) {
	w, b := withBook(t)
	f := wallet("w", w.customer("acme"))
	w.ok(w.ada, kind.FundOpen, f)
	w.refused(verify.OutcomeConflict, w.ada, kind.InvoiceIssue, bill(f.Customer, b, 0, 30, 5))
	first, second := w.drawing(f, b, 0, 30, kind.Drawdown{Drawn: 40, Spent: 40}), w.drawing(f, b, 30, 60, kind.Drawdown{Drawn: 40, Spent: 80})
	stolen := first
	stolen.Customer = w.customer("other")
	w.refused(verify.OutcomeConflict, w.ada, kind.InvoiceIssue, stolen)
	both := w.Submit(w.Event(w.ada, kind.InvoiceIssue, first), w.Event(w.ben, kind.InvoiceIssue, second))
	w.Accepted(both[0])
	w.Want(verify.OutcomeConflict, both[1])
	w.wantFund(f.ID, 60, 0, true)

	w.ok(w.ada, kind.FundTopUp, kind.TopUpBody{Fund: f.ID, Amount: 10, Price: 7})
	w.ok(w.ada, kind.InvoiceIssue, w.drawing(f, b, 30, 60, kind.Drawdown{Drawn: 70, Spent: 110}))
	w.ok(w.ada, kind.FundTopUp, kind.TopUpBody{Fund: f.ID, Amount: 1, Price: 1})
	w.refused(verify.OutcomeConflict, w.ada, kind.InvoiceVoid, kind.MoveBody{Number: "INV-000001", Reason: "r"})
	w.ok(w.ada, kind.InvoiceVoid, kind.MoveBody{Number: "INV-000002", Reason: "r"})
	w.wantFund(f.ID, 71, 8, true)
	w.ok(w.ada, kind.InvoiceVoid, kind.MoveBody{Number: "INV-000001", Reason: "r"})
	w.wantFund(f.ID, 111, 98, true)
}

// Whoever may issue invoices can neither make credit nor let it vanish.
func TestDrawdownsKeepToTheTerms(t *testing.T) {
	w, b := withBook(t)
	plain, monthly := wallet("plain", w.customer("a")), wallet("monthly", w.customer("b"))
	plain.TopUpBelow, plain.TopUpTo = 20, 150
	monthly.Start, monthly.End, monthly.Months = day(10).UnixNano(), day(60).UnixNano(), 1
	w.ok(w.ada, kind.FundOpen, plain)
	w.ok(w.ada, kind.FundOpen, monthly)
	for name, body := range map[string]kind.InvoiceBody{
		"more than there is":       w.drawing(plain, b, 0, 30, kind.Drawdown{Drawn: 101, Spent: 101}),
		"a top-up that is not due": w.drawing(plain, b, 0, 30, kind.Drawdown{Added: 50}),
		"one above its target":     w.drawing(plain, b, 0, 30, kind.Drawdown{Drawn: 90, Spent: 90, Added: 141}),
		"early expiry":             w.drawing(plain, b, 0, 30, kind.Drawdown{Expired: 1}),
		"spending that was none":   w.drawing(plain, b, 0, 30, kind.Drawdown{Spent: 1}),
		"before the start":         w.drawing(monthly, b, 0, 10, kind.Drawdown{Drawn: 1, Spent: 1}),
		"after a gap":              w.drawing(monthly, b, 11, 30, kind.Drawdown{}),
		"an early renewal":         w.drawing(monthly, b, 0, 40, kind.Drawdown{Added: 100}),
		"no renewal":               w.drawing(monthly, b, 0, 41, kind.Drawdown{}),
		"a return of nothing":      w.drawing(monthly, b, 0, 41, kind.Drawdown{Added: 100, Expired: 100, Returned: 1}),
		"spent, and returned too":  w.drawing(monthly, b, 0, 41, kind.Drawdown{Added: 100, Expired: 100, Drawn: 1e9, Returned: 1e9, Spent: 1e9}),
		"credit after the end":     w.drawing(monthly, b, 0, 60, kind.Drawdown{Added: 100, Expired: 199}),
	} {
		if got := w.Submit(w.Event(w.ada, kind.InvoiceIssue, body))[0].Outcome; got != verify.OutcomeConflict {
			t.Fatalf("%s: got %s, want a conflict", name, got)
		}
	}
	w.ok(w.ada, kind.InvoiceIssue, w.drawing(plain, b, 0, 30, kind.Drawdown{Drawn: 90, Spent: 90, Added: 140}))
	last := w.numberOf(w.ok(w.ada, kind.InvoiceIssue, w.drawing(monthly, b, 0, 60, kind.Drawdown{Added: 100, Expired: 200})))
	w.wantFund(monthly.ID, 0, 0, false)
	w.ok(w.ada, kind.InvoiceVoid, kind.MoveBody{Number: last, Reason: "r"})
	w.wantFund(monthly.ID, 100, 90, true)
}

func TestLifeOfAFund(t *testing.T) {
	w, b := withBook(t)
	acme := w.customer("acme")
	f, contract := wallet("w", acme), wallet("c", acme)
	w.refused(verify.OutcomeUnauthorized, w.Register("cleo", registry.Human), kind.FundOpen, f)
	w.refused(verify.OutcomeNotFound, w.ada, kind.FundOpen, wallet("w", w.Tenant))
	w.ok(w.ada, kind.FundOpen, f)
	w.refused(verify.OutcomeExists, w.ada, kind.FundOpen, f)
	number := w.numberOf(w.ok(w.ada, kind.InvoiceIssue, w.drawing(f, b, 0, 30, kind.Drawdown{Drawn: 1, Spent: 1})))

	contract.Type, contract.Start, contract.Months = kind.Prepaid, day(29).UnixNano(), 12
	w.refused(verify.OutcomeConflict, w.ada, kind.FundOpen, contract)
	contract.Start, contract.Zone = w.Now+int64(time.Hour), "Mars/Tharsis"
	w.refused(verify.OutcomeNotFound, w.ada, kind.FundOpen, contract)
	contract.Zone = ""
	w.ok(w.ada, kind.FundOpen, contract)
	w.refused(verify.OutcomeConflict, w.ada, kind.FundTopUp, kind.TopUpBody{Fund: contract.ID, Amount: 1})
	w.refused(verify.OutcomeConflict, w.ada, kind.FundClose, kind.FundCloseBody{Fund: contract.ID, Reason: "r"})

	w.ok(w.ada, kind.FundClose, kind.FundCloseBody{Fund: f.ID, Reason: "r"})
	w.wantFund(f.ID, 99, 0, true) // until an invoice has settled it
	w.refused(verify.OutcomeClosed, w.ada, kind.FundClose, kind.FundCloseBody{Fund: f.ID, Reason: "r"})
	w.refused(verify.OutcomeClosed, w.ada, kind.FundTopUp, kind.TopUpBody{Fund: f.ID, Amount: 1})
	w.ok(w.ada, kind.FundClose, kind.FundCloseBody{Fund: f.ID, Reason: "r", Cancel: true})
	w.ok(w.ada, kind.InvoiceVoid, kind.MoveBody{Number: number, Reason: "r"})
	w.wantFund(f.ID, 0, 0, false)

	for i := range kind.MaxFunds - 1 {
		w.ok(w.ada, kind.FundOpen, wallet(fmt.Sprint(i), acme))
	}
	w.refused(verify.OutcomeConflict, w.ada, kind.FundOpen, wallet("one more", acme))
}

// What an earlier term has drawn can come back, as far as it would have rolled over: once.
func TestCreditOfAnEarlierTermReturnsOnce(t *testing.T) {
	w, b := withBook(t)
	f := wallet("monthly", w.customer("a"))
	f.Start, f.Months, f.Rollover = day(10).UnixNano(), 1, 100
	w.ok(w.ada, kind.FundOpen, f)
	w.ok(w.ada, kind.InvoiceIssue, w.drawing(f, b, 0, 41, kind.Drawdown{Drawn: 70, Added: 100}))
	w.ok(w.ada, kind.InvoiceIssue, w.drawing(f, b, 41, 50, kind.Drawdown{Returned: 70}))
	w.refused(verify.OutcomeConflict, w.ada, kind.InvoiceIssue, w.drawing(f, b, 50, 55, kind.Drawdown{Returned: 1}))
	w.wantFund(f.ID, 200, 0, true)
}

// Billed out of order, a wallet would expire before the usage that it was bought for has drawn on it.
func TestCreditDoesNotExpireOverAGap(t *testing.T) {
	w, b := withBook(t)
	f := wallet("w", w.customer("a"))
	f.End = day(25).UnixNano()
	w.ok(w.ada, kind.FundOpen, f)
	w.ok(w.ada, kind.InvoiceIssue, w.drawing(f, b, 5, 10, kind.Drawdown{}))
	w.refused(verify.OutcomeConflict, w.ada, kind.InvoiceIssue, w.drawing(f, b, 20, 30, kind.Drawdown{Expired: 100}))
	w.ok(w.ada, kind.InvoiceIssue, w.drawing(f, b, 10, 30, kind.Drawdown{Expired: 100}))
}
