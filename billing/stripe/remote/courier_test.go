package remote

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/lost"
	"github.com/creto-systems/creto/billing/stripe"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	fake "github.com/creto-systems/creto/test/fakes/stripe"
)

// world is a ledger whose tenant bills the customer acme through Stripe, and that Stripe.
type world struct {
	*ledgertest.Fixture
	m      *meter.Meter
	stripe *fake.Server
	acme   nhi.ID        // customer and account
	grace  time.Duration // of couriers
	broken bool          // the ledger takes nothing
	late   func()        // comes before the next commit
}

const cus, input = "cus_NffrFeUfNV2Hib", "input_tokens"

func newWorld(t *testing.T) *world {
	t.Helper()
	return newWorldAt(t, ledger.SupportedLevel)
}

func newWorldAt(t *testing.T, level uint32) *world {
	t.Helper()
	m := meter.New()
	w := &world{m: m, acme: ledgertest.ID("acme")}
	kinds := slices.Concat(m.Kinds(), stripe.GuardMeters(catalog.New().Kinds()), customer.New(m).Kinds(), billing.New(m).Kinds(), stripe.New(m).Kinds(), lost.Kinds(), stubCalls{}.Kinds())
	w.Fixture = ledgertest.NewWith(t, ledgertest.Options{Level: level, Kinds: kinds, Config: func(c *ledger.Config) {
		c.Tree = func(v ledger.View) registry.Tree { return meter.Tree{View: v} }
	}})
	w.stripe = fake.New(t, w.now)
	w.ok(kind.Account, kind.AccountBody{ID: w.acme, Type: "org"})
	w.ok(kind.CustomerSet, kind.CustomerBody{ID: w.acme, Account: w.acme, Currency: "EUR"})
	w.ok(kind.StripeSet, kind.StripeSetBody{Meters: []kind.StripeMeter{{Meter: "llm.input_tokens", Event: input}}, Features: []kind.StripeFeature{
		{Key: "pro", Meter: "llm.input_tokens", Period: kind.Day, Limit: 900},
		{Key: "pro", Meter: "llm.input_tokens", Period: kind.Month, Limit: 5000},
		{Key: "trial", Meter: "llm.input_tokens", Period: kind.Month, Limit: 100},
	}})
	w.stripe.Entitle(cus, "other", "trial", "pro")
	w.ok(kind.StripeCustomer, kind.StripeCustomerBody{Customer: w.acme, Stripe: cus})
	return w
}

func (w *world) now() time.Time { return time.Unix(0, w.Now) }

func (w *world) do(name string, body any) ledger.EventResult {
	w.T.Helper()
	return w.Submit(w.Event(w.Authority, name, body))[0]
}

func (w *world) ok(name string, body any) ledger.EventResult {
	w.T.Helper()
	return w.Accepted(w.do(name, body))
}

func (w *world) use(n uint64) ledger.EventResult {
	w.T.Helper()
	e := w.Event(w.Authority, kind.Usage, kind.UsageBody{Quantities: []verify.Quantity{{Meter: "llm.input_tokens", N: n}, {Meter: "other", N: 1}}})
	e.Event.Account = w.acme
	return w.Accepted(w.Submit(e)...)
}

// forged has the ledger take an event whose signature is wrong, as a node with a fault would, and returns its leaf.
func (w *world) forged(s ledgertest.Signed) uint64 {
	w.T.Helper()
	e, err := nhi.DecodeEnvelope(w.Sign(s))
	if err != nil {
		w.T.Fatal(err)
	}
	e.Signature = slices.Clone(e.Signature)
	e.Signature[100] ^= 1
	b, err := e.Encode()
	if err != nil {
		w.T.Fatal(err)
	}
	return w.Accepted(w.SubmitSigned(w.Tenant, 1, b)...).Index
}

// void has the ledger find out.
func (w *world) void(index uint64) {
	w.T.Helper()
	if r, ok := w.Apply(&ledger.Command{Type: ledger.CommandDispute, Tenant: w.Tenant, Index: index}).(ledger.DisputeResult); !ok || !r.Void {
		w.T.Fatalf("leaf %d: got %+v, want it void", index, r)
	}
}

