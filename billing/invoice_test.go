package billing

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/test/lane"
)

// day is the beginning of a day of 2025, which has ended when a fixture begins.
func day(n int) time.Time { return time.Date(2025, 1, 1+n, 0, 0, 0, 0, time.UTC) }

// withBook returns a world with a price book that has held since long ago.
func withBook(t testing.TB) (*world, kind.BookBody) {
	w := newWorld(t)
	b := book("prices", "prices", day(-1000))
	w.activate(b)
	return w, b
}

// customer makes a customer with an account of its own.
func (w *world) customer(name string) nhi.ID {
	w.T.Helper()
	account, id := ledgertest.ID("account of "+name), ledgertest.ID(name)
	w.ok(w.Authority, kind.Account, kind.AccountBody{ID: account, Type: "org"})
	w.ok(w.Authority, kind.CustomerSet, kind.CustomerBody{ID: id, Account: account, Currency: "EUR"})
	return id
}

func bill(who nhi.ID, b kind.BookBody, from, to int, total uint64) kind.InvoiceBody {
	return kind.InvoiceBody{
		SHA256: nhi.Digest{1}, Customer: who, From: day(from).UnixNano(), To: day(to).UnixNano(), First: 0, End: 1, Book: b.SHA256, Currency: "EUR", Total: total,
	}
}

// numberOf is the number that an accepted event gave.
func (w *world) numberOf(r ledger.EventResult) string {
	w.T.Helper()
	n, err := kind.DecodeNumbered(r.Detail)
	if err != nil {
		w.T.Fatal(err)
	}
	return n.Number
}

func TestIssue(t *testing.T) {
	w, b := withBook(t)
	acme := w.customer("acme")
	good := bill(acme, b, 0, 30, 4200)
	refused := func(want verify.OutcomeCode, change func(b *kind.InvoiceBody)) {
		t.Helper()
		bad := good
		change(&bad)
		w.refused(want, w.ada, kind.InvoiceIssue, bad)
	}
	later := book("later", "prices", day(20))
	w.ok(w.ada, kind.BookPropose, later)
	refused(verify.OutcomeNotFound, func(b *kind.InvoiceBody) { b.Customer = w.Tenant })
	refused(verify.OutcomeNotFound, func(b *kind.InvoiceBody) { b.Book = nhi.Digest{1} })
	refused(verify.OutcomeConflict, func(b *kind.InvoiceBody) { b.Book = later.SHA256 })
	refused(verify.OutcomeConflict, func(b *kind.InvoiceBody) { b.Currency = "USD" })
	refused(verify.OutcomeConflict, func(b *kind.InvoiceBody) { b.To = w.Now + int64(time.Hour) })
	refused(verify.OutcomeConflict, func(b *kind.InvoiceBody) { b.End = 1 << 40 })
	cleo, agent := w.Register("cleo", registry.Human), w.Register("agent", registry.Agent)
	w.refused(verify.OutcomeUnauthorized, cleo, kind.InvoiceIssue, good)
	all := w.Delegate(nil, w.ada, agent, nil)
	w.Want(verify.OutcomeUnauthorized, w.Submit(w.Under(all, agent, kind.InvoiceIssue, w.Tenant, good))...)
	biller := w.Delegate(nil, w.ada, agent, func(l *registry.Link) {
		l.Scopes = []registry.Scope{{Actions: []string{kind.InvoiceIssue}, Resource: "*"}}
	})
	r := w.Accepted(w.Submit(w.Under(biller, agent, kind.InvoiceIssue, w.Tenant, good))...)
	if got := w.numberOf(r); got != "INV-000001" {
		t.Errorf("got number %s, want INV-000001: refused invoices take none", got)
	}
	// What comes into force later prices what comes later.
	w.ok(w.ben, kind.BookActivate, later)
	refused(verify.OutcomeConflict, func(b *kind.InvoiceBody) { b.From, b.To = day(30).UnixNano(), day(60).UnixNano() })
	w.WithView(w.Tenant, func(v ledger.View) {
		for at, want := range map[int]string{0: "INV-000001", 29: "INV-000001", 30: "", -1: ""} {
			if got, _ := BilledFor(v, acme, day(at).UnixNano(), day(at).UnixNano()+1); got != want {
				t.Errorf("day %d: got invoice %q, want %q", at, got, want)
			}
		}
	})
}

// Every transition that the table of DESIGN.md does not have is refused.
func TestMoves(t *testing.T) {
	w, b := withBook(t)
	acme := w.customer("acme")
	to := map[State]string{Paid: kind.InvoicePay, Disputed: kind.InvoiceDispute, Void: kind.InvoiceVoid}
	want := map[State][]State{Issued: {Paid, Disputed, Void}, Paid: {Disputed}, Disputed: {Paid, Void}, Void: nil}
	for i, from := range []State{Issued, Paid, Disputed, Void} {
		for j, next := range []State{Paid, Disputed, Void} {
			number := w.numberOf(w.ok(w.ada, kind.InvoiceIssue, bill(acme, b, 10*i+j, 10*i+j+1, 5)))
			if from != Issued {
				w.ok(w.ada, to[from], kind.MoveBody{Number: number, Reason: "test"})
			}
			outcome := verify.OutcomeClosed
			if slices.Contains(want[from], next) {
				outcome = verify.OutcomeAccepted
			}
			w.refused(outcome, w.ada, to[next], kind.MoveBody{Number: number, Reason: "test"})
		}
	}
	n := kind.MoveBody{Number: w.numberOf(w.ok(w.ada, kind.InvoiceIssue, bill(acme, b, 50, 51, 5)))}
	w.refused(verify.OutcomeInvalid, w.ada, kind.InvoiceVoid, n)
	w.refused(verify.OutcomeNotFound, w.ada, kind.InvoicePay, kind.MoveBody{Number: "INV-9"})
}

