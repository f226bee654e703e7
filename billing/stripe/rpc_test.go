package stripe

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

type world struct {
	*ledgertest.Fixture
	acme nhi.ID
}

func newWorld(t *testing.T) *world {
	t.Helper()
	m := meter.New()
	w := &world{acme: ledgertest.ID("acme")}
	w.Fixture = ledgertest.NewWith(t, ledgertest.Options{Level: level.Stripe, Kinds: slices.Concat(m.Kinds(), customer.New(m).Kinds(), New(m).Kinds())})
	for _, id := range []nhi.ID{w.acme, ledgertest.ID("other")} {
		w.ok(w.Authority, kind.Account, kind.AccountBody{ID: id, Type: "org"})
		w.ok(w.Authority, kind.CustomerSet, kind.CustomerBody{ID: id, Account: id, Currency: "EUR"})
	}
	return w
}

func (w *world) do(by *ledgertest.Identity, name string, body any) ledger.EventResult {
	w.T.Helper()
	return w.Submit(w.Event(by, name, body))[0]
}

func (w *world) ok(by *ledgertest.Identity, name string, body any) ledger.EventResult {
	w.T.Helper()
	return w.Accepted(w.do(by, name, body))
}

func (w *world) View(_ context.Context, tenant nhi.ID, _ cretov1.Consistency, fn func(ledger.View, *cretov1.ReadInfo) error) (err error) {
	w.WithView(tenant, func(v ledger.View) { err = fn(v, &cretov1.ReadInfo{TreeSize: v.NextIndex(), TimeNs: w.Now}) })
	return err
}

func TestService(t *testing.T) {
	w := newWorld(t)
	s := &service{reads: w}
	ctx, tenant := t.Context(), w.Tenant[:]
	empty, err := s.GetStripe(ctx, &cretov1.GetStripeRequest{Tenant: tenant})
	if err != nil || empty.SinceIndex != 0 || empty.Read == nil {
		t.Errorf("before it is connected: got %v, %v", empty, err)
	}
	link := kind.StripeCustomerBody{Customer: w.acme, Stripe: "cus_1"}
	w.Want(verify.OutcomeNotFound, w.do(w.Authority, kind.StripeCustomer, link))

	set := w.ok(w.Authority, kind.StripeSet, kind.StripeSetBody{
		Meters: []kind.StripeMeter{{Meter: "tokens", Event: "t"}}, Features: []kind.StripeFeature{{Key: "pro", Meter: "tokens", Period: kind.Day, Limit: 9}},
	})
	w.ok(w.Authority, kind.StripeCustomer, link)
	w.Want(verify.OutcomeConflict, w.do(w.Authority, kind.StripeCustomer, kind.StripeCustomerBody{Customer: ledgertest.ID("other"), Stripe: "cus_1"}))
	linked := w.ok(w.Authority, kind.StripeCustomer, kind.StripeCustomerBody{Customer: ledgertest.ID("other"), Stripe: "cus_2"})
	line := kind.StripeLine{Customer: w.acme, Stripe: "cus_1", Event: "t", Time: w.Now / int64(time.Second), Value: -3}
	batch := w.ok(w.Node, kind.StripeBatch, kind.StripeBatchBody{From: set.Index, To: linked.Index, Lines: []kind.StripeLine{line}})

	got, err := s.GetStripe(ctx, &cretov1.GetStripeRequest{Tenant: tenant})
	want := &cretov1.GetStripeResponse{
		SinceIndex: set.Index, Meters: []*cretov1.StripeMeter{{Meter: "tokens", EventName: "t"}},
		Features:  []*cretov1.StripeFeature{{LookupKey: "pro", Meter: "tokens", Period: "day", Limit: 9}},
		NextIndex: linked.Index, BatchIndex: batch.Index, BatchTimeNs: batch.Time, Read: got.GetRead(),
	}
	if diff := cmp.Diff(want, got, protocmp.Transform()); err != nil || diff != "" {
		t.Errorf("%v, connection (-want +got):\n%s", err, diff)
	}
	w.ok(w.Node, kind.StripeSent, kind.StripeSentBody{Batch: batch.Index, Problems: []kind.StripeProblem{{Reason: "refused", Line: &line}}})
	w.ok(w.Node, kind.StripeNotice, kind.StripeNoticeBody{ID: "evt_1", Problems: []kind.StripeProblem{{Reason: "late", Events: 2}}})

	var reasons []string
	for cursor := ""; ; {
		r, err := s.ListStripeProblems(ctx, &cretov1.ListStripeProblemsRequest{Tenant: tenant, PageSize: 1, Cursor: cursor})
		if err != nil || r.Read == nil {
			t.Fatalf("got %v, %v", r, err)
		}
		for _, p := range r.Problems {
			reasons = append(reasons, p.Reason)
		}
		if cursor = r.NextCursor; cursor == "" {
			break
		}
	}
	if diff := cmp.Diff([]string{"refused", "late"}, reasons); diff != "" {
		t.Errorf("problems (-want +got):\n%s", diff)
	}
	ids := map[string]bool{}
	for cursor := ""; ; {
		r, err := s.ListStripeCustomers(ctx, &cretov1.ListStripeCustomersRequest{Tenant: tenant, PageSize: 1, Cursor: cursor})
		if err != nil || r.Read == nil {
			t.Fatalf("got %v, %v", r, err)
		}
		for _, c := range r.Customers {
			ids[c.StripeId] = c.Waiting
		}
		if cursor = r.NextCursor; cursor == "" {
			break
		}
	}
	if diff := cmp.Diff(map[string]bool{"cus_1": true, "cus_2": true}, ids); diff != "" {
		t.Errorf("customers that wait (-want +got):\n%s", diff)
	}
	for name, err := range map[string]error{
		"tenant": errOf(s.GetStripe(ctx, &cretov1.GetStripeRequest{Tenant: tenant[1:]})),
		"cursor": errOf(s.ListStripeProblems(ctx, &cretov1.ListStripeProblemsRequest{Tenant: tenant, Cursor: "zz"})),
	} {
		if status.Code(err) != codes.InvalidArgument {
			t.Errorf("%s: got %v, want it refused", name, err)
		}
	}
}

