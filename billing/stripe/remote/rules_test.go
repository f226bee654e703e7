package remote

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing/stripe"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	fake "github.com/creto-systems/creto/test/fakes/stripe"
)

const month = 30 * 24 * time.Hour

// wantProblems checks that the unresolved problems contain these texts, in order.
func (w *world) wantProblems(reasons ...string) []stripe.Problem {
	w.T.Helper()
	out, problems := w.state()
	contains := func(p stripe.Problem, reason string) bool { return strings.Contains(p.Reason, reason) }
	if !slices.EqualFunc(problems, reasons, contains) || out.Problems != uint64(len(reasons)) {
		w.T.Fatalf("got %d problems %+v, want %q", out.Problems, problems, reasons)
	}
	return problems
}

func (w *world) resend(p stripe.Problem) ledger.EventResult {
	w.T.Helper()
	return w.do(kind.StripeResolve, kind.StripeResolveBody{Leaf: p.Leaf, Place: p.Place, Again: true})
}

// renewsIn subscribes acme, with its next renewal after d.
func (w *world) renewsIn(d time.Duration) {
	w.stripe.Subscribe(cus, fake.Subscription{Start: w.now().Add(d).Truncate(time.Second), Period: month, Grace: w.grace})
}

func (w *world) invoiced(at time.Time, want int64) {
	w.T.Helper()
	if got := w.stripe.Invoiced(cus, input, at); got != want {
		w.T.Errorf("got %d on the invoice for %v, want %d: %+v", got, at, want, w.stripe.Events())
	}
}

// webhook delivers an event to a hook that records notices in the ledger.
func (w *world) webhook(body []byte) {
	w.T.Helper()
	c := w.courier()
	h := &Hook{
		Secrets: func() ([]string, error) { return []string{fake.Secret}, nil }, API: c.cfg.API, Now: w.now, Logger: slog.New(slog.DiscardHandler),
		Record: func(ctx context.Context, n *kind.StripeNoticeBody) error {
			return c.cfg.Commit(ctx, kind.StripeNotice, n)
		},
		Refresh: func(_ context.Context, b *kind.StripeRefreshBody) error {
			if r := w.Submit(w.Event(w.Node, kind.StripeRefresh, b))[0]; r.Outcome != verify.OutcomeExists {
				w.Accepted(r)
			}
			return nil
		},
	}
	r := httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(body))
	r.Header.Set("Stripe-Signature", fake.Sign(fake.Secret, w.now(), body))
	answer := httptest.NewRecorder()
	if h.ServeHTTP(answer, r); answer.Code != http.StatusOK {
		w.T.Fatalf("got %d %s, want 200", answer.Code, answer.Body)
	}
}

// After an outage, usage is on the invoice of its period or is listed. None is sent to no invoice.
func TestUsageOlderThanTheGracePeriod(t *testing.T) {
	for name, c := range map[string]struct {
		grace, renewal time.Duration
		hidden, listed bool
	}{
		"the invoice is final":     {renewal: time.Hour, listed: true},
		"no renewal":               {renewal: 5 * time.Hour},
		"the period is unreadable": {renewal: 5 * time.Hour, hidden: true, listed: true},
		"a longer grace period":    {grace: MaxGrace, renewal: time.Hour, hidden: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.grace = c.grace
			if w.renewsIn(c.renewal); c.hidden {
				w.stripe.HideSubscriptions()
			}
			used := w.now()
			w.use(7)
			w.Advance(3 * time.Hour)
			w.settle(w.courier())
			if !c.listed {
				w.wantProblems()
				w.invoiced(used, 7)
				return
			}
			w.billed(0)
			w.Accepted(w.resend(w.wantProblems("not sent: older than the grace period")[0]))
			w.settle(w.courier())
			w.invoiced(w.now(), 7)
			w.wantProblems()
		})
	}
}

