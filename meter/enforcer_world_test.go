package meter_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/enforce"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/recall"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// world is a real ledger whose time is that of the test's bubble, with an account for each agent below a team.
type world struct {
	t     *testing.T
	m     *meter.Meter
	hub   *recall.Hub
	team  nhi.ID
	human *ledgertest.Identity
	began time.Time

	mu sync.Mutex
	f  *ledgertest.Fixture // guarded by mu
}

func newWorld(t *testing.T) *world {
	t.Helper()
	return newWorldAt(t, 2)
}

func newWorldAt(t *testing.T, level uint32) *world {
	t.Helper()
	w := &world{t: t, m: meter.New(), team: ledgertest.ID("team"), began: time.Now()}
	w.f = ledgertest.NewWith(t, ledgertest.Options{Kinds: w.m.Kinds(), Level: level, Config: func(c *ledger.Config) {
		c.Tree = func(v ledger.View) registry.Tree { return meter.Tree{View: v} }
	}})
	t.Cleanup(func() { // after holders have ended, whichever replica leads then
		if err := w.f.Log.Close(); err != nil {
			t.Error(err)
		}
	})
	w.hub = recall.NewHub(w.m)
	w.human = w.f.Register("human", registry.Human)
	w.admit(kind.Account, kind.AccountBody{ID: w.team, Type: "team"})
	return w
}

// at moves the ledger's time to that of the bubble, and lets what is due expire. The caller holds mu.
func (w *world) at() {
	w.f.Now = ledgertest.Start.Add(time.Since(w.began)).UnixNano()
	w.f.Tick()
}

// failover hands the ledger to another replica in a new term. That has replayed the whole log, or has been sent a copy of the state;
// either way its state must be the same (Q6).
func (w *world) failover(transfer bool) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	f, old := w.f, w.f.Log
	f.Term++
	cfg := f.Config
	cfg.Dir, cfg.Kinds = fmt.Sprint("term", f.Term), meter.New().Kinds()
	if transfer {
		if _, err := old.Checkpoint(cfg.Dir); err != nil {
			w.t.Fatal(err)
		}
	}
	next, err := ledger.Open(cfg)
	if err != nil {
		w.t.Fatal(err)
	}
	if f.Log = next; !transfer {
		_, err = next.Apply(f.Entries)
	}
	h := house{Fixture: f}
	if got, want := h.hash(f.Log), h.hash(old); err != nil || got != want {
		w.t.Errorf("Q6: got state %x (%v) in term %d, want %x", got, err, f.Term, want)
	}
	if err := old.Close(); err != nil {
		w.t.Error(err)
	}
}

func (w *world) admit(name string, body any) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.at()
	w.f.Accepted(w.f.Submit(w.f.Event(w.f.Authority, name, body))...)
}

func (w *world) limit(n uint64, mode kind.Mode) {
	w.t.Helper()
	w.admit(kind.Set, kind.QuotaBody{Account: w.team, Meter: "tok", Period: kind.Total, Limit: n, Mode: mode})
}

// counter returns the team's, which is held to invariant Q1.
func (w *world) counter() *meter.Counter {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.at()
	var out *meter.Counter
	w.f.WithView(w.f.Tenant, func(v ledger.View) {
		cs, err := w.m.QueryQuota(v, w.team, "tok", nhi.LinkID{}, w.f.Now)
		if err != nil || len(cs) != 1 {
			w.t.Fatalf("got counters %+v (%v), want one", cs, err)
		}
		out = &cs[0]
	})
	return out
}

// agent is the ledger as one agent's enforcer has it.
type agent struct {
	w       *world
	who     *ledgertest.Identity
	link    *ledgertest.Link
	account nhi.ID

	recalls enforce.Recalls // of its lives; nil = none are heard

	cut   func() error // when it returns an error, nothing gets through
	lose  func() bool  // whether the answer to what got through is lost
	calls int          // guarded by w.mu
}

func (w *world) agent(name string) *agent {
	w.t.Helper()
	a := &agent{w: w, account: ledgertest.ID("account of " + name)}
	w.admit(kind.Account, kind.AccountBody{ID: a.account, Parent: w.team, Type: "agent"})
	w.mu.Lock()
	defer w.mu.Unlock()
	a.who = w.f.Register(name, registry.Agent)
	a.link = w.f.Delegate(nil, w.human, a.who, func(l *registry.Link) {
		l.Scopes = []registry.Scope{{Actions: []string{"quota.*", "usage"}, Resource: registry.AccountResource(w.team), Caps: map[string]uint64{}}}
	})
	return a
}

// request keeps the ids of signed events: sent again, they are the same events.
type request struct {
	Events [][]byte `cbor:"1,keyasint"`
}

func (a *agent) Sign(events []enforce.Event) ([]byte, error) {
	a.w.mu.Lock()
	defer a.w.mu.Unlock()
	var r request
	for _, ev := range events {
		s := a.w.f.Under(a.link, a.who, ev.Kind, ev.Account, ev.Body)
		r.Events = append(r.Events, a.w.f.Sign(s))
	}
	return canon.Marshal(r)
}

const commitTime = 5 * time.Millisecond

var errCut = fmt.Errorf("no way to the ledger: %w", enforce.ErrAway)

func (a *agent) Send(ctx context.Context, b []byte) ([]enforce.Result, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	time.Sleep(commitTime)
	a.w.mu.Lock()
	defer a.w.mu.Unlock()
	a.calls++
	if a.cut != nil {
		if err := a.cut(); err != nil {
			return nil, err
		}
	}
	var r request
	if err := canon.Unmarshal(b, &r); err != nil {
		return nil, err
	}
	a.w.at()
	var out []enforce.Result
	for _, ev := range r.Events {
		res := a.w.f.SubmitSigned(a.w.f.Tenant, 1, ev)[0]
		if res.Err != nil {
			return nil, fmt.Errorf("submit: %w", res.Err)
		}
		out = append(out, enforce.Result{Outcome: res.Outcome, Detail: res.Detail, Time: res.Time})
	}
	if a.lose != nil && a.lose() {
		return nil, errCut
	}
	return out, nil
}

// asked is how often its enforcer has asked the ledger.
func (a *agent) asked() int {
	a.w.mu.Lock()
	defer a.w.mu.Unlock()
	return a.calls
}

// run starts an enforcer of the agent's; end stops it and waits.
func (a *agent) run(c enforce.Config) (e *enforce.Enforcer, end func()) {
	a.w.t.Helper()
	c.Ledger = a
	e, err := enforce.New(c)
	if err != nil {
		a.w.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(a.w.t.Context())
	done := make(chan error)
	go func() { done <- e.Run(ctx) }()
	var once sync.Once
	end = func() {
		once.Do(func() {
			cancel()
			if err := <-done; err != nil {
				a.w.t.Errorf("run: %v", err)
			}
		})
	}
	return e, end
}
