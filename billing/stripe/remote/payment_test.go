package remote

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/lost"
	"github.com/creto-systems/creto/billing/stripe"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/restorelog"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	fake "github.com/creto-systems/creto/test/fakes/stripe"
)

// shop is a world that also issues and collects invoices.
type shop struct {
	*world
	clerk *ledgertest.Identity // has only the billing role
	books map[string]nhi.Digest
	count int // of customers
}

func newShop(t *testing.T) *shop {
	t.Helper()
	s := &shop{world: newWorld(t), books: make(map[string]nhi.Digest)}
	s.clerk = s.Register("clerk", registry.Human)
	s.ok(ledger.KindRoleSet, ledger.RoleSetBody{ID: s.clerk.ID, Roles: []roles.Role{roles.Billing}})
	s.settle(s.courier())
	return s
}

func (s *shop) sign(name string, body any) ledger.EventResult {
	s.T.Helper()
	return s.Submit(s.Event(s.clerk, name, body))[0]
}

// sale is an invoice of a customer of its own.
type sale struct {
	*shop
	body          kind.InvoiceBody
	number, payer string
}

// draft creates a linked customer, and an invoice that is not issued yet.
func (s *shop) draft(total uint64, currency, card string) *sale {
	s.T.Helper()
	s.count++
	id, payer := ledgertest.ID(fmt.Sprint("buyer", s.count)), fmt.Sprint("cus_buyer", s.count)
	if _, ok := s.books[currency]; !ok {
		s.books[currency] = nhi.Digest{byte(s.count)}
		book := kind.BookBody{SHA256: s.books[currency], ID: strings.ToLower(currency), Currency: currency, Effective: 1}
		s.ok(kind.BookPropose, book)
		s.sign(kind.BookMark, kind.MarkBody{SHA256: book.SHA256, ID: book.ID}) // refused below level.BookKinds
		s.Accepted(s.sign(kind.BookActivate, book))
	}
	s.ok(kind.Account, kind.AccountBody{ID: id, Type: "org"})
	s.ok(kind.CustomerSet, kind.CustomerBody{ID: id, Account: id, Currency: currency})
	s.stripe.SetCard(payer, card)
	index := s.Accepted(s.sign(kind.StripePayer, kind.StripeCustomerBody{Customer: id, Stripe: payer})).Index
	return &sale{shop: s, payer: payer, body: kind.InvoiceBody{
		SHA256: nhi.Digest{1}, Customer: id, From: 1000, To: 2000, First: index, End: index, Book: s.books[currency], Currency: currency, Total: total,
	}}
}

func (s *shop) sell(card string) *sale { return s.draft(2380, "EUR", card).issue() }

func (s *sale) issue() *sale {
	s.T.Helper()
	n, err := kind.DecodeNumbered(s.Accepted(s.sign(kind.InvoiceIssue, s.body)).Detail)
	if err != nil {
		s.T.Fatal(err)
	}
	s.number = n.Number
	return s
}

func (s *sale) request() ledger.EventResult {
	return s.sign(kind.InvoiceCollect, kind.CollectBody{Number: s.number})
}

func (s *sale) collect() *sale {
	s.T.Helper()
	s.Accepted(s.request())
	s.settle(s.courier())
	return s
}

func (s *sale) move(name string) {
	s.T.Helper()
	s.Accepted(s.sign(name, kind.MoveBody{Number: s.number, Reason: "by hand"}))
}

func (s *sale) credit(amount uint64) {
	s.T.Helper()
	s.Accepted(s.sign(kind.InvoiceCredit, kind.CreditNoteBody{Invoice: s.number, Amount: amount, Reason: "outage"}))
}

func (s *sale) row() (row *billing.Invoice) {
	s.WithView(s.Tenant, func(v ledger.View) { row, _, _ = billing.LookupInvoice(v, s.number) })
	return row
}

func (s *sale) intents() []fake.Intent {
	return slices.DeleteFunc(s.stripe.Intents(), func(in fake.Intent) bool { return in.Customer != s.payer })
}

// want checks the start of "STATE STATUS REASON", and all charges that Stripe made to the customer.
func (s *sale) want(summary string, charges ...int64) {
	s.T.Helper()
	row := s.row()
	if got := fmt.Sprintf("%s %s %s", row.State, row.Payment.State.Status, row.Payment.State.Reason); !strings.HasPrefix(got, summary) {
		s.T.Fatalf("%s: got %q, want %q", s.number, got, summary)
	}
	var got []int64
	for _, in := range s.intents() {
		if in.Status == "succeeded" {
			got = append(got, in.Amount)
		}
	}
	if !slices.Equal(got, charges) {
		s.T.Fatalf("%s: got charges %v, want %v", s.number, got, charges)
	}
}