// A late line that Stripe may have counted is not described as unsent.
func TestUnconfirmedLineOlderThanTheGracePeriod(t *testing.T) {
	w := newWorld(t)
	w.renewsIn(time.Hour)
	c := w.courier()
	w.settle(c)
	w.use(7)
	w.Advance(time.Minute)
	w.stripe.Lose(1)
	if _, err := c.Step(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Step(t.Context()); err == nil {
		t.Fatal("got no error from a lost answer")
	}
	w.stripe.Outage(true)
	w.Advance(44 * time.Minute)
	if _, err := c.Step(t.Context()); err == nil {
		t.Fatal("got no error during an outage")
	}
	if s := c.Stats(); s.GraceUsed < 0.75 || s.GraceUsed > 0.76 {
		t.Errorf("got %+v, want three quarters of the grace period used", s)
	}
	w.Advance(2 * time.Hour)
	w.stripe.Outage(false)
	w.settle(c)
	w.billed(7)
	w.wantProblems("unconfirmed when the grace period ended")
	if w.settle(c); c.Stats().GraceUsed != 0 {
		t.Errorf("got %+v, want no lag", c.Stats())
	}
}

// An interval as long as the grace period would make every line late.
func TestIntervalFitsInTheGracePeriod(t *testing.T) {
	w := newWorld(t)
	cfg := w.courier().cfg
	cfg.Every = time.Hour
	w.use(7)
	w.Advance(15 * time.Minute)
	w.settle(New(cfg))
	w.billed(7)
}

// A backlog keeps usage in its period, and its lines for one meter are sent one at a time.
func TestBacklogAcrossARenewal(t *testing.T) {
	w := newWorld(t)
	w.Now = w.now().Truncate(time.Hour).Add(time.Hour).UnixNano()
	before := w.now()
	w.renewsIn(19 * time.Minute)
	for range 8 {
		w.use(10)
		w.Advance(5 * time.Minute)
	}
	w.stripe.Delay(5 * time.Millisecond)
	w.settle(w.courier())
	w.invoiced(before, 40)
	w.invoiced(w.now(), 40)
	if n := w.stripe.Collisions(); n != 0 {
		t.Errorf("got %d concurrent calls for one customer and meter, want none", n)
	}
}

// failSecond fails every second meter event.
type failSecond struct{ events int }

func (f *failSecond) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodPost {
		if f.events++; f.events%2 == 0 {
			return &http.Response{StatusCode: http.StatusTooManyRequests, Body: http.NoBody}, r.Body.Close()
		}
	}
	return http.DefaultTransport.RoundTrip(r)
}

func TestProgressResetsTheBackoff(t *testing.T) {
	w := newWorld(t)
	c := w.courier()
	w.settle(c)
	for range 4 {
		w.use(1)
		w.Advance(2 * time.Minute)
	}
	if _, err := c.Step(t.Context()); err != nil { // the batch is in the log
		t.Fatal(err)
	}
	c.cfg.API.http.Transport = new(failSecond)
	c.failures = 5
	if _, err := c.Step(t.Context()); err == nil || c.failures != 0 {
		t.Errorf("got error %v after %d failures, want an error and a reset count", err, c.failures)
	}
	w.stripe.Outage(true)
	c.failures = 5
	if _, err := c.Step(t.Context()); err == nil || c.failures != 5 {
		t.Errorf("without progress: got error %v after %d failures, want an error and 5", err, c.failures)
	}
}

func TestReversalStaysInItsPeriod(t *testing.T) {
	for name, c := range map[string]struct {
		after, renewal time.Duration
		hidden, listed bool
	}{
		"same period":                    {after: 5 * 24 * time.Hour, renewal: 10 * 24 * time.Hour},
		"last period":                    {after: 5 * 24 * time.Hour, renewal: time.Hour, listed: true},
		"older than 35 days":             {after: 40 * 24 * time.Hour, renewal: time.Hour, listed: true},
		"unreadable period":              {after: 2 * time.Hour, renewal: time.Hour, hidden: true, listed: true},
		"unreadable, invoice still open": {after: 20 * time.Minute, renewal: 10 * time.Minute, hidden: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.ok(kind.StripeSet, kind.StripeSetBody{Meters: []kind.StripeMeter{{Meter: "llm.input_tokens", Event: input}}})
			if w.renewsIn(c.renewal); c.hidden {
				w.stripe.HideSubscriptions()
			}
			used, wrong := w.now(), w.use(1_000_000)
			w.settle(w.courier())
			w.Advance(c.after)
			w.use(1000)
			w.reverse(wrong.Index)
			w.settle(w.courier())
			w.invoiced(w.now(), 1000)
			if !c.listed {
				w.wantProblems()
				w.billed(1000)
				return
			}
			w.invoiced(used, 1_000_000)
			if p := w.wantProblems("credit note")[0]; p.Line.Value != -1_000_000 || p.Line.Time != used.Unix() {
				t.Errorf("got %+v, want the reversed amount and its time", p.Line)
			}
		})
	}
}

