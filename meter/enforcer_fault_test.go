package meter_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/meter/enforce"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/test/lane"
)

// A holder that has lost the ledger spends until its lease is over and not after; what it says later about a hold is recorded, and what
// that says beyond the hold is recorded as claimed beyond the grant (raft.md, scenario 23).
func TestRaft23HolderPausedPastItsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.limit(10_000, kind.Block)
		a := w.agent("agent")
		e, end := a.run(enforce.Config{TTL: 10 * time.Second})
		defer end()
		b := e.Budget(a.account, "tok")
		h, err := b.Hold(t.Context(), 25)
		if err != nil {
			t.Fatal(err)
		}
		away := true
		a.w.mu.Lock()
		a.cut = func() error {
			if away {
				return errCut
			}
			return nil
		}
		a.w.mu.Unlock()
		began, spent := time.Now(), uint64(0)
		for b.TrySpend(1) {
			spent++
			time.Sleep(100 * time.Millisecond)
		}
		if d := time.Since(began); d < 9*time.Second || d > 10*time.Second {
			t.Errorf("got %v of spending without the ledger, want nearly the 10 s of the lease", d)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := b.Spend(ctx, 1); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v after the lease, want a refusal here", err)
		}
		time.Sleep(20 * time.Second)
		a.w.mu.Lock()
		away = false
		a.w.mu.Unlock()
		h.Settle(40) // 15 more than was held
		end()
		if c := w.counter(); c.Charged+c.Excess+c.Over != spent+40 || c.Open != 0 {
			t.Errorf("got %+v, want %d spent and none open", c, spent+40)
		}
	})
}

// Of a holder that dies, the rest of its lease stays burned until somebody says what was spent (raft.md, scenario 24); its journal does.
func TestRaft24DeadHoldersLeaseStaysBurned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.limit(100, kind.Block)
		a := w.agent("agent")
		path := filepath.Join(t.TempDir(), "journal")
		life := a.live(path)
		b := life.e.Budget(a.account, "tok")
		if !tryFor(t, b, 3) {
			t.Fatal("cannot spend")
		}
		image := life.crash()
		for range 10 {
			time.Sleep(time.Minute)
			if c := w.counter(); c.Open == 0 || c.Charged != 0 {
				t.Fatalf("got %+v, want the lease still open", c)
			}
		}
		next := a.live(image)
		synctest.Wait()
		time.Sleep(time.Second)
		if c := w.counter(); c.Charged > 3 || c.Charged+c.Open < 3 || c.Charged+c.Open > 6 {
			t.Errorf("got %+v, want at most 3 charged, and the rest of the journal's mark reserved", c)
		}
		next.end()
	})
}

// While a limit is lower than what is set aside, nothing is granted, until leases have come back (raft.md, scenario 25).
func TestRaft25LimitLoweredBelowLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.limit(1000, kind.Block)
		a, other := w.agent("agent"), w.agent("other")
		e, end := a.run(enforce.Config{})
		defer end()
		h, err := e.Budget(a.account, "tok").Hold(t.Context(), 100)
		if err != nil {
			t.Fatal(err)
		}
		w.limit(50, kind.Block)
		e2, end2 := other.run(enforce.Config{})
		defer end2()
		b := e2.Budget(other.account, "tok")
		before := w.counter()
		for range 30 {
			if tryFor(t, b, 1) {
				t.Fatal("a unit was granted above the limit")
			}
			time.Sleep(time.Second)
			if c := w.counter(); c.Open > before.Open {
				t.Fatalf("got %d open after %d, want it only to fall", c.Open, before.Open)
			}
		}
		h.Settle(20)
		time.Sleep(time.Second)
		if !tryFor(t, b, 30) {
			t.Error("what came back cannot be spent")
		}
		if tryFor(t, b, 1) {
			t.Error("a unit was granted above the limit")
		}
	})
}