// atStripe posts "PATH?FORM" to Stripe, with ID replaced by the customer's latest PaymentIntent.
func (s *sale) atStripe(request string) {
	s.T.Helper()
	all := s.intents()
	u, err := url.Parse(strings.ReplaceAll(request, "ID", all[len(all)-1].ID))
	if err == nil {
		err = s.courier().cfg.API.call(s.T.Context(), http.MethodPost, u.Path, u.Query(), "", new(struct{}))
	}
	if err != nil {
		s.T.Fatal(err)
	}
}

// deliver sends the queued webhooks newest first, and each one twice.
func (s *shop) deliver() {
	s.T.Helper()
	for _, event := range slices.Backward(s.stripe.TakeWebhooks()) {
		s.webhook(event)
		s.settle(s.courier())
		s.webhook(event)
	}
}

type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// intercepted returns a courier that calls after once Stripe has handled a request. If that fails,
// the response is lost.
func (s *shop) intercepted(after func(*http.Request) error) *Courier {
	c := s.courier()
	next := c.cfg.API.http.Transport
	c.cfg.API.http.Transport = transportFunc(func(r *http.Request) (*http.Response, error) {
		resp, err := next.RoundTrip(r)
		if err != nil {
			return nil, err
		}
		if err := after(r); err != nil {
			return nil, errors.Join(err, resp.Body.Close())
		}
		return resp, nil
	})
	return c
}

func TestPaymentSurvivesACrashAfterEveryRequest(t *testing.T) {
	w := newShop(t)
	for _, down := range []time.Duration{time.Minute, 48 * time.Hour} { // idempotency keys last a day
		for last, crashed := 1, true; crashed; last++ {
			s, calls := w.sell(fake.CardVisa), 0
			w.Accepted(s.request())
			w.refused(s.request(), verify.OutcomeExists, "pending")
			w.settle(w.intercepted(func(*http.Request) error {
				if calls++; calls >= last {
					return errors.New("crash")
				}
				return nil
			}))
			crashed = calls >= last
			w.Advance(down)
			w.settle(w.courier())
			s.want("paid succeeded", 2380)
			w.refused(s.request(), verify.OutcomeClosed, "paid")
			if got := s.intents(); len(got) != 1 {
				t.Fatalf("crash after request %d: got %+v, want one PaymentIntent", last, got)
			}
		}
	}
	w.wantProblems()
}

func TestPaymentWithTwoLeaders(t *testing.T) {
	w := newShop(t)
	for at, overtaken := 1, true; overtaken; at++ {
		s, calls := w.sell(fake.CardVisa), 0
		w.Accepted(s.request())
		w.settle(w.intercepted(func(*http.Request) error {
			if calls++; calls == at {
				w.settle(w.courier())
				w.Advance(48 * time.Hour)
			}
			return nil
		}))
		overtaken = calls >= at
		s.want("paid succeeded", 2380)
	}
}

func TestPaymentRetries(t *testing.T) {
	w := newShop(t)
	s := w.sell("").collect()
	s.want("issued failed the Stripe customer has no default payment method")
	w.stripe.SetCard(s.payer, fake.CardDeclined)
	s.collect()
	w.deliver()
	s.want("issued declined insufficient_funds")
	w.Accepted(w.sign(kind.InvoiceCollect, kind.CollectBody{Number: s.number, Method: "pm_typo"}))
	w.settle(w.courier())
	s.want("issued failed resource_missing")
	w.stripe.Fail(http.StatusForbidden)
	s.collect().want("issued failed the Stripe key must")
	w.stripe.SetCard(s.payer, fake.CardVisa)
	w.stripe.Outage(true)
	s.collect().want("issued pending")
	w.stripe.Outage(false)

	// Stripe stores an internal error under its idempotency key, so only a new request can succeed.
	w.settle(w.intercepted(func(r *http.Request) error {
		if strings.HasPrefix(r.URL.Path, "/v1/customers") {
			w.stripe.Fail(http.StatusInternalServerError)
		}
		return nil
	}))
	w.settle(w.courier())
	s.want("issued failed api_error")
	s.collect().want("paid succeeded", 2380)
	if got := s.intents(); len(got) != 1 || got[0].Attempts != 2 {
		t.Errorf("got %+v, want one PaymentIntent with two attempts", got)
	}
}