// Each line that Stripe rejects after accepting it can be resent, days later, and only once.
func TestRejectedLinesCanBeResent(t *testing.T) {
	w := newWorld(t)
	c := w.courier()
	w.stripe.Missing(cus, true)
	var batches []uint64
	for _, n := range []uint64{1, 20, 300, 4000} {
		w.ok(kind.StripeSet, kind.StripeSetBody{Meters: []kind.StripeMeter{{Meter: "llm.input_tokens", Event: input}}})
		w.use(n)
		w.settle(c)
		batches = append(batches, w.lastBatch())
	}
	w.webhook(w.stripe.Report("evt_1", 3))
	const code = "meter_event_customer_not_found"
	problems := w.wantProblems(code, code, code, "without naming them")
	w.refused(w.do(kind.StripeCancel, kind.StripeCancelBody{Batch: batches[0], Again: true, Reason: "twice"}), verify.OutcomeClosed, "resolve its problem")

	w.Advance(3 * 24 * time.Hour)
	w.stripe.Missing(cus, false)
	for _, p := range problems[:3] {
		w.Accepted(w.resend(p))
	}
	w.refused(w.resend(problems[3]), verify.OutcomeConflict, "no single line")
	w.settle(c)
	w.billed(321)

	w.webhook(w.stripe.Refused("evt_2", problems[0].Identifier, code))
	w.webhook(w.stripe.Refused("evt_3", stripe.Identifier(w.LedgerID, nhi.ID{1}, batches[3], 0), code))
	if p := w.wantProblems("without naming them", code)[1]; p.Line != nil {
		t.Errorf("got line %+v for another tenant's identifier, want none", p.Line)
	}
}

// A line that was canceled and resent is not offered for resending again.
func TestRejectionOfACanceledLine(t *testing.T) {
	w := newWorld(t)
	w.use(7)
	w.settle(w.courier())
	batch := w.lastBatch()
	w.ok(kind.StripeCancel, kind.StripeCancelBody{Batch: batch, Again: true, Reason: "wrong"})
	w.webhook(w.stripe.Refused("evt_1", stripe.Identifier(w.LedgerID, w.Tenant, batch, 0), "no_meter"))
	w.wantProblems()
}

func TestRejectedLineBelowLevel3(t *testing.T) {
	w := newWorldAt(t, level.Stripe)
	w.stripe.Missing(cus, true)
	w.use(7)
	w.settle(w.courier())
	w.webhook(w.stripe.Report("evt_1", 3))
	p := w.wantProblems("customer_not_found")[0]
	w.refused(w.resend(p), verify.OutcomeConflict, "cancel its line")

	order := w.Sign(w.SystemEvent(w.Admin, ledger.KindFinalize, &ledger.FinalizeBody{Level: level.StripeResend}))
	w.Apply(&ledger.Command{Type: ledger.CommandActivate, Active: level.StripeResend, Order: order})
	w.stripe.Missing(cus, false)
	w.Accepted(w.resend(p))
	w.settle(w.courier())
	w.billed(7)
}

// A report of any size fits in a notice, and every event in it is accounted for.
func TestLargeReport(t *testing.T) {
	w := newWorld(t)
	sample := fmt.Sprintf(`{"error_message":%q,"request":{"identifier":%q}}`, strings.Repeat("m", 200), strings.Repeat("i", 100))
	text := `{"data":{"reason":{"error_count":1005,"error_types":[{"code":"c","error_count":1000,"sample_errors":[` + strings.Repeat(sample+",", 199) + sample + `]}]}}}`
	var r report
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		t.Fatal(err)
	}
	problems := r.problems(usageRefused)
	w.Accepted(w.Submit(w.Event(w.Node, kind.StripeNotice, kind.StripeNoticeBody{ID: "evt_1", Problems: problems}))...)
	var events uint64
	for _, p := range problems {
		events += p.Events
	}
	if events != 1005 {
		t.Errorf("got %d events in %d problems, want 1005", events, len(problems))
	}
}

