package meter_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/enforce"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/test/lane"
)

// tryFor spends n units within a second, and says whether it could.
func tryFor(t *testing.T, b *enforce.Budget, n uint64) bool {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	return b.Spend(ctx, n) == nil
}

func TestEveryUnitCanBeSpentAndNoneAbove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.limit(1000, kind.Block)
		a := w.agent("agent")
		e, end := a.run(enforce.Config{})
		defer end()
		b := e.Budget(a.account, "tok")
		spent := uint64(0)
		for tryFor(t, b, 7) {
			spent += 7
		}
		if spent != 994 {
			t.Errorf("got %d spent in sevens, want 994 of 1000", spent)
		}
		err := b.Spend(t.Context(), 7)
		denied, ok := errors.AsType[*enforce.DeniedError](err)
		if !ok || denied.Outcome != verify.OutcomeQuotaExhausted || denied.Refusal.Account != w.team || denied.Refusal.Remaining != 6 {
			t.Errorf("got %v, want the team with 6 remaining", err)
		}
		if !tryFor(t, b, 6) {
			t.Error("the last 6 cannot be spent")
		}
		if asked := a.asked(); asked > 120 { // the fewer, the further the limit is away
			t.Errorf("got %d requests for 143 spends, want some of them decided here", asked)
		}
		end()
		if c := w.counter(); c.Charged != 1000 || c.Open != 0 || c.Excess != 0 || c.Over != 0 {
			t.Errorf("got %+v, want 1000 charged and nothing else", c)
		}
	})
}

func TestHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.limit(100, kind.Block)
		a := w.agent("agent")
		e, end := a.run(enforce.Config{})
		defer end()
		b := e.Budget(a.account, "tok", kind.Dim{Name: "model", Value: "m1"})
		h, err := b.Hold(t.Context(), 90)
		if err != nil {
			t.Fatal(err)
		}
		if tryFor(t, b, 20) {
			t.Error("20 were spent beside a hold of 90 of 100")
		}
		h.Settle(30)
		h.Settle(90) // only the first counts
		if !tryFor(t, b, 70) {
			t.Error("what a hold gave back cannot be spent")
		}
		end()
		if c := w.counter(); c.Charged != 100 || c.Open != 0 || c.Excess != 0 {
			t.Errorf("got %+v, want 100 charged", c)
		}
	})
}

// Ten agents share a budget of 1000 under partitions, lost answers and crashes, for ten minutes (raft.md, scenario 22).
func TestRaft22TenAgentsShareABudget(t *testing.T) {
	lane.Volume(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.limit(1000, kind.Block)
		dir := t.TempDir()
		var honoured atomic.Uint64
		for i := range 10 {
			rng := rand.New(rand.NewPCG(22, uint64(i)))
			a := w.agent(string(rune('a' + i)))
			var away atomic.Bool
			a.cut = func() error {
				if away.Load() {
					return errCut
				}
				return nil
			}
			lost := rand.New(rand.NewPCG(23, uint64(i)))
			a.lose = func() bool { return lost.IntN(5) == 0 }
			go func() {
				for range 6 { // lives of an enforcer
					away.Store(rng.IntN(4) == 0)
					e, end := a.run(enforce.Config{Journal: filepath.Join(dir, a.account.String()), Owner: a.account.String()})
					b := e.Budget(a.account, "tok")
					for range 10 + rng.IntN(20) {
						n := 1 + rng.Uint64N(5)
						ctx, cancel := context.WithTimeout(t.Context(), time.Second)
						if b.Spend(ctx, n) == nil {
							honoured.Add(n)
						}
						cancel()
						time.Sleep(time.Duration(rng.IntN(8000)) * time.Millisecond)
						away.Store(rng.IntN(8) == 0)
					}
					away.Store(false)
					end()
				}
			}()
		}
		for range 600 {
			time.Sleep(time.Second)
			if c := w.counter(); c.Charged+c.Open > 1000 || c.Excess != 0 || honoured.Load() > 1000 {
				t.Fatalf("got %+v with %d honoured, want no more than 1000", c, honoured.Load())
			}
		}
		synctest.Wait()
		t.Logf("%d of 1000 honoured", honoured.Load())
	})
}