func TestPaymentFollowsStripe(t *testing.T) {
	for _, lost := range []bool{false, true} {
		w := newShop(t)
		leader := w.courier()
		w.settle(leader)
		update := func(s *sale, request string) *sale {
			if s.atStripe(request); lost {
				w.Advance(sweepEvery)
				w.settle(leader)
			} else {
				w.deliver()
			}
			return s
		}
		s := w.sell(fake.CardAuthentication).collect()
		s.want("issued requires_action authentication_required")
		for _, step := range [][2]string{
			{"/fake/ID/complete", "paid succeeded"},
			{"/fake/ID/dispute?status=warning_needs_response", "paid succeeded inquiry"},
			{"/fake/ID/dispute", "disputed disputed fraudulent"},
			{"/fake/ID/dispute?status=appeal_under_review", "disputed disputed fraudulent"},
			{"/fake/ID/dispute?status=new", `disputed disputed check the payment in Stripe: the dispute has status "new"`},
			{"/fake/ID/dispute?status=won", "paid succeeded"},
			{"/v1/refunds?payment_intent=ID&amount=380", "paid partially_refunded"},
			{"/v1/refunds?payment_intent=ID", "paid refunded"},
		} {
			update(s, step[0]).want(step[1], 2380)
		}
		s = w.sell(fake.BankDebit).collect()
		w.refused(s.request(), verify.OutcomeExists, "processing")
		update(s, "/fake/ID/complete?decline=account_closed").want("issued declined account_closed")
		update(s, "/v1/payment_intents/ID/cancel").want("issued canceled")
		s.collect().atStripe("/fake/ID/complete")
		update(s, "/fake/ID/dispute?status=lost").want("disputed dispute_lost", 2380)
		w.refused(s.request(), verify.OutcomeClosed, "disputed")
		w.wantProblems()
	}
}

func TestPaymentWebhookDuringALookup(t *testing.T) {
	w := newShop(t)
	s := w.sell(fake.BankDebit).collect()
	send := func() {
		for _, event := range w.stripe.TakeWebhooks() {
			w.webhook(event)
		}
	}
	send()
	w.late = func() { s.atStripe("/fake/ID/complete"); send() }
	w.settle(w.courier())
	s.want("paid succeeded", 2380)
}

func TestPaymentAmounts(t *testing.T) {
	w := newShop(t)
	for _, c := range []struct {
		currency        string
		total, recorded uint64
		charge          int64
	}{
		{"JPY", 500, 500, 500}, {"ISK", 500, 500, 50000}, {"UGX", 5000, 5000, 500000}, {"HUF", 20045, 20045, 20045},
		{"KWD", 5129, 5120, 5120}, {"MGA", 500099, 500000, 5000}, {"EUR", 50, 50, 50},
	} {
		s := w.draft(c.total, c.currency, fake.CardVisa).issue().collect()
		s.want("paid succeeded", c.charge)
		s.atStripe("/v1/refunds?payment_intent=ID")
		w.deliver()
		if got := s.row().Payment.State; got.Amount != c.recorded || got.Refunded != c.recorded {
			t.Errorf("%s: got %+v, want %d charged and refunded", c.currency, got, c.recorded)
		}
	}
	w.draft(49, "EUR", fake.CardVisa).issue().collect().want("issued failed amount_too_small")
	w.draft(100_000_000, "EUR", fake.CardVisa).issue().collect().want("issued failed amount_too_large")
	w.refused(w.draft(kind.MaxAmount, "ISK", fake.CardVisa).issue().request(), verify.OutcomeInvalid, "range")
	w.refused(w.draft(9, "KWD", fake.CardVisa).issue().request(), verify.OutcomeInvalid, "range")
	w.refused(w.draft(5000, "IQD", fake.CardVisa).issue().request(), verify.OutcomeInvalid, "IQD")
	refund := w.draft(500, "EUR", fake.CardVisa)
	refund.body.Refund = true
	w.refused(refund.issue().request(), verify.OutcomeClosed, "nothing is due")
	w.wantProblems()
}

