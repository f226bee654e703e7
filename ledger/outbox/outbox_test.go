package outbox

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// order is the body of test.notify, which queues required messages.
type order struct {
	Channels []string `cbor:"1,keyasint,omitempty"`
	Count    int      `cbor:"2,keyasint"`
}

type producer struct{}

func (producer) Name() string           { return "test" }
func (producer) Tables() []ledger.Table { return nil }

func (producer) Expire(ledger.View, ledger.Timer, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}

func (producer) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) (d ledger.Decision) {
	o := *rows.Decode[order](0, nil, ev.Body)
	for i := range o.Count {
		m := Message{Topic: "test", Subject: uint64(i + 1), Required: true}
		d.Writes = append(d.Writes, Queue(v, at.Time, m, Routing{Channels: o.Channels, Failover: true})...)
	}
	return d
}

type world struct {
	*ledgertest.Fixture
	outbox        *Outbox
	mu            sync.Mutex // guards the fixture while a worker runs
	undeliverable int
}

func newWorld(t *testing.T, channels ...string) *world {
	return newWorldAt(t, level.Channels, channels...)
}

func newWorldAt(t *testing.T, active uint32, channels ...string) *world {
	w := new(world)
	w.outbox = New(Config{Undeliverable: func(ledger.View, int64, *Message) ledger.Decision {
		w.undeliverable++
		return ledger.Decision{}
	}})
	kinds := append(w.outbox.Kinds(), w.outbox.Wrap([]ledger.Kind{{Name: "test.notify", Handler: producer{}}})...)
	w.Fixture = ledgertest.NewWith(t, ledgertest.Options{Level: active, Kinds: kinds})
	for _, name := range channels {
		w.Accepted(w.set(w.Authority, name))
	}
	return w
}

func (w *world) submit(by *ledgertest.Identity, kind string, body any, addenda ...nhi.Digest) ledger.EventResult {
	w.mu.Lock()
	defer w.mu.Unlock()
	defer w.outbox.Applied()
	e := w.Event(by, kind, body)
	e.Event.Addenda = addenda
	return w.Submit(e)[0]
}

func (w *world) set(by *ledgertest.Identity, name string) ledger.EventResult {
	return w.submit(by, KindSet, &SetBody{Name: name, Type: "test", Config: nhi.Digest{1}}, nhi.Digest{1})
}

func (w *world) notify(count int, channels ...string) {
	w.Accepted(w.submit(w.Authority, "test.notify", order{channels, count}))
}

func (w *world) status(channel string) (s Status) {
	w.WithView(w.Tenant, func(v ledger.View) { s = GetStatus(v, channel) })
	return s
}

// first returns the head of a channel's queue.
func (w *world) first(channel string) (ref Ref, m Message) {
	w.WithView(w.Tenant, func(v ledger.View) {
		v.Scan(TableMessage, queuePrefix(channel), nil, false, func(key, value []byte) bool {
			ref, m = Ref(key[len(channel)+1:]), *rows.Decode[Message](TableMessage, nil, value)
			return false
		})
	})
	if m.Topic == "" {
		w.T.Fatalf("channel %s has no message", channel)
	}
	return ref, m
}

// attempt takes a channel's first message when it is due, and records a result.
func (w *world) attempt(channel string, r Result) {
	r.Message, _ = w.first(channel)
	w.Now = max(w.Now, r.Message.due())
	take := w.Accepted(w.submit(w.Node, KindTake, &TakeBody{channel, []Ref{r.Message}}))
	w.Accepted(w.submit(w.Node, KindSent, &SentBody{Channel: channel, Take: take.Index, Results: []Result{r}}))
}

