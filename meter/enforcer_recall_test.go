package meter_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/meter/enforce"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/recall"
	"github.com/creto-systems/creto/nhi/registry"
)

// pushTime is how long a recall may take to a connected holder.
const pushTime = 250 * time.Millisecond

// line is an agent's connection for recalls, at the pace of a node.
type line struct {
	*agent
	broken atomic.Pointer[error]
	heard  []kind.RecallReason // guarded by w.mu
}

func (l *line) WatchRecalls(ctx context.Context, from uint64, hear func([]kind.Recall)) error {
	w := l.w
	f := w.hub.Follow(recall.Holder{Tenant: w.f.Tenant, ID: l.who.ID, Key: l.who.Key.Public().ID(), From: from})
	defer f.Close()
	for n := 0; ctx.Err() == nil; n++ {
		if err := l.broken.Load(); err != nil {
			return *err
		}
		w.mu.Lock()
		if n%50 == 0 {
			w.at()
			f.Sweep()
		}
		snap := w.f.Read()
		recalls, _, err := f.Look(snap)
		err = errors.Join(err, snap.Close())
		for _, r := range recalls {
			l.heard = append(l.heard, r.Reason)
		}
		w.mu.Unlock()
		if err != nil {
			w.t.Error(err)
			return err
		}
		hear(recalls)
		time.Sleep(100 * time.Millisecond)
	}
	return ctx.Err()
}

func (l *line) wantHeard(want ...kind.RecallReason) {
	l.w.t.Helper()
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	if !slices.Equal(l.heard, want) {
		l.w.t.Errorf("got recalls %q, want %q", l.heard, want)
	}
}

// holder is a connected agent that has spent one unit of a lease of sixteen.
func (w *world) holder(name string) (*line, *enforce.Budget) {
	w.t.Helper()
	l := &line{agent: w.agent(name)}
	return l, l.hold()
}

func (l *line) hold() *enforce.Budget {
	w := l.w
	w.t.Helper()
	e, end := l.run(enforce.Config{Recalls: l})
	w.t.Cleanup(end)
	b := e.Budget(l.account, "tok")
	if !tryFor(w.t, b, 1) {
		w.t.Fatal("got no first lease")
	}
	time.Sleep(pushTime)
	return b
}

// Q5: what takes the ground from under a lease stops its holder, which gives back the rest.
func TestRecallStopsAHolder(t *testing.T) {
	full := ledgertest.ID("full")
	for name, tt := range map[string]struct {
		event func(*agent) (string, any)
		want  kind.RecallReason
	}{
		"limit lowered": {func(a *agent) (string, any) {
			return kind.Set, kind.QuotaBody{Account: a.w.team, Meter: "tok", Period: kind.Total, Limit: 1, Mode: kind.Block}
		}, kind.RecallLimit},
		"new quota": {func(a *agent) (string, any) {
			return kind.Set, kind.QuotaBody{Account: a.account, Meter: "tok", Period: kind.Total, Mode: kind.Block}
		}, kind.RecallLimit},
		"account moved": {func(a *agent) (string, any) {
			return kind.MoveAccount, kind.MoveAccountBody{Account: a.account, Parent: full}
		}, kind.RecallLimit},
		"account closed": {func(a *agent) (string, any) { return kind.CloseAccount, kind.CloseAccountBody{Account: a.w.team} }, kind.RecallClosed},
		"agent suspended": {func(a *agent) (string, any) {
			return registry.KindSuspend, &registry.StatusBody{ID: a.who.ID, Reason: "test"}
		}, kind.RecallRevoked},
		"key revoked": {func(a *agent) (string, any) {
			return registry.KindRevoke, &registry.StatusBody{ID: a.who.ID, Reason: "test", Key: [32]byte(a.who.Key.Public().ID())}
		}, kind.RecallRevoked},
		"link revoked": {func(a *agent) (string, any) {
			return registry.KindRevokeLink, &registry.RevokeLinkBody{Link: a.link.ID}
		}, kind.RecallRevoked},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.limit(1000, kind.Block)
				w.admit(kind.Account, kind.AccountBody{ID: full, Parent: w.team, Type: "project"})
				w.admit(kind.Set, kind.QuotaBody{Account: full, Meter: "tok", Period: kind.Total, Mode: kind.Block})
				l, b := w.holder("agent")
				w.admit(tt.event(l.agent))
				time.Sleep(pushTime)
				l.wantHeard(tt.want)
				if c := w.counter(); c.Charged != 1 || c.Open != 0 {
					t.Errorf("got %d charged and %d open, want 1 and 0", c.Charged, c.Open)
				}
				if tryFor(t, b, 1) {
					t.Error("a unit was spent after the recall")
				}
			})
		})
	}
}

func TestRecallLeavesOthersAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.limit(1000, kind.Block)
		l, _ := w.holder("agent")
		other, b := w.holder("other")
		if began := time.Now(); tryFor(t, b, 1001) || time.Since(began) > 50*time.Millisecond {
			t.Error("more than the limit was not refused at once")
		}
		w.admit(kind.Set, kind.QuotaBody{Account: w.team, Meter: "gpu", Period: kind.Total, Mode: kind.Block})
		w.admit(kind.Set, kind.QuotaBody{Account: l.account, Meter: "tok", Period: kind.Total, Mode: kind.Notify})
		w.admit(registry.KindSuspend, &registry.StatusBody{ID: other.who.ID, Reason: "test"})
		time.Sleep(pushTime)
		l.wantHeard()
	})
}