// following issues the customer's invoice for the next period.
func (s *sale) following(total uint64) *sale {
	s.T.Helper()
	next := *s
	next.body.From, next.body.To, next.body.Total, next.body.Refund = s.body.To, s.body.To+1000, total, false
	return next.issue()
}

func TestPaymentChargesWhatCreditLeaves(t *testing.T) {
	w := newShop(t)
	negative := func(total uint64) *sale {
		s := w.draft(total, "EUR", fake.CardVisa)
		s.body.Refund = true
		return s.issue()
	}

	// Credit pays for a whole invoice and a part of the next, once.
	covered := negative(1500).following(1000)
	w.refused(covered.request(), verify.OutcomeClosed, "nothing is due")
	partial := covered.following(2380).collect()
	partial.want("paid succeeded", 1880)
	partial.following(700).collect().want("paid succeeded", 1880, 700)

	// A credit note reduces what is due, and then returns credit.
	noted := negative(500).following(2380)
	noted.credit(380)
	noted.collect().want("paid succeeded", 1500)
	noted = negative(500).following(2380)
	noted.credit(2000)
	w.refused(noted.request(), verify.OutcomeClosed, "nothing is due")
	noted.following(1000).collect().want("paid succeeded", 880)

	// A void invoice returns its credit, and credit that was paid out is gone.
	void := negative(500).following(2380)
	void.move(kind.InvoiceVoid)
	void.issue().collect().want("paid succeeded", 1880)
	paidOut := negative(500)
	paidOut.move(kind.InvoicePay)
	paidOut.following(2380).collect().want("paid succeeded", 2380)
	w.wantProblems()
}

func TestPaymentOfAnInvoiceThatChanges(t *testing.T) {
	w := newShop(t)
	for _, c := range []struct {
		change  func(*sale)
		want    string
		charges []int64
	}{
		{func(s *sale) { s.move(kind.InvoiceVoid) }, "void canceled", nil},
		{func(s *sale) { s.move(kind.InvoicePay) }, "paid canceled", nil},
		{func(s *sale) { s.move(kind.InvoiceDispute) }, "disputed canceled", nil},
		{func(s *sale) { s.credit(2380) }, "issued canceled", nil},
		{func(s *sale) { s.credit(380) }, "paid succeeded", []int64{2000}},
		{func(s *sale) { s.ok(kind.StripePayer, kind.StripeCustomerBody{Customer: s.body.Customer}) }, "issued failed", nil},
	} {
		for at := 1; at <= 4; at++ { // the requests before the confirmation
			s, calls := w.sell(fake.CardVisa), 0
			w.Accepted(s.request())
			w.settle(w.intercepted(func(*http.Request) error {
				if calls++; calls == at {
					c.change(s)
				}
				return nil
			}))
			w.settle(w.courier())
			s.want(c.want, c.charges...)
		}
	}
	s := w.sell(fake.CardAuthentication).collect()
	s.move(kind.InvoicePay)
	w.settle(w.courier())
	if got := s.intents()[0].Status; got != "canceled" {
		t.Errorf("got status %s, want that the customer can no longer pay", got)
	}
	w.wantProblems()
}

func TestPaymentThatCannotBeStopped(t *testing.T) {
	w := newShop(t)
	s := w.sell(fake.BankDebit).collect()
	s.move(kind.InvoiceVoid)
	replacement := *s
	w.stripe.SetCard(s.payer, fake.CardVisa)
	replacement.issue().collect().want("issued failed pi_fake1 already charges")
	s.atStripe("/fake/ID/complete")
	w.deliver()
	s.want("void succeeded", 2380)
	w.wantProblems("INV-000001 is overpaid")
	s.atStripe("/v1/refunds?payment_intent=ID")
	replacement.collect().want("paid succeeded", 2380, 2380)
}

func TestPaymentOfAReplacementWithAnotherPayer(t *testing.T) {
	w := newShop(t)
	s := w.sell(fake.BankDebit).collect()
	s.move(kind.InvoiceVoid)
	replacement := *s
	replacement.payer = "cus_other"
	w.stripe.SetCard(replacement.payer, fake.CardVisa)
	w.ok(kind.StripePayer, kind.StripeCustomerBody{Customer: s.body.Customer, Stripe: replacement.payer})
	replacement.issue().collect().want("issued failed pi_fake1 already charges")
	s.atStripe("/fake/ID/complete")
	replacement.collect().want("issued failed pi_fake1 already charges")

	later := replacement
	later.body.From, later.body.To, later.body.Total = 2000, 3000, 100
	later.issue().collect().want("paid succeeded", 100)
	s.atStripe("/v1/refunds?payment_intent=ID")
	replacement.collect().want("paid succeeded", 100, 2380)
}

