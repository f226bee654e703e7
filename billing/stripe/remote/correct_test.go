package remote

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
)

// A cancellation that failed inside Stripe fails again under its key: it becomes a problem, instead of holding up all usage for a day.
func TestFailedCancellationHoldsUpNothing(t *testing.T) {
	w := newWorld(t)
	c := w.courier()
	w.settle(c)
	w.use(7)
	w.settle(c)
	w.ok(kind.StripeCancel, kind.StripeCancelBody{Batch: w.lastBatch(), Reason: "a mistake"})
	w.Now += int64(time.Minute)
	if _, err := c.Step(t.Context()); err != nil { // the batch is in the log
		t.Fatal(err)
	}
	w.stripe.Fail(500)
	if _, err := c.Step(t.Context()); err == nil {
		t.Fatal("nothing failed")
	}
	w.use(5)
	w.settle(c)
	w.billed(12)
	_, problems := w.state()
	if len(problems) != 1 || problems[0].Line.Cancels == "" {
		t.Fatalf("got problems %+v, want the cancellation", problems)
	}
	w.ok(kind.StripeResolve, kind.StripeResolveBody{Leaf: problems[0].Leaf, Place: problems[0].Place, Again: true})
	w.settle(c)
	w.billed(5)
}

// What was canceled is not canceled again when only its replacement was refused.
func TestReplacementIsSentAgainByItself(t *testing.T) {
	w := newWorld(t)
	c := w.courier()
	w.settle(c)
	w.use(7)
	w.settle(c)
	batch := w.lastBatch()
	w.ok(kind.StripeCancel, kind.StripeCancelBody{Batch: batch, Again: true, Reason: "wrong price"})
	w.stripe.Refuse(input)
	w.settle(c)
	w.billed(0)
	_, problems := w.state()
	if len(problems) != 1 || problems[0].Line.Value != 7 {
		t.Fatalf("got problems %+v, want the 7 that were refused", problems)
	}
	w.stripe.Refuse("")
	w.ok(kind.StripeResolve, kind.StripeResolveBody{Leaf: problems[0].Leaf, Place: problems[0].Place, Again: true})
	w.settle(c)
	w.billed(7)
}

// Usage whose external id was assigned to the wrong customer is billed to the right one in its place, whenever Stripe hears of either.
func TestUsageOfAWrongCustomerMoves(t *testing.T) {
	for name, heard := range map[string]bool{"heard of the mistake": true, "heard of both at once": false} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			const other = "cus_other"
			bolt, wrong, right := ledgertest.ID("bolt"), ledgertest.ID("wrong"), ledgertest.ID("right")
			w.stripe.Entitle(other, "pro")
			w.ok(kind.Account, kind.AccountBody{ID: bolt, Type: "org"})
			w.ok(kind.CustomerSet, kind.CustomerBody{ID: bolt, Account: bolt, Currency: "EUR"})
			w.ok(kind.StripeCustomer, kind.StripeCustomerBody{Customer: bolt, Stripe: other})
			w.ok(kind.PlanSet, kind.PlanBody{Name: "pro", Version: 1, Currency: "EUR", Months: 1})
			w.ok(kind.SubscriptionSet, kind.SubscriptionBody{ID: wrong, Customer: w.acme, Plan: "pro", Change: kind.ChangeNow})
			w.ok(kind.SubscriptionSet, kind.SubscriptionBody{ID: right, Customer: bolt, Plan: "pro", Change: kind.ChangeNow})
			c := w.courier()
			w.settle(c)
			id := kind.External(w.Tenant, kind.ExternalCustomer, "x")
			event := func(n uint64) ledgertest.Signed {
				e := w.Event(w.Authority, kind.ExternalUsage, kind.ExternalUsageBody{External: id, Quantities: map[string]uint64{"llm.input_tokens": n}})
				e.Event.Account = w.Tenant
				return e
			}
			use := func(n uint64) { w.Accepted(w.Submit(event(n))...) }
			held := w.forged(event(10))
			use(3)
			w.ok(kind.CustomerAssign, kind.AssignBody{External: id, Subscription: wrong})
			use(4)
			charged := w.forged(event(100))
			if heard {
				w.settle(c)
				w.billed(117)
			}
			w.ok(kind.CustomerAssign, kind.AssignBody{External: id, Subscription: right, Instead: w.acme})
			use(5)
			w.settle(c)
			w.billed(0)
			if got := w.stripe.Total(other, input); got != 122 {
				t.Errorf("got %d billed to the right customer, want 122: %+v", got, w.stripe.Events())
			}
			w.void(held)
			w.void(charged)
			w.settle(c)
			w.billed(0)
			if got := w.stripe.Total(other, input); got != 12 {
				t.Errorf("got %d billed to the right customer without what is void, want 12: %+v", got, w.stripe.Events())
			}
		})
	}
}

// A reversed report is taken back at Stripe once, though it is found void as well; and never sent, if nobody knew whose it was until then.
func TestReversedUsageIsTakenBackOnce(t *testing.T) {
	w := newWorld(t)
	subscription, id := ledgertest.ID("subscription"), kind.External(w.Tenant, kind.ExternalCustomer, "x")
	w.ok(kind.PlanSet, kind.PlanBody{Name: "pro", Version: 1, Currency: "EUR", Months: 1})
	w.ok(kind.SubscriptionSet, kind.SubscriptionBody{ID: subscription, Customer: w.acme, Plan: "pro", Change: kind.ChangeNow})
	c := w.courier()
	w.settle(c)
	use := func(n uint64) uint64 {
		e := w.Event(w.Authority, kind.ExternalUsage, kind.ExternalUsageBody{External: id, Quantities: map[string]uint64{"llm.input_tokens": n}})
		e.Event.Account = w.Tenant
		return w.forged(e)
	}
	reverse := func(index uint64) ledger.EventResult {
		charged, err := kind.DecodeCharged(w.Stored(index).Detail)
		if err != nil {
			t.Fatal(err)
		}
		e := w.Event(w.Authority, kind.Reverse, kind.ReverseBody{Index: index, Reason: "wrong"})
		e.Event.Account = charged.Account
		return w.Submit(e)[0]
	}
	use(1)
	w.Accepted(reverse(use(20)))
	w.ok(kind.CustomerAssign, kind.AssignBody{External: id, Subscription: subscription})
	wrong, void := use(300), use(400)
	w.settle(c)
	w.billed(701)
	w.Accepted(reverse(wrong))
	w.void(wrong)
	w.void(void)
	w.Want(verify.OutcomeClosed, reverse(void))
	w.settle(c)
	w.billed(1)
}

func TestReversalFindsWhoWasBilled(t *testing.T) {
	w, team := newWorld(t), ledgertest.ID("team")
	w.ok(kind.Account, kind.AccountBody{ID: team, Parent: w.acme, Type: "team"})
	c := w.courier()
	w.settle(c)
	do := func(name string, body any) uint64 {
		e := w.Event(w.Authority, name, body)
		e.Event.Account = team
		defer w.settle(c)
		return w.Accepted(w.Submit(e)...).Index
	}
	wrong := do(kind.Usage, kind.UsageBody{Quantities: []verify.Quantity{{Meter: "llm.input_tokens", N: 7}}})
	w.billed(7)
	w.ok(kind.MoveAccount, kind.MoveAccountBody{Account: team, Parent: w.Tenant})
	do(kind.Reverse, kind.ReverseBody{Index: wrong, Reason: "wrong"})
	w.billed(0)
}
