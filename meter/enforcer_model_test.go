package meter_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/test/lane"
)

// Three holders under one limit, in random orders of spends, new limits, crashes, partitions, lost answers, failovers, and jumps of the
// ledger's clock in both directions.
// TestModel holds the ledger's half of the protocol to Q1–Q6; this holds both halves together.
func TestModelOfHolders(t *testing.T) {
	lane.Volume(t)
	type step struct {
		what string
		who  int
		n    uint64
	}
	whats := []string{"spend", "limit", "spend", "crash", "spend", "wait", "cut", "lose", "jump", "replay", "spend", "transfer", "back"}
	steps := rapid.Custom(func(t *rapid.T) (script []step) { // every script has every fault
		for _, what := range rapid.Permutation(slices.Repeat(whats, 3)).Draw(t, "order") {
			script = append(script, step{what, rapid.IntRange(0, 2).Draw(t, "who"), rapid.Uint64Range(1, 100).Draw(t, "n")})
		}
		return script
	})
	for seed := range 10 {
		script := steps.Example(seed)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				limit, honoured, held := uint64(500), uint64(0), uint64(0)
				w.limit(limit, kind.Block)
				var lives [3]*life
				var cut, lose [3]time.Time // until when; guarded by w.mu
				var unaware [3]bool        // a grant may have been on its way when the limit was set: before its first lease a holder does not listen
				for i := range lives {
					a := w.agent(fmt.Sprint("agent", i))
					a.lose = func() bool { return time.Now().Before(lose[i]) }
					a.cut = func() error {
						if time.Now().Before(cut[i]) {
							return errCut
						}
						return nil
					}
					a.recalls = &line{agent: a}
					lives[i] = a.live(filepath.Join(t.TempDir(), "journal"))
				}
				for i, s := range script {
					l, span, most := lives[s.who], time.Duration(s.n)*100*time.Millisecond, max(held, limit)
					switch s.what {
					case "spend":
						if tryFor(t, l.e.Budget(l.a.account, "tok"), s.n) {
							if honoured += s.n; honoured > limit && !unaware[s.who] {
								t.Errorf("Q5: got %d honoured under a limit of %d after %v", honoured, limit, script[:i+1])
							}
						}
					case "limit":
						limit = honoured + (s.n-1)*10
						w.limit(limit, kind.Block)
						for who := range unaware {
							unaware[who] = min(time.Since(cut[who]), time.Since(lose[who])) < 4*time.Second
						}
						time.Sleep(pushTime)
					case "crash":
						lives[s.who] = l.a.live(l.crash())
					case "replay", "transfer":
						w.failover(s.what == "transfer")
					case "wait":
						time.Sleep(span)
					}
					w.mu.Lock()
					switch s.what {
					case "cut":
						cut[s.who] = time.Now().Add(span)
					case "lose":
						lose[s.who] = time.Now().Add(span)
					case "back":
						w.began = w.began.Add(10 * span)
					case "jump":
						w.began = w.began.Add(-100 * span)
					}
					w.mu.Unlock()
					c := w.counter()
					if held = c.Charged + c.Open; held > max(most, limit) || honoured > held || c.Excess+c.Over != 0 {
						t.Errorf("Q1, Q2: got %+v with %d honoured after %v", c, honoured, script[:i+1])
					}
				}
				time.Sleep(10 * time.Second) // all partitions heal
				for _, l := range lives {
					l.end()
				}
				if c := w.counter(); c.Charged > honoured || c.Charged+c.Open < honoured {
					t.Errorf("got %+v, want at most the %d honoured charged, and the rest of them reserved", c, honoured)
				}
			})
		})
	}
}