// A holder crashes again and again, at any moment, with answers lost and requests sent twice (raft.md, fault 20): what was honoured was
// charged, nothing goes above the limit, and at the end nothing is left open.
func TestFault20HolderCrashes(t *testing.T) {
	lane.Volume(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		const limit = 20_000
		w.limit(limit, kind.Block)
		a := w.agent("agent")
		rng := rand.New(rand.NewPCG(20, 20))
		a.lose = func() bool { return rng.IntN(4) == 0 }
		honoured, lives := uint64(0), 30
		path := filepath.Join(t.TempDir(), "journal")
		for range lives {
			life := a.live(path)
			b := life.e.Budget(a.account, "tok")
			for range 1 + rng.IntN(60) {
				if n := 1 + rng.Uint64N(9); tryFor(t, b, n) {
					honoured += n
				}
				if rng.IntN(10) == 0 {
					time.Sleep(time.Duration(rng.IntN(9000)) * time.Millisecond)
				}
			}
			path = life.crash()
			if c := w.counter(); c.Charged+c.Open > limit || c.Excess+c.Over != 0 {
				t.Fatalf("got %+v, want it within the limit", c)
			}
		}
		last := a.live(path)
		last.end()
		c := w.counter()
		if c.Charged > honoured || c.Charged+c.Open < honoured {
			t.Errorf("got %+v after %d were honoured, want no more charged, and the rest of them reserved", c, honoured)
		}
		t.Logf("%d honoured, %d charged after %d crashes", honoured, c.Charged, lives)
	})
}

// life is one run of an enforcer that may end in a crash.
type life struct {
	a      *agent
	e      *enforce.Enforcer
	path   string
	dead   bool
	cancel context.CancelFunc
	done   chan error
}

func (a *agent) live(path string) *life {
	a.w.t.Helper()
	l := &life{a: a, path: path, done: make(chan error, 1)}
	own := *a
	own.cut = func() error {
		if l.dead {
			return errCut
		}
		if a.cut != nil {
			return a.cut()
		}
		return nil
	}
	var err error
	if l.e, err = enforce.New(enforce.Config{Ledger: &own, Recalls: a.recalls, Journal: path, Owner: "agent"}); err != nil {
		a.w.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(a.w.t.Context())
	l.cancel = cancel
	go func() { l.done <- l.e.Run(ctx) }()
	return l
}

// crash ends the run without a word to anybody, and returns its journal as it stood at that moment.
func (l *life) crash() string {
	t := l.a.w.t
	t.Helper()
	synctest.Wait() // nobody writes
	b, err := os.ReadFile(l.path)
	if err != nil {
		t.Fatal(err)
	}
	image := l.path + "+"
	if err := os.WriteFile(image, b, 0o600); err != nil {
		t.Fatal(err)
	}
	l.a.w.mu.Lock()
	l.dead = true
	l.a.w.mu.Unlock()
	l.cancel()
	<-l.done
	return image
}

func (l *life) end() {
	l.a.w.t.Helper()
	l.cancel()
	if err := <-l.done; err != nil {
		l.a.w.t.Errorf("run: %v", err)
	}
}

// What the ledger was told of a lease before a crash may be more than was held of it; the lease is closed all the same.
func TestCrashAfterAnOverrunClosesTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.limit(10_000, kind.Block)
		a := w.agent("agent")
		life := a.live(filepath.Join(t.TempDir(), "journal"))
		b := life.e.Budget(a.account, "tok")
		h, err := b.Hold(t.Context(), 10)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := b.Hold(t.Context(), 1); err != nil { // keeps the lease from being closed in order
			t.Fatal(err)
		}
		h.Settle(100)
		time.Sleep(20 * time.Second)
		if c := w.counter(); c.Charged+c.Excess+c.Over != 100 {
			t.Fatalf("got %+v before the crash, want 100 stated", c)
		}
		next := a.live(life.crash())
		synctest.Wait()
		time.Sleep(time.Second)
		next.end()
		if c := w.counter(); c.Open > 21 || c.Charged+c.Excess+c.Over != 100 {
			t.Errorf("got %+v, want 100 spent, and at most the open hold and an eighth of the lease reserved", c)
		}
	})
}

// What the enforcer gives back is there for whoever waits, in whatever order its budgets are looked after.
func TestIdleLeasesComeBackBeforeAnybodyIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.limit(1000, kind.Block)
		a := w.agent("agent")
		e, end := a.run(enforce.Config{TTL: time.Minute})
		defer end()
		for i := range 8 {
			if !tryFor(t, e.Budget(w.agent(string(rune('a'+i))).account, "tok"), 1) {
				t.Fatal("cannot spend")
			}
		}
		b := e.Budget(a.account, "tok")
		if !tryFor(t, b, 1) {
			t.Fatal("cannot spend")
		}
		time.Sleep(2 * time.Second)
		if err := b.Spend(t.Context(), 980); err != nil {
			t.Errorf("got %v for 980 of 1000 of which 9 are spent", err)
		}
	})
}