// run starts a worker. beforeCommit can refuse an event.
func (w *world) run(t *testing.T, leading *atomic.Bool, beforeCommit func(Body) error, send func(context.Context, *Delivery) (Report, error)) (stop func()) {
	worker := w.outbox.NewWorker(WorkerConfig{
		Log: w.Log, Leading: leading.Load, Send: send, Logger: slog.New(slog.DiscardHandler),
		Now: func() time.Time {
			w.mu.Lock()
			defer w.mu.Unlock()
			return time.Unix(0, w.Now)
		},
		Commit: func(_ context.Context, _ nhi.ID, b Body) (uint64, error) {
			if err := beforeCommit(b); err != nil {
				return 0, err
			}
			return w.submit(w.Node, b.Kind(), b).Index, nil
		},
	})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = worker.Run(ctx) })
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return stop
}

func leader() *atomic.Bool {
	b := new(atomic.Bool)
	b.Store(true)
	return b
}

func commitAll(Body) error { return nil }

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("waited a minute for %s", what)
		}
	}
}

func TestSigners(t *testing.T) {
	w := newWorld(t, "a")
	w.Want(verify.OutcomeUnauthorized, w.set(w.Register("ada", registry.Human), "b"))
	w.Want(verify.OutcomeUnauthorized, w.set(w.Node, "b"))
	w.Want(verify.OutcomeUnauthorized, w.submit(w.Authority, KindTake, &TakeBody{"a", []Ref{{}}}))
	w.Want(verify.OutcomeInvalid, w.submit(w.Authority, KindSet, &SetBody{Name: "b", Type: "test"}))
	w.Want(verify.OutcomeNotFound, w.submit(w.Authority, KindRemove, &RemoveBody{"b"}))
}

func TestFailoverAndBackoff(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.notify(1, "a", "missing", "b")
	_, queued := w.first("a")
	for round, delay := range backoff[:4] {
		w.attempt("a", Result{Error: "down"})
		if ref, _ := w.first("b"); ref.due() > w.Now {
			t.Errorf("round %d: the failover is delayed", round)
		}
		w.attempt("b", Result{Error: "down"})
		ref, m := w.first("a")
		if got := time.Duration(ref.due() - w.Now).Round(time.Second); got != delay || m.ID != queued.ID {
			t.Errorf("round %d: got a delay of %v and ID %x, want %v and %x", round, got, m.ID, delay, queued.ID)
		}
		if want := (round + 1) / undeliverableRounds; w.undeliverable != want {
			t.Errorf("round %d: got %d reports, want %d", round, w.undeliverable, want)
		}
	}
	w.Now = queued.Until
	w.attempt("a", Result{Error: "down"})
	if a, b := w.status("a"), w.status("b"); a.Backlog+b.Backlog != 0 || a.Dropped != 1 {
		t.Errorf("got %+v and %+v, want the expired message dropped", a, b)
	}
}

func TestPartialDeliveryIsNotUndeliverable(t *testing.T) {
	w := newWorld(t, "a")
	w.notify(1, "a")
	w.attempt("a", Result{Error: "deferred", Reached: []nhi.ID{{1}}})
	if _, m := w.first("a"); !slices.Equal(m.Reached, []nhi.ID{{1}}) {
		t.Errorf("got the recipients %v, want the one that was reached", m.Reached)
	}
	if w.attempt("a", Result{Error: "rejected", Permanent: true}); w.undeliverable != 0 || w.status("a").Backlog != 0 {
		t.Errorf("got %d reports and %+v, want neither a report nor a backlog", w.undeliverable, w.status("a"))
	}
}

func TestBacklogIsBounded(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.WithView(w.Tenant, func(v ledger.View) {
		x := newTxn(v)
		x.put(TableStatus, []byte("a"), Status{Backlog: MaxBacklog})
		x.add(Queue(x, 1, Message{Topic: "dropped"}, Routing{Channels: []string{"a"}})...)
		x.add(Queue(x, 1, Message{Topic: "diverted"}, Routing{Channels: []string{"a", "b"}, Failover: true})...)
		if a, b := GetStatus(x, "a"), GetStatus(x, "b"); a != (Status{Backlog: MaxBacklog, Dropped: 1}) || b.Backlog != 1 {
			t.Errorf("got %+v and %+v, want one message dropped and one diverted", a, b)
		}
	})
}