func TestStripeMeterSettingsAreChecked(t *testing.T) {
	for reason, m := range map[string]fake.Meter{
		"pre-aggregated":      {Event: input, Window: "hour"},
		"aggregates by count": {Event: input, Formula: "count"},
		"aggregates by last":  {Event: input, Formula: "last"},
		"custom payload keys": {Event: input, ValueKey: "tokens"},
		"no active meter":     {Event: "other"},
	} {
		t.Run(reason, func(t *testing.T) {
			w := newWorld(t)
			for _, m := range []fake.Meter{{Event: "a"}, {Event: "b"}, m} { // the third is on the second page
				w.stripe.CreateMeter(m)
			}
			c := w.courier()
			for _, n := range []uint64{7, 5} {
				w.use(n)
				w.settle(c)
			}
			if events := w.stripe.Events(); len(events) != 0 {
				t.Errorf("got events %+v, want none sent", events)
			}
			w.stripe.CreateMeter(fake.Meter{Event: input})
			for _, p := range w.wantProblems(reason, reason) {
				w.Accepted(w.resend(p))
			}
			w.settle(c)
			w.billed(12)
		})
	}
}

func TestEntitlementsAreRefreshed(t *testing.T) {
	const thin = "v1.entitlements.active_entitlement_summary."
	for name, trigger := range map[string]func(*world){
		"updated":    func(w *world) { w.webhook(w.stripe.Thin("evt_1", thin+"updated", "")) },
		"added":      func(w *world) { w.webhook(w.stripe.Thin("evt_1", thin+"entitlement_added", cus)) },
		"removed":    func(w *world) { w.webhook(w.stripe.Thin("evt_1", thin+"entitlement_removed", cus)) },
		"no webhook": func(w *world) { w.Advance(24 * time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			for i := range 2 * sweepStep { // these come before acme
				id, at := nhi.ID{15: byte(i + 1)}, fmt.Sprint("cus_", i)
				w.ok(kind.Account, kind.AccountBody{ID: id, Type: "org"})
				w.ok(kind.CustomerSet, kind.CustomerBody{ID: id, Account: id, Currency: "EUR"})
				if w.ok(kind.StripeCustomer, kind.StripeCustomerBody{Customer: id, Stripe: at}); i > 0 { // Stripe does not know the first
					w.stripe.Entitle(at, "pro")
				}
			}
			state := func() (limit, leaves uint64) {
				w.WithView(w.Tenant, func(v ledger.View) {
					levels, err := w.m.QueryQuota(v, w.acme, "llm.input_tokens", nhi.LinkID{}, w.Now)
					if err != nil || len(levels) != 2 {
						t.Fatalf("got quotas %+v, %v, want two", levels, err)
					}
					limit, leaves = levels[1].Limit, v.NextIndex()
				})
				return limit, leaves
			}
			w.stripe.Entitle(cus, "pro") // one page
			c := w.courier()
			w.settle(c)
			_, before := state()
			calls := w.stripe.Calls()
			w.Advance(firstSweep)
			w.settle(c)
			if _, after := state(); after != before || w.stripe.Calls() != calls+2*sweepStep+1 {
				t.Errorf("without a change: got %d leaves and %d calls, want none and one call per customer", after-before, w.stripe.Calls()-calls)
			}

			w.stripe.Entitle(cus, "trial")
			w.settle(c)
			if limit, _ := state(); limit != 5000 {
				t.Errorf("before the trigger: got limit %d, want 5000", limit)
			}
			trigger(w)
			w.settle(c)
			if limit, _ := state(); limit != 100 {
				t.Errorf("got limit %d, want 100", limit)
			}
		})
	}
}
