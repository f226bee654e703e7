package outbox

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/test/lane"
)

// step is the usual lifetime of a simulation's messages.
const step = 6 * time.Minute

var errDown = errors.New("down")

func limited(after time.Duration, scope string) error {
	return &SendError{Err: errors.New("429"), RateLimited: true, RetryAfter: after, Scope: scope}
}

// note is the body of test.note, which queues one message.
type note struct {
	Topic    string   `cbor:"1,keyasint"`
	Subject  uint64   `cbor:"2,keyasint"`
	Channels []string `cbor:"3,keyasint"`
	Lifetime int64    `cbor:"4,keyasint"`
}

type noteHandler struct{ producer }

func (noteHandler) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	n := *rows.Decode[note](0, nil, ev.Body)
	m := Message{Topic: n.Topic, Subject: n.Subject, Required: n.Topic != "update", Until: at.Time + n.Lifetime}
	return ledger.Decision{Writes: Queue(v, at.Time, m, Routing{Channels: n.Channels, Failover: true})}
}

// simulation runs a worker for the channels a and b in virtual time.
type simulation struct {
	*world
	start time.Time

	// The world's mutex guards these.
	provider   func(context.Context, *Delivery) error
	failCommit func(Body) error
	attempts   map[string]int // by channel
	delivered  []string       // channel, topic and subject
	reports    []time.Duration
}

func simulate(t *testing.T, fn func(*testing.T, *simulation)) {
	synctest.Test(t, func(t *testing.T) {
		s := &simulation{world: new(world), start: time.Now(), attempts: make(map[string]int), failCommit: commitAll}
		s.outbox = New(Config{
			Undeliverable: func(ledger.View, int64, *Message) ledger.Decision {
				s.reports = append(s.reports, time.Since(s.start))
				return ledger.Decision{}
			},
			Urgent: func(m *Message) bool { return m.Required },
		})
		kinds := append(s.outbox.Kinds(), s.outbox.Wrap([]ledger.Kind{{Name: "test.note", Handler: noteHandler{}}})...)
		s.Fixture = ledgertest.NewWith(t, ledgertest.Options{Level: level.Supported, Kinds: kinds})
		s.Accepted(s.set(s.Authority, "a"), s.set(s.Authority, "b"))
		base := s.Now
		now := func() time.Time {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.Now = max(s.Now, base+int64(time.Since(s.start)))
			return time.Unix(0, s.Now)
		}
		worker := s.outbox.NewWorker(WorkerConfig{
			Log: s.Log, Leading: func() bool { now(); return true }, Now: now, Send: s.send, Logger: slog.New(slog.DiscardHandler),
			Timeout: func(c Channel) time.Duration { return map[string]time.Duration{"a": SendTimeout, "b": step}[c.Name] },
			Commit: func(_ context.Context, _ nhi.ID, b Body) (uint64, error) {
				s.mu.Lock()
				err := s.failCommit(b)
				s.mu.Unlock()
				if err != nil {
					return 0, err
				}
				r := s.submit(s.Node, b.Kind(), b)
				if r.Outcome != verify.OutcomeAccepted {
					t.Errorf("got %v for %+v, want it accepted", r.Outcome, b)
				}
				return r.Index, nil
			},
		})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = worker.Run(ctx) })
		defer running.Wait()
		defer cancel()
		fn(t, s)
	})
}

func (s *simulation) send(ctx context.Context, d *Delivery) (Report, error) {
	s.mu.Lock()
	s.attempts[d.Channel.Name]++
	provider := s.provider
	s.mu.Unlock()
	if provider != nil {
		if err := provider(ctx, d); err != nil {
			return Report{}, err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delivered = append(s.delivered, fmt.Sprint(d.Channel.Name, " ", d.Message.Topic, " ", d.Message.Subject))
	return Report{Receipt: "card"}, nil
}

func (s *simulation) serve(provider func(context.Context, *Delivery) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.provider = provider
}

// answer makes the channels fail with fixed errors.
func (s *simulation) answer(a, b error) {
	s.serve(func(_ context.Context, d *Delivery) error { return map[string]error{"a": a, "b": b}[d.Channel.Name] })
}

func (s *simulation) queue(topic string, subject uint64, channels ...string) {
	s.Accepted(s.submit(s.Authority, "test.note", note{topic, subject, channels, int64(step)}))
}

// after lets time pass, and checks all deliveries so far and that nothing was undeliverable.
func (s *simulation) after(d time.Duration, want ...string) {
	s.T.Helper()
	time.Sleep(d)
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.delivered, want) || len(s.reports) > 0 {
		s.T.Fatalf("after %v: got the deliveries %q and reports at %v, want %q and no report", time.Since(s.start), s.delivered, s.reports, want)
	}
}

// observe lets time pass, and returns the reports and the attempts on channel a.
func (s *simulation) observe(d time.Duration) (reports []time.Duration, attempts int) {
	time.Sleep(d)
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.reports), s.attempts["a"]
}