func TestOversight07DeposedLeaderDoesNotSend(t *testing.T) {
	w := newWorld(t, "a")
	w.notify(1)
	var sent atomic.Int32
	send := func(context.Context, *Delivery) (Report, error) { sent.Add(1); return Report{}, nil }
	// A partitioned leader cannot commit its take. A deposed one can, through its successor.
	for _, partition := range []error{errors.New("no quorum"), nil} {
		leading, took := leader(), make(chan struct{})
		stop := w.run(t, leading, func(Body) error {
			leading.Store(partition != nil)
			close(took)
			return partition
		}, send)
		<-took
		await(t, "the take", func() bool { _, m := w.first("a"); return partition != nil || m.Take != 0 })
		if stop(); sent.Load() != 0 {
			t.Fatalf("a stale leader sent a message (partition: %v)", partition)
		}
	}
	w.Advance(takeGrace)
	w.run(t, leader(), commitAll, send)
	if await(t, "the delivery", func() bool { return w.status("a").Backlog == 0 }); sent.Load() != 1 {
		t.Errorf("got %d deliveries, want 1", sent.Load())
	}
}

func TestOversight35ReplaySendsNothingAgain(t *testing.T) {
	w := newWorld(t, "a")
	w.notify(2)
	w.attempt("a", Result{})
	_, unsent := w.first("a")
	replica := ledgertest.NewWith(t, ledgertest.Options{Kinds: w.Config.Kinds, Empty: true}).Log
	for _, e := range w.Entries {
		if _, err := replica.Apply([]ledger.Entry{e}); err != nil {
			t.Fatal(err)
		}
	}
	original := w.Read()
	defer original.Close()
	w.Log = replica
	replayed := w.Read()
	defer replayed.Close()
	if original.StateHash() != replayed.StateHash() {
		t.Error("the replay has another state hash")
	}
	var sent [][16]byte
	stop := w.run(t, leader(), commitAll, func(_ context.Context, d *Delivery) (Report, error) {
		sent = append(sent, d.Message.ID)
		return Report{}, nil
	})
	await(t, "the delivery", func() bool { return w.status("a").Backlog == 0 })
	if stop(); !slices.Equal(sent, [][16]byte{unsent.ID}) {
		t.Errorf("got the messages %x, want only %x", sent, unsent.ID)
	}
}

func TestSlowChannelBlocksNoOther(t *testing.T) {
	w := newWorld(t, "fast", "slow")
	w.notify(MaxBatch)
	var commits atomic.Int32
	w.run(t, leader(), func(Body) error { commits.Add(1); return nil }, func(ctx context.Context, d *Delivery) (Report, error) {
		if d.Channel.Name == "slow" {
			<-t.Context().Done()
		}
		return Report{}, nil
	})
	await(t, "the fast channel", func() bool { return w.status("fast").Backlog == 0 })
	if n := commits.Load(); n >= MaxBatch {
		t.Errorf("got %d commits for %d messages, want batches", n, MaxBatch)
	}
}

func TestRemovedChannelFailsOver(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.notify(1, "a", "b")
	w.Accepted(w.submit(w.Authority, KindRemove, &RemoveBody{"a"}))
	w.run(t, leader(), commitAll, func(context.Context, *Delivery) (Report, error) { return Report{}, nil })
	await(t, "the failover", func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.Advance(time.Millisecond)
		return w.status("b").LastDelivery != 0
	})
	if got := w.status("a"); got != (Status{}) {
		t.Errorf("got the status %+v of a removed channel, want none", got)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(KindSent, canon.MustMarshal(SentBody{Channel: "a", Take: 1, Results: []Result{{Error: "down"}}}))
	f.Add(KindTest, canon.MustMarshal(TestBody{Name: "a"}))
	f.Fuzz(func(t *testing.T, kind string, raw []byte) {
		if body, err := decode(&nhi.Event{Kind: kind, Body: raw}); err == nil {
			if again, err := Encode(body); err != nil || !slices.Equal(again, raw) {
				t.Errorf("got %x, %v, want %x", again, err, raw)
			}
		}
	})
}