func TestPaymentByHandDuringADispute(t *testing.T) {
	w := newShop(t)
	for _, result := range []string{"lost", "won"} {
		s := w.sell(fake.CardVisa).collect()
		s.atStripe("/fake/ID/dispute")
		w.deliver()
		s.move(kind.InvoicePay)
		s.atStripe("/fake/ID/dispute?status=" + result)
		w.deliver()
		s.want("paid", 2380)
	}
	w.wantProblems("INV-000002 may be overpaid")
}

func TestPaymentAfterARestore(t *testing.T) {
	w := newShop(t)
	renumbered, repriced := w.draft(2380, "EUR", fake.CardVisa), w.draft(2380, "EUR", fake.CardVisa)
	declined, issued, requested, paidByHand := w.sell(fake.CardDeclined).collect(), w.sell(fake.CardVisa), w.sell(fake.CardVisa), w.sell(fake.CardVisa)
	w.Accepted(requested.request())
	w.Accepted(paidByHand.request())
	backup := w.Backup()

	paidByHand.move(kind.InvoicePay)
	w.stripe.SetCard(declined.payer, fake.CardVisa)
	for _, s := range []*sale{renumbered.issue(), repriced.issue(), declined, issued} {
		s.collect()
	}
	for later := *issued; later.body.To < 4000; { // moves the first charge to the list's second page
		later.body.From, later.body.To, later.body.Total = later.body.To, later.body.To+1000, 100
		later.issue().collect()
	}
	w.Advance(48 * time.Hour)
	w.Restore(backup)

	w.settle(w.courier())
	requested.want("paid succeeded", 2380)
	paidByHand.want("issued failed the ledger was restored")
	declined.collect().want("paid succeeded", 2380)
	issued.collect().want("paid succeeded", 2380, 100, 100)
	repriced.body.Total = 2000
	repriced.issue().collect().want("issued failed "+repriced.intents()[0].ID+" already charges", 2380)
	renumbered.issue().collect().want("paid succeeded", 2380)
}

func TestPaymentWaitsForABackup(t *testing.T) {
	w := newShop(t)
	s := w.sell(fake.CardVisa)
	w.Accepted(s.request())
	c, reachable := w.courier(), false
	c.cfg.AwaitBackup = func(context.Context) bool {
		if s.row().Payment.State.Intent == "" {
			t.Error("got a wait before the PaymentIntent is committed, want a backup that has it")
		}
		return reachable
	}
	w.settle(c)
	s.want("issued pending")
	reachable = true
	w.settle(c)
	s.want("paid succeeded", 2380)
}

// restoreRecording restores a backup, and records the later events that are before an index.
func (s *shop) restoreRecording(backup []byte, end uint64) {
	s.T.Helper()
	var log []segment.Event
	for i := range end {
		e := s.Stored(i)
		log = append(log, segment.Event{Raw: e.Raw, Leaf: e.Leaf, Payload: e.Payload, Detail: e.Detail})
	}
	s.Advance(48 * time.Hour) // Stripe has forgotten the idempotency keys
	s.RestoreRecording(backup, nil, nil, func(w *restorelog.Writer, restored *ledger.Snapshot) {
		tenant, err := restored.Tenant(s.Tenant)
		v, viewErr := restored.View(tenant)
		if err = errors.Join(err, viewErr); err != nil {
			s.T.Fatal(err)
		}
		r := lost.NewRecorder(w, v)
		for _, e := range log[v.NextIndex():] {
			err = errors.Join(err, r.Add(&e, nil))
		}
		summary, finishErr := r.Finish(true)
		if err = errors.Join(err, finishErr); err != nil || len(summary.Unrecorded) > 0 {
			s.T.Fatalf("got %v and %+v, want everything recorded", err, summary.Unrecorded)
		}
	})
}