func TestRateLimitNeverEndsAStep(t *testing.T) {
	gone := &SendError{Err: errDown, Permanent: true}
	for name, errs := range map[string][2]error{
		"no Retry-After, next channel down":   {limited(0, ""), errDown},
		"short pause, next channel rejects":   {limited(time.Second, "post"), gone},
		"pause beyond the step, both":         {limited(48*time.Hour, ""), limited(time.Minute, "")},
		"only RetryAfter, first channel down": {errDown, &SendError{Err: errDown, RetryAfter: 10 * time.Second}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, s *simulation) {
				s.answer(errs[0], errs[1])
				s.queue("ask", 1, "a", "b")
				s.after(step + time.Second)
				if _, attempts := s.observe(0); attempts == 0 || attempts > 20 {
					t.Errorf("got %d attempts, want 1 to 20", attempts)
				}
				if a, b := s.status("a"), s.status("b"); a.Backlog+b.Backlog != 0 || a.Dropped+b.Dropped != 1 {
					t.Errorf("got %+v and %+v, want the expired message dropped", a, b)
				}
			})
		})
	}
}

func TestHoursOfRateLimits(t *testing.T) {
	lane.Long(t)
	simulate(t, func(t *testing.T, s *simulation) {
		s.answer(limited(10*time.Second, ""), errDown)
		s.Accepted(s.submit(s.Authority, "test.note", note{"ask", 1, []string{"a", "b"}, int64(4 * time.Hour)}))
		s.after(3 * time.Hour)
		s.answer(nil, errDown)
		s.after(maxPause+time.Second, "a ask 1")
	})
}

func TestRateLimitKeepsOrder(t *testing.T) {
	simulate(t, func(t *testing.T, s *simulation) {
		s.answer(limited(90*time.Second, ""), errDown)
		s.queue("ask", 1, "a", "b")
		s.queue("update", 1, "a")
		s.after(80 * time.Second)
		s.answer(nil, errDown)
		s.after(9 * time.Second)
		if _, attempts := s.observe(0); attempts != 1 {
			t.Errorf("got %d attempts, want none during the pause", attempts)
		}
		s.after(2*time.Second, "a ask 1", "a update 1")
	})
}

func TestLimitOnUpdatesDelaysNoRequest(t *testing.T) {
	simulate(t, func(t *testing.T, s *simulation) {
		s.serve(func(_ context.Context, d *Delivery) error {
			if d.Message.Topic == "update" && time.Since(s.start) < time.Minute {
				return limited(time.Minute, "chat.update")
			}
			return nil
		})
		s.queue("ask", 1, "a")
		s.queue("ask", 2, "a")
		s.queue("update", 1, "a")
		s.queue("escalate", 1, "a")
		s.after(time.Second, "a ask 1", "a ask 2")
		s.queue("ask", 3, "a")
		s.queue("escalate", 2, "a")
		s.after(time.Second, "a ask 1", "a ask 2", "a ask 3", "a escalate 2")
		s.after(time.Minute, "a ask 1", "a ask 2", "a ask 3", "a escalate 2", "a update 1", "a escalate 1")
	})
}

func TestLongPauseFailsOver(t *testing.T) {
	simulate(t, func(t *testing.T, s *simulation) {
		s.answer(limited(time.Hour, ""), nil)
		s.queue("ask", 1, "a", "b")
		s.after(time.Second, "b ask 1")
		if left := time.Duration(s.status("a").LimitedUntil - s.Now); left.Round(time.Minute) != time.Hour {
			t.Errorf("got a limit for %v, want an hour", left)
		}
		s.answer(nil, errDown)
		s.queue("ask", 2, "a", "b")
		s.after(time.Second, "b ask 1")
		s.Accepted(s.set(s.Authority, "a"))
		s.after(time.Second, "b ask 1", "a ask 2")
		if got := s.status("a"); got.LimitedUntil != 0 {
			t.Errorf("got %+v, want no limit on the replaced channel", got)
		}
	})
}

func TestPatienceIsAQuarterOfTheStep(t *testing.T) {
	simulate(t, func(t *testing.T, s *simulation) {
		s.answer(errDown, errDown)
		s.queue("ask", 1, "a", "b")
		if reports, _ := s.observe(step / 2); len(reports) != 1 || reports[0] < step/4 || reports[0] > step/3 {
			t.Errorf("got reports at %v, want one soon after %v", reports, step/4)
		}
	})
}

func TestShortOutageEndsNoStep(t *testing.T) {
	simulate(t, func(t *testing.T, s *simulation) {
		s.answer(errDown, errDown)
		s.queue("ask", 1, "a", "b")
		s.after(step / 5)
		s.answer(nil, errDown)
		s.after(step/10, "a ask 1")
	})
}