func TestRecallMakesTheLastUnitsReachable(t *testing.T) {
	for _, connected := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			w.limit(1000, kind.Block)
			idle, _ := w.holder("idle")
			if !connected {
				idle.broken.Store(&errCut)
			}
			_, b := w.holder("hungry")
			err := b.Spend(t.Context(), 998)
			if connected {
				idle.wantHeard(kind.RecallShortage)
				if err != nil {
					t.Errorf("got %v for all that is not spent, want it granted", err)
				}
				return
			}
			if _, denied := errors.AsType[*enforce.DeniedError](err); !denied || w.counter().Open != 16 {
				t.Errorf("got %v with %+v, want a refusal: a recall that nobody hears returns nothing", err, w.counter())
			}
			time.Sleep(time.Second)
			if began := time.Now(); tryFor(t, b, 998) || time.Since(began) > 50*time.Millisecond {
				t.Error("a caller waits again for a holder that did not answer")
			}
		})
	}
}

func TestRecallWhenARaiseEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.limit(5, kind.Block)
		w.admit(kind.Raise, kind.RaiseBody{Account: w.team, Meter: "tok", Period: kind.Total, By: 1000, Until: w.f.Now + int64(time.Second), Reason: "test"})
		l, _ := w.holder("agent")
		l.wantHeard()
		time.Sleep(5 * time.Second)
		l.wantHeard(kind.RecallLimit)
	})
}

// The limit has room for the lease, and the hold that was taken before the recall is settled as ever.
func TestRecallIsHeardAfterReconnecting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.limit(1000, kind.Block)
		l, b := w.holder("agent")
		l.broken.Store(&errCut)
		w.limit(500, kind.Block)
		time.Sleep(pushTime)
		h, err := b.Hold(t.Context(), 5)
		if err != nil {
			t.Fatal(err)
		}
		l.wantHeard()
		l.broken.Store(nil)
		time.Sleep(2 * time.Second)
		l.wantHeard(kind.RecallLimit)
		h.Settle(3)
		time.Sleep(2 * time.Second)
		if c := w.counter(); c.Charged != 4 || c.Open != 0 {
			t.Errorf("got %d charged and %d open, want 4 and 0", c.Charged, c.Open)
		}
	})
}

func TestRecallOfAllWhenShutOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, b := newWorld(t).holder("agent")
		l.broken.Store(&enforce.ErrShutOut)
		time.Sleep(pushTime)
		if b.TrySpend(1) {
			t.Error("a holder goes on whose credentials were taken away")
		}
	})
}

// While the answer to a renewal is lost, both the lease in use and the one that the holder does not know yet are recalled.
func TestRecallOvertakesAGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.limit(1000, kind.Block)
		l, b := w.holder("agent")
		until := time.Now().Add(3 * pushTime)
		w.mu.Lock()
		l.lose = func() bool { return time.Now().Before(until) }
		w.mu.Unlock()
		tryFor(t, b, 12)
		time.Sleep(pushTime)
		w.limit(13, kind.Block)
		time.Sleep(pushTime)
		l.wantHeard(kind.RecallLimit, kind.RecallLimit)
		if b.TrySpend(1) {
			t.Error("the old lease is spent from while the enforcer waits for the ledger")
		}
		if b.Spend(t.Context(), 1) == nil {
			t.Error("the new lease is spent from")
		}
	})
}

func TestRecallWhenTheLedgersClockJumps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		l, _ := w.holder("agent")
		w.mu.Lock()
		w.began = w.began.Add(-time.Hour)
		w.mu.Unlock()
		time.Sleep(5 * time.Second)
		l.wantHeard(kind.RecallExpired)
	})
}

// What a lease within a share gives back is kept for that share, so only a caller within it can want it.
func TestRecallRespectsShares(t *testing.T) {
	for name, tt := range map[string]struct {
		share, ask uint64
		within     bool
		want       []kind.RecallReason
	}{
		"a neighbour asks":            {900, 100, false, nil},
		"the same account asks":       {900, 998, true, []kind.RecallReason{kind.RecallShortage}},
		"the lease exceeds its share": {5, 994, false, []kind.RecallReason{kind.RecallShortage}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.limit(1000, kind.Block)
				owner, asker := &line{agent: w.agent("owner")}, &line{agent: w.agent("asker")}
				w.admit(kind.Share, kind.ShareBody{Account: w.team, Meter: "tok", Period: kind.Total, For: owner.account, Amount: tt.share})
				if tt.within {
					asker.account = owner.account
				}
				owner.hold()
				if err := asker.hold().Spend(t.Context(), tt.ask); (err == nil) != (tt.want != nil) {
					t.Errorf("got %v, want a grant exactly if a lease is recalled", err)
				}
				owner.wantHeard(tt.want...)
			})
		})
	}
}

// While a leader is elected nothing is answered and the stream of recalls ends, here just when the lease is due for renewal.
func TestLeaderChangeRefusesNoHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.limit(1000, kind.Block)
		l, b := w.holder("agent")
		time.Sleep(enforce.DefaultTTL/2 - time.Second)
		w.mu.Lock()
		l.lose = func() bool { return l.broken.Load() != nil }
		w.mu.Unlock()
		l.broken.Store(&errCut)
		for second := range 15 {
			if second == 3 {
				w.failover(false)
				l.broken.Store(nil)
			}
			if !b.TrySpend(1) {
				t.Fatalf("refused %d s after the leader was lost", second)
			}
			time.Sleep(time.Second)
		}
		l.wantHeard()
	})
}