func TestRecordedPayments(t *testing.T) {
	w := newShop(t)
	sales := []*sale{w.draft(2380, "EUR", fake.CardVisa), w.draft(2380, "EUR", fake.CardDeclined), w.draft(2380, "EUR", fake.CardVisa), w.draft(2380, "EUR", fake.CardVisa)}
	paid, declined, unreported, requested := sales[0], sales[1], sales[2], sales[3]
	backup := w.Backup()
	paid.issue().collect()
	declined.issue().collect()
	w.stripe.SetCard(declined.payer, fake.CardVisa)
	w.Accepted(unreported.issue().request())
	if _, err := w.courier().Step(t.Context()); err != nil { // it commits the PaymentIntent
		t.Fatal(err)
	}
	end := w.Accepted(requested.issue().request()).Index + 1
	requested.move(kind.InvoicePay)
	w.settle(w.courier())
	w.restoreRecording(backup, end)

	w.settle(w.courier())
	paid.want("paid succeeded", 2380)
	unreported.want("paid succeeded", 2380)
	declined.want("issued declined")
	requested.want("issued failed the ledger was restored")
	declined.collect().want("paid succeeded", 2380)
	if n := len(declined.intents()); n != 1 {
		t.Errorf("got %d PaymentIntents after the retry, want 1", n)
	}
	paid.atStripe("/v1/refunds?payment_intent=ID")
	w.deliver()
	paid.want("paid refunded", 2380)
}

func TestPaymentsOfCustomersWithOnePayer(t *testing.T) {
	w := newShop(t)
	a, b := w.sell(fake.CardVisa), w.sell("")
	b.payer = a.payer
	w.ok(kind.StripePayer, kind.StripeCustomerBody{Customer: b.body.Customer, Stripe: a.payer})
	w.Accepted(a.request())
	b.collect().want("paid succeeded", 2380, 2380)
}

func TestPaymentOfMeteredUsage(t *testing.T) {
	w := newShop(t)
	s := w.draft(2380, "EUR", fake.CardVisa)
	w.ok(kind.StripeCustomer, kind.StripeCustomerBody{Customer: s.body.Customer, Stripe: s.payer})
	unlinked := w.ok(kind.StripeCustomer, kind.StripeCustomerBody{Customer: s.body.Customer}).Index
	w.refused(s.issue().request(), verify.OutcomeConflict, "meters")
	s.credit(2000)
	w.Accepted(w.sign(kind.InvoiceCollect, kind.CollectBody{Number: s.number, IgnoreMeters: true}))
	s.body.From, s.body.To, s.body.First, s.body.End = 2000, 3000, unlinked, unlinked
	s.issue().collect().want("paid succeeded", 380, 2380)

	s.body.Customer = w.acme // linked before the period
	w.ok(kind.StripeSet, kind.StripeSetBody{})
	w.refused(s.issue().request(), verify.OutcomeConflict, "meters")
}

func TestPaymentsNeedTheirLevel(t *testing.T) {
	w := newWorldAt(t, level.Payments-1)
	for _, e := range []ledgertest.Signed{
		w.Event(w.Authority, kind.StripePayer, kind.StripeCustomerBody{Customer: w.acme, Stripe: cus}),
		w.Event(w.Authority, kind.InvoiceCollect, kind.CollectBody{Number: "INV-1"}),
	} {
		if r := w.Submit(e)[0]; !errors.Is(r.Err, ledger.ErrUnknownKind) {
			t.Errorf("%s: got %+v, want an unknown kind", e.Event.Kind, r)
		}
	}
}

func FuzzPaymentJSON(f *testing.F) {
	f.Add([]byte(`{"id":"evt_1","type":"charge.refunded","data":{"object":{"payment_intent":"pi_1"}}}`))
	f.Add([]byte(`{"status":"succeeded","amount_received":50,"latest_charge":{"amount_refunded":60}}`))
	f.Add([]byte(`{"status":"requires_payment_method","last_payment_error":{"code":"a\nb"}}`))
	unit, _ := stripe.UnitOf("EUR")
	f.Fuzz(func(t *testing.T, data []byte) {
		if b := paymentEvent(data); b != nil && !strings.HasPrefix(b.Intent, "pi_") {
			t.Errorf("got %+v, want a PaymentIntent", b)
		}
		var in intent
		if json.Unmarshal(data, &in) != nil || max(in.Amount, in.Received) > kind.MaxAmount {
			return
		}
		in.ID = "pi_1"
		b := kind.StripePaymentBody{Number: "INV-1", State: in.state(unit, nil)}
		if err := b.Check(); err != nil || b.State.Status.Charged() != (in.Status == "succeeded") {
			t.Errorf("status %q: got %+v, %v", in.Status, b.State, err)
		}
	})
}