func errOf[T any](_ T, err error) error { return err }

// Who may say what, and in which order.
func TestBatchesFollowEachOther(t *testing.T) {
	w := newWorld(t)
	set := w.ok(w.Authority, kind.StripeSet, kind.StripeSetBody{})
	line := kind.StripeLine{Customer: w.acme, Stripe: "cus_1", Event: "t", Time: 1, Value: 1}
	batch := func(from, to uint64, lines ...kind.StripeLine) kind.StripeBatchBody {
		return kind.StripeBatchBody{From: from, To: to, Lines: lines}
	}
	w.Want(verify.OutcomeUnauthorized, w.do(w.Authority, kind.StripeBatch, batch(set.Index, set.Index+1, line)))
	w.Want(verify.OutcomeConflict, w.do(w.Node, kind.StripeBatch, batch(set.Index+1, set.Index+2, line)))      // leaves one out
	w.Want(verify.OutcomeConflict, w.do(w.Node, kind.StripeBatch, batch(set.Index, set.Index+100, line)))      // of the future
	w.ok(w.Node, kind.StripeBatch, batch(set.Index, set.Index+1))                                              // nothing to send
	first := w.ok(w.Node, kind.StripeBatch, batch(set.Index+1, set.Index+2, line))                             // is sent now
	w.Want(verify.OutcomeConflict, w.do(w.Node, kind.StripeBatch, batch(set.Index+2, set.Index+3, line)))      // too early
	w.Want(verify.OutcomeConflict, w.do(w.Node, kind.StripeSent, kind.StripeSentBody{Batch: first.Index + 1})) // another one
	w.ok(w.Node, kind.StripeSent, kind.StripeSentBody{Batch: first.Index})
	w.Want(verify.OutcomeConflict, w.do(w.Node, kind.StripeSent, kind.StripeSentBody{Batch: first.Index}))

	// Batches that Stripe cancels nothing of any more are forgotten, and their leaves can be pruned.
	open := func(index uint64) (open bool) {
		w.WithView(w.Tenant, func(v ledger.View) { open = needed(v, &verify.Leaf{Index: index}, nil) })
		return open
	}
	if !open(first.Index) {
		t.Error("a batch of now is forgotten")
	}
	w.Advance(24 * time.Hour)
	w.ok(w.Node, kind.StripeBatch, batch(set.Index+2, set.Index+3, line))
	if open(first.Index) {
		t.Error("a batch of yesterday is kept")
	}
}