// courier is that of a node which has just come to lead.
func (w *world) courier() *Courier {
	return New(Config{
		Tenant: w.Tenant, Log: w.Log, Leading: func() bool { return true }, Every: time.Minute, Grace: w.grace, Now: w.now, Logger: slog.New(slog.DiscardHandler),
		API: NewClient(w.stripe.URL, func() (string, error) { return fake.Key, nil }),
		Commit: func(_ context.Context, name string, body Body) error {
			if late := w.late; late != nil {
				w.late = nil
				late()
			}
			if w.broken {
				return fmt.Errorf("%s: no leader", name)
			}
			if r := w.Submit(w.Event(w.Node, name, body))[0]; r.State != ledger.Sequenced || !r.Outcome.Accepted() {
				return fmt.Errorf("%s: %v %s %q", name, r.State, r.Outcome, r.Detail)
			}
			return nil
		},
	})
}

// settle lets a courier work until nothing is left to do, a minute on.
func (w *world) settle(c *Courier) {
	w.T.Helper()
	w.Now += int64(time.Minute)
	for range 50 {
		more, err := c.Step(w.T.Context())
		if err != nil {
			w.T.Fatal(err)
		}
		if !more {
			return
		}
	}
	w.T.Fatal("there is no end of work")
}

func (w *world) billed(want int64) {
	w.T.Helper()
	if got := w.stripe.Total(cus, input); got != want {
		w.T.Errorf("got %d billed, want %d: %+v", got, want, w.stripe.Events())
	}
}

func (w *world) state() (out stripe.Outbox, problems []stripe.Problem) {
	w.T.Helper()
	w.WithView(w.Tenant, func(v ledger.View) {
		o, _ := stripe.LookupOutbox(v)
		out = *o
		problems, _ = stripe.ListProblems(v, nil, 100)
	})
	return out, problems
}

func (w *world) lastBatch() (index uint64) {
	w.T.Helper()
	w.WithView(w.Tenant, func(v ledger.View) {
		v.Scan(stripe.TableBatch, nil, nil, true, func(key, _ []byte) bool {
			index = binary.BigEndian.Uint64(key)
			return false
		})
	})
	return index
}

// Wherever a node stops, and whatever answer it did not get, the next one sends the same, and Stripe counts it once.
func TestUsageIsCountedOnceWhateverIsLost(t *testing.T) {
	w := newWorld(t)
	w.settle(w.courier())
	total := int64(0)
	use := func() {
		w.use(7)
		w.use(5)
		total += 12
		w.Now += int64(time.Minute)
	}
	stops := func(c *Courier, what string) {
		t.Helper()
		for range 10 {
			if _, err := c.Step(t.Context()); err != nil {
				return
			}
		}
		t.Fatalf("%s: nothing failed", what)
	}

	use()
	w.stripe.Lose(1)
	stops(w.courier(), "a lost answer")
	w.stripe.Lose(0) // once it is done with the request
	w.settle(w.courier())
	w.billed(total)

	use()
	w.stripe.Fail(500, 429, 503)
	c := w.courier()
	stops(c, "an error")
	stops(c, "too many requests")
	stops(c, "another error")
	w.settle(c)
	w.billed(total)

	// The leader has sent everything and cannot say so.
	use()
	c = w.courier()
	if _, err := c.Step(t.Context()); err != nil { // the batch is in the log
		t.Fatal(err)
	}
	w.broken = true
	stops(c, "a lost leadership")
	w.billed(total)
	w.broken = false
	w.settle(w.courier())
	w.billed(total)

	// A leader of yesterday has read the log, and is late with what it makes of it.
	use()
	w.late = func() { w.settle(w.courier()) }
	stops(w.courier(), "a leader of yesterday")
	w.settle(w.courier())
	w.billed(total)
	if out, problems := w.state(); out.Batch != 0 || len(problems) != 0 {
		t.Errorf("got %+v with problems %+v, want everything done", out, problems)
	}
	if n := len(w.stripe.Events()); n != 4 {
		t.Errorf("got %d meter events, want one for each minute with usage", n)
	}
}