// A flood keeps a message queued for most of its step. That time is not part of the patience.
func TestWaitingInTheBacklogIsNotFailing(t *testing.T) {
	simulate(t, func(t *testing.T, s *simulation) {
		s.serve(func(_ context.Context, d *Delivery) error {
			if d.Message.Subject == 1 {
				time.Sleep(step - time.Minute)
				return nil
			}
			return errDown
		})
		s.queue("ask", 1, "b")
		s.queue("ask", 2, "b")
		s.after(step+time.Second, "b ask 1")
	})
}

func TestTimeoutFailsNoOtherMessage(t *testing.T) {
	simulate(t, func(t *testing.T, s *simulation) {
		s.serve(func(ctx context.Context, d *Delivery) error {
			if d.Channel.Name == "a" && d.Message.Subject == 1 {
				<-ctx.Done()
			}
			return ctx.Err()
		})
		s.queue("ask", 1, "a")
		s.queue("ask", 2, "a", "b")
		s.after(SendTimeout - time.Second)
		s.after(1500*time.Millisecond, "b ask 2")
		s.queue("ask", 3, "a")
		s.after(100*time.Millisecond, "b ask 2", "a ask 3")
	})
}

func TestSlowMessageIsSentOnce(t *testing.T) {
	simulate(t, func(t *testing.T, s *simulation) {
		s.serve(func(ctx context.Context, _ *Delivery) error { time.Sleep(2 * time.Minute); return ctx.Err() })
		s.mu.Lock()
		s.failCommit = func(b Body) error {
			if b.Kind() == KindSent && time.Since(s.start) < 150*time.Second {
				return errors.New("no quorum")
			}
			return nil
		}
		s.mu.Unlock()
		s.queue("ask", 1, "b")
		if s.after(5*time.Minute, "b ask 1"); s.status("b").Backlog != 0 {
			t.Error("the delivery was not recorded")
		}
	})
}

func TestGoneEndpointDisablesChannel(t *testing.T) {
	for name, enable := range map[string]func(*simulation) ledger.EventResult{
		"test":    func(s *simulation) ledger.EventResult { return s.submit(s.Authority, KindTest, &TestBody{Name: "a"}) },
		"replace": func(s *simulation) ledger.EventResult { return s.set(s.Authority, "a") },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, s *simulation) {
				s.answer(&SendError{Err: errDown, Disable: true}, nil)
				s.queue("ask", 1, "a", "b")
				s.queue("ask", 2, "a", "b")
				s.after(time.Second, "b ask 1", "b ask 2")
				s.answer(errDown, nil)
				s.Accepted(s.submit(s.Authority, KindTest, &TestBody{Name: "a"}))
				if _, attempts := s.observe(time.Second); attempts != 2 || s.status("a").Disabled == 0 {
					t.Fatalf("got %d attempts and %+v, want one message, one test and a disabled channel", attempts, s.status("a"))
				}
				s.answer(nil, nil)
				s.Accepted(enable(s))
				s.observe(time.Second)
				s.queue("ask", 3, "a")
				if s.observe(time.Second); s.delivered[len(s.delivered)-1] != "a ask 3" || s.status("a").Disabled != 0 {
					t.Errorf("got %q and %+v, want the channel enabled", s.delivered, s.status("a"))
				}
			})
		})
	}
}

func TestFullBacklogEndsNoStep(t *testing.T) {
	w := newWorldAt(t, level.Resilience, "a", "b")
	w.WithView(w.Tenant, func(v ledger.View) {
		x, at := newTxn(v), w.Now
		x.put(TableStatus, []byte("a"), Status{Backlog: MaxBacklog})
		m := Message{Topic: "ask", Required: true, Created: at, Until: at + int64(step), Route: []string{"a", "b"}}
		for at < m.Until {
			next, due, failed := reschedule(x, at, "b", 2, &Result{Error: "down"}, &m)
			if failed || m.Route[next] != "b" {
				t.Fatalf("round %d: got channel %s and undeliverable %v, want a retry on b", m.Rounds, m.Route[next], failed)
			}
			at = due
		}
	})
}

func TestNewResultsNeedTheirLevel(t *testing.T) {
	w := newWorld(t, "a")
	for _, r := range []Result{{Error: "429", RateLimited: true}, {Error: "410", Permanent: true, Disable: true}} {
		w.Want(verify.OutcomeInvalid, w.submit(w.Node, KindSent, &SentBody{Channel: "a", Take: 1, Results: []Result{r}}))
	}
	for _, r := range []Result{{RateLimited: true}, {Error: "x", FailOver: true}, {Error: "x", Disable: true}, {Error: "x", RateLimited: true, Permanent: true}} {
		if _, err := Encode(&SentBody{Channel: "a", Take: 1, Results: []Result{r}}); err == nil {
			t.Errorf("got no error for %+v", r)
		}
	}
}