// paper is an invoice as the property's model has it.
type paper struct {
	number          string
	from, to        int
	total, credited uint64
	state           State
	paid            bool
}

// In whatever order people act: numbers have no gaps, no day is billed twice, a void invoice's days can be billed again, and credit notes
// never give back more than was billed.
func TestInvoicesInAnyOrder(t *testing.T) {
	lane.Volume(t)
	w, b := withBook(t)
	run := 0
	rapid.Check(t, func(t *rapid.T) {
		run++
		who, series := w.customer(fmt.Sprint("customer ", run)), fmt.Sprintf("S%d", run)
		var list []*paper
		numbers := 0
		attempt := func(accepted bool, name string, body any) ledger.EventResult {
			r := w.Submit(w.Event(w.ada, name, body))[0]
			if r.Outcome.Accepted() != accepted {
				t.Fatalf("%s %+v: got %s, want accepted %t", name, body, r.Outcome, accepted)
			}
			return r
		}
		numbered := func(r ledger.EventResult) string {
			numbers++
			got, want := w.numberOf(r), fmt.Sprintf("%s-%06d", series, numbers)
			if got != want {
				t.Fatalf("got number %s, want %s", got, want)
			}
			return got
		}
		for range rapid.IntRange(1, 12).Draw(t, "acts") {
			act := rapid.SampledFrom([]string{"issue", "issue", "credit", "credit", kind.InvoicePay, kind.InvoiceDispute, kind.InvoiceVoid, kind.InvoiceVoid}).Draw(t, "act")
			if act == "issue" || len(list) == 0 {
				p := &paper{from: rapid.IntRange(0, 8).Draw(t, "from"), total: rapid.Uint64Range(0, 9).Draw(t, "total"), state: Issued}
				p.to = p.from + rapid.IntRange(1, 4).Draw(t, "days")
				free := !slices.ContainsFunc(list, func(o *paper) bool { return o.state != Void && o.from < p.to && p.from < o.to })
				body := bill(who, b, p.from, p.to, p.total)
				body.Series = series
				if r := attempt(free, kind.InvoiceIssue, body); free {
					p.number = numbered(r)
					list = append(list, p)
				}
				continue
			}
			p := rapid.SampledFrom(list).Draw(t, "invoice")
			if act == "credit" {
				n := rapid.Uint64Range(1, 6).Draw(t, "amount")
				ok := p.state != Void && p.credited+n <= p.total
				if r := attempt(ok, kind.InvoiceCredit, kind.CreditNoteBody{Invoice: p.number, Amount: n, Reason: "r", Series: series}); ok {
					numbered(r)
					p.credited += n
				}
				continue
			}
			next := map[string]State{kind.InvoicePay: Paid, kind.InvoiceDispute: Disputed, kind.InvoiceVoid: Void}[act]
			ok := p.state != next && p.state != Void
			if next == Void {
				ok = ok && !p.paid && p.credited == 0
			}
			if attempt(ok, act, kind.MoveBody{Number: p.number, Reason: "r"}); ok {
				p.state, p.paid = next, p.paid || next == Paid
			}
		}
		w.WithView(w.Tenant, func(v ledger.View) {
			for _, p := range list {
				got, _, ok := invoices.At(v, []byte(p.number), versions.Latest)
				if !ok || got.State != p.state || got.Credited != p.credited || got.Credited > got.Body.Total {
					t.Fatalf("%s: got %+v, want %+v", p.number, got, p)
				}
			}
		})
	})
}

// An invoice that pays the customer takes no credit note, which would pay it twice.
func TestRefundIsNotCredited(t *testing.T) {
	w, b := withBook(t)
	refund := bill(w.customer("acme"), b, 0, 30, 500)
	refund.Refund = true
	w.refused(verify.OutcomeConflict, w.ada, kind.InvoiceCredit, kind.CreditNoteBody{Invoice: w.numberOf(w.ok(w.ada, kind.InvoiceIssue, refund)), Amount: 1, Reason: "r"})
}

// The next invoice has billed the minimum or not, by whether this one is interim. Made again the other way, it would be billed twice or never.
func TestInterimInvoicesKeepTheirOrder(t *testing.T) {
	w, b := withBook(t)
	acme := w.customer("acme")
	first, last := bill(acme, b, 0, 10, 5), bill(acme, b, 10, 30, 5)
	first.Interim = true
	w.ok(w.ada, kind.InvoiceIssue, first)
	w.ok(w.ada, kind.InvoiceIssue, last)
	w.refused(verify.OutcomeConflict, w.ada, kind.InvoiceVoid, kind.MoveBody{Number: "INV-000001", Reason: "r"})
	w.ok(w.ada, kind.InvoiceVoid, kind.MoveBody{Number: "INV-000002", Reason: "r"})
	w.ok(w.ada, kind.InvoiceVoid, kind.MoveBody{Number: "INV-000001", Reason: "r"})
	w.ok(w.ada, kind.InvoiceIssue, last)
	w.refused(verify.OutcomeConflict, w.ada, kind.InvoiceIssue, first)
}