// What Stripe may have counted, and may have forgotten to know again, is not sent once more: a person looks at it.
func TestAnOutboxThatIsStuckDoesNotCountTwice(t *testing.T) {
	w := newWorld(t)
	w.settle(w.courier())
	w.use(7)
	w.Now += int64(time.Minute)
	c := w.courier()
	if _, err := c.Step(t.Context()); err != nil {
		t.Fatal(err)
	}
	w.stripe.Lose(1)
	if _, err := c.Step(t.Context()); err == nil {
		t.Fatal("the lost answer was none")
	}
	w.stripe.Lose(0) // once it is done with the request
	w.Now += int64(25 * time.Hour)
	w.use(5) // came meanwhile, and was never tried
	w.settle(w.courier())
	w.billed(12)
	_, problems := w.state()
	if len(problems) != 1 || problems[0].Line == nil || problems[0].Line.Value != 7 {
		t.Fatalf("got problems %+v, want the 7 of which nobody knows", problems)
	}

	// It was counted, so the person drops it. What was not counted is sent again, once.
	p := problems[0]
	w.ok(kind.StripeResolve, kind.StripeResolveBody{Leaf: p.Leaf, Place: p.Place, Reason: "it is there"})
	w.Want(verify.OutcomeNotFound, w.do(kind.StripeResolve, kind.StripeResolveBody{Leaf: p.Leaf, Place: p.Place, Again: true}))
	w.use(3)
	w.ok(kind.StripeSet, kind.StripeSetBody{Meters: []kind.StripeMeter{{Meter: "llm.input_tokens", Event: "no_meter"}}})
	w.use(4)
	w.settle(w.courier())
	w.billed(15)
	if _, problems = w.state(); len(problems) != 1 || problems[0].Line.Value != 4 {
		t.Fatalf("got problems %+v, want the 4 of a meter that Stripe does not have", problems)
	}
	w.Now += int64(36 * 24 * time.Hour)
	w.ok(kind.StripeResolve, kind.StripeResolveBody{Leaf: problems[0].Leaf, Place: problems[0].Place, Again: true})
	w.settle(w.courier())
	if out, problems := w.state(); out.Problems != 1 || len(problems) != 1 {
		t.Errorf("got %+v, %+v, want the same problem again: Stripe has no such meter yet", out, problems)
	}
}

func TestCorrections(t *testing.T) {
	w := newWorld(t)
	c := w.courier()
	w.settle(c)
	w.use(7)
	w.settle(c)
	batch := w.lastBatch()
	// It was another customer at Stripe: what went to the wrong one is canceled there, and sent to the right one.
	const right = "cus_right"
	w.stripe.Entitle(right)
	w.ok(kind.StripeCustomer, kind.StripeCustomerBody{Customer: w.acme, Stripe: right})
	w.ok(kind.StripeCancel, kind.StripeCancelBody{Batch: batch, Again: true, Reason: "wrong customer"})
	w.Want(verify.OutcomeClosed, w.do(kind.StripeCancel, kind.StripeCancelBody{Batch: batch, Reason: "twice"}))
	w.stripe.Lose(1)
	for range 5 {
		w.Now += int64(time.Minute)
		if _, err := c.Step(t.Context()); err != nil {
			break
		}
	}
	w.stripe.Lose(0)
	w.settle(w.courier())
	w.billed(0)
	if got := w.stripe.Total(right, input); got != 7 {
		t.Errorf("got %d billed to the right customer, want 7: %+v", got, w.stripe.Events())
	}
	w.Now += int64(24 * time.Hour)
	w.Want(verify.OutcomeExpired, w.do(kind.StripeCancel, kind.StripeCancelBody{Batch: batch, Reason: "late"}))
}

// Usage under an id that nobody knew goes to Stripe when somebody says whose it is, and once.
func TestAssignedUsageIsSent(t *testing.T) {
	w := newWorld(t)
	c := w.courier()
	id := kind.External(w.Tenant, kind.ExternalCustomer, "x")
	use := func(n uint64) {
		e := w.Event(w.Authority, kind.ExternalUsage, kind.ExternalUsageBody{External: id, Quantities: map[string]uint64{"llm.input_tokens": n}})
		e.Event.Account = w.Tenant
		w.Accepted(w.Submit(e)...)
	}
	use(3)
	w.settle(c)
	w.billed(0)
	use(4)
	w.ok(kind.CustomerSet, kind.CustomerBody{ID: w.acme, Account: w.acme, Currency: "EUR", Externals: []nhi.Digest{id}})
	use(5)
	w.settle(w.courier())
	w.billed(12)
	w.settle(c)
	w.billed(12)
}

func TestEntitlementsAreLimits(t *testing.T) {
	w := newWorld(t)
	c := w.courier()
	limit := func() (limit uint64) {
		w.WithView(w.Tenant, func(v ledger.View) {
			levels, err := w.m.QueryQuota(v, w.acme, "llm.input_tokens", nhi.LinkID{}, w.Now)
			if err != nil || len(levels) != 2 || levels[0].Instance.Period != kind.Day || levels[1].Instance.Period != kind.Month {
				t.Fatalf("got quotas %+v, %v, want one of the day and one of the month", levels, err)
			}
			limit = levels[1].Limit
		})
		return limit
	}
	w.settle(c)
	if got := limit(); got != 5000 {
		t.Errorf("got a limit of %d, want that of the better feature", got)
	}
	notice := func(id string) {
		w.Accepted(w.Submit(w.Event(w.Node, kind.StripeNotice, kind.StripeNoticeBody{ID: id, Customer: cus}))...)
	}
	w.stripe.Entitle(cus, "trial")
	notice("evt_1")
	w.settle(c)
	if got := limit(); got != 100 {
		t.Errorf("got a limit of %d, want that of the trial", got)
	}
	calls := w.stripe.Calls()
	w.settle(c)
	if got := w.stripe.Calls(); got != calls {
		t.Errorf("got %d calls without a reason", got-calls)
	}
	w.stripe.Entitle(cus)
	notice("evt_2")
	w.settle(w.courier())
	if got := limit(); got != 0 {
		t.Errorf("got a limit of %d for who is entitled to nothing", got)
	}
	e := w.Event(w.Authority, kind.Usage, kind.UsageBody{Quantities: []verify.Quantity{{Meter: "llm.input_tokens", N: 1}}})
	e.Event.Account = w.acme
	if r := w.Submit(e)[0]; r.Outcome.Accepted() {
		t.Error("who is entitled to nothing could use something")
	}

	// An answer to an older question, and one of somebody else, count for nothing.
	stale := kind.StripeEntitledBody{Customer: w.acme, Asked: 1, Features: []string{"pro"}}
	w.Want(verify.OutcomeConflict, w.Submit(w.Event(w.Node, kind.StripeEntitled, stale))[0])
	w.Want(verify.OutcomeUnauthorized, w.do(kind.StripeEntitled, stale))
	w.Want(verify.OutcomeExists, w.Submit(w.Event(w.Node, kind.StripeNotice, kind.StripeNoticeBody{ID: "evt_1", Customer: cus}))[0])
	if diff := cmp.Diff(0, len(w.stripe.Events())); diff != "" {
		t.Errorf("meter events (-want +got):\n%s", diff)
	}
}

// Usage that nobody has signed is taken back at Stripe as it is in the log, if it went there.
func TestVoidedUsageIsTakenBack(t *testing.T) {
	w := newWorld(t)
	c := w.courier()
	service := w.Register("service", registry.Service)
	forged := func(n uint64) uint64 {
		s := w.Event(service, kind.Usage, kind.UsageBody{Quantities: []verify.Quantity{{Meter: "llm.input_tokens", N: n}}})
		s.Event.Account = w.acme
		return w.forged(s)
	}
	w.ok(kind.StripeCustomer, kind.StripeCustomerBody{Customer: w.acme})
	never := forged(100)
	w.ok(kind.StripeCustomer, kind.StripeCustomerBody{Customer: w.acme, Stripe: cus})
	before, now := forged(7), forged(20)
	w.use(5)
	w.void(now)
	w.settle(c)
	w.billed(12)
	w.void(before)
	w.void(never)
	w.settle(w.courier())
	w.billed(5)
}

// A customer about whom Stripe gives no answer keeps neither the others' entitlements nor usage waiting.
func TestOneQuestionThatFailsHoldsUpNothingElse(t *testing.T) {
	w := newWorld(t)
	first, last := nhi.ID{1}, nhi.ID{0xff}
	for i, id := range []nhi.ID{first, last} {
		w.ok(kind.Account, kind.AccountBody{ID: id, Type: "org"})
		w.ok(kind.CustomerSet, kind.CustomerBody{ID: id, Account: id, Currency: "EUR"})
		at := fmt.Sprintf("cus_%d", i)
		w.ok(kind.StripeCustomer, kind.StripeCustomerBody{Customer: id, Stripe: at})
		w.stripe.Entitle(at, "pro")
	}
	many := make([]string, 2*maxPages+1) // Stripe gives two at a time
	for i := range many {
		many[i] = fmt.Sprint(i)
	}
	w.stripe.Entitle("cus_0", many...)
	w.use(7)
	w.Now += int64(time.Minute)
	c := w.courier()
	for range 5 {
		if _, err := c.Step(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.Now += int64(time.Minute)
	}
	w.billed(7)
	w.WithView(w.Tenant, func(v ledger.View) {
		if due := stripe.Due(v, nhi.ID{}, 10); len(due) != 1 || due[0].Customer != first {
			t.Errorf("got %+v waiting, want only the customer about whom there is no answer", due)
		}
	})
}
