package meter_test

import (
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/meter/enforce"
	"github.com/creto-systems/creto/meter/kind"
)

// cutOff makes the ledger unreachable for an agent, or reachable again.
func (a *agent) cutOff(err error) {
	a.w.mu.Lock()
	defer a.w.mu.Unlock()
	a.cut = func() error { return err }
}

// What a program reports while the ledger is away is charged once, though the enforcer crashes before it could say so, and again while it does.
func TestReportsSurviveCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.limit(10_000, kind.Block)
		a := w.agent("agent")
		a.cutOff(errCut)
		life := a.live(filepath.Join(t.TempDir(), "journal"))
		b := life.e.Budget(a.account, "tok", kind.Dim{Name: "model", Value: "m1"})
		var wg sync.WaitGroup
		for i := range 20 {
			wg.Go(func() {
				if err := b.Report(t.Context(), uint64(i)+1); err != nil {
					t.Errorf("report: %v", err)
				}
			})
		}
		wg.Wait()
		time.Sleep(time.Minute)
		if s := life.e.Status(); s.Reports != 20 || s.Bytes == 0 || s.Age < time.Minute || !s.Away {
			t.Errorf("got %+v, want 20 reports that wait for a minute", s)
		}
		image := life.crash()
		a.cutOff(nil)
		a.lose = func() bool { return true } // they arrive, and nobody hears of it
		life = a.live(image)
		time.Sleep(time.Second)
		image = life.crash()
		a.lose = nil
		life = a.live(image)
		time.Sleep(time.Second)
		if s := life.e.Status(); s != (enforce.Status{}) {
			t.Errorf("got %+v, want nothing that waits", s)
		}
		life.end()
		if c := w.counter(); c.Charged != 210 || c.Open != 0 {
			t.Errorf("got %+v, want 210 charged", c)
		}
	})
}

// A spool that is full says so, and keeps what it has; what no quota has room for is counted, not lost.
func TestFullSpoolRefusesReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.limit(5, kind.Block)
		a := w.agent("agent")
		a.cutOff(errCut)
		e, end := a.run(enforce.Config{Journal: filepath.Join(t.TempDir(), "journal"), Spool: 30_000})
		defer end()
		b := e.Budget(a.account, "tok")
		kept := 0
		var err error
		for kept < 100 {
			if err = b.Report(t.Context(), 1); err != nil {
				break
			}
			kept++
		}
		if !errors.Is(err, enforce.ErrSpoolFull) || kept < 6 {
			t.Fatalf("got %v after %d reports, want the spool full after some", err, kept)
		}
		a.cutOff(nil)
		time.Sleep(5 * time.Second)
		if s := e.Status(); s.Reports != 0 || s.Refused != 0 {
			t.Errorf("got %+v, want all taken", s)
		}
		end()
		if c := w.counter(); c.Charged != 5 || c.Over != uint64(kept-5) {
			t.Errorf("got %+v, want 5 charged and the rest over", c)
		}
	})
}

// What a hold came to beyond itself is in the journal when Settle returns.
func TestOverrunSurvivesACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.limit(10_000, kind.Block)
		a := w.agent("agent")
		life := a.live(filepath.Join(t.TempDir(), "journal"))
		h, err := life.e.Budget(a.account, "tok").Hold(t.Context(), 10)
		if err != nil {
			t.Fatal(err)
		}
		a.cutOff(errCut)
		if err := h.Settle(5000); err != nil {
			t.Fatal(err)
		}
		image := life.crash()
		a.cutOff(nil)
		life = a.live(image)
		time.Sleep(time.Second)
		life.end()
		if c := w.counter(); c.Charged+c.Excess+c.Over != 5000 || c.Open > 20 {
			t.Errorf("got %+v, want the 5000 that were spent", c)
		}
	})
}

// A hold that was open for so long that its lease was closed counts as spent. What it came to beyond that is said apart, not lost.
func TestOverrunOfAClosedLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.limit(10_000, kind.Block)
		a := w.agent("agent")
		e, end := a.run(enforce.Config{Journal: filepath.Join(t.TempDir(), "journal"), MaxHold: time.Minute})
		defer end()
		h, err := e.Budget(a.account, "tok").Hold(t.Context(), 10)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		if c := w.counter(); c.Charged != 10 || c.Open != 0 {
			t.Fatalf("got %+v, want the lease closed and the hold counted as spent", c)
		}
		if err := h.Settle(5000); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		end()
		if c := w.counter(); c.Charged+c.Excess+c.Over != 5000 || c.Open != 0 {
			t.Errorf("got %+v, want the 5000 that were spent", c)
		}
	})
}

// Only a ledger that cannot be reached lets a holder go on beyond its lease: one that answers, with whatever error, does not.
func TestNothingBeyondALeaseWhileTheLedgerAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.admit(kind.Set, kind.QuotaBody{Account: w.team, Meter: "tok", Period: kind.Total, Limit: 400, Mode: kind.Block, Beyond: 50})
		a := w.agent("agent")
		e, end := a.run(enforce.Config{TTL: 10 * time.Second})
		defer end()
		b := e.Budget(a.account, "tok")
		if !tryFor(t, b, 1) {
			t.Fatal("cannot spend")
		}
		a.cutOff(errors.New("request is not valid"))
		time.Sleep(30 * time.Second)
		if b.TrySpend(1) {
			t.Error("a unit was spent after the lease's time, although the ledger answers")
		}
		a.cutOff(nil)
	})
}

// A report beyond the limit counts in full and leaves nothing to spend, not even the rest of the lease.
func TestReportBeyondTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.limit(10_000, kind.Block)
		a := w.agent("agent")
		e, end := a.run(enforce.Config{Journal: filepath.Join(t.TempDir(), "journal")})
		defer end()
		b := e.Budget(a.account, "tok")
		if err := b.Spend(t.Context(), 10); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		synctest.Wait()
		if err := b.Report(t.Context(), 20_000); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if _, denied := errors.AsType[*enforce.DeniedError](b.Spend(t.Context(), 1)); !denied {
			t.Error("a unit after the report was not denied")
		}
		end()
		if c := w.counter(); c.Charged != 10_000 || c.Over != 10_010 {
			t.Errorf("got %+v, want 10,000 charged and 10,010 over", c)
		}
	})
}

// Before an upgrade is finalized a report counts if there is room, and the log says in words what was refused.
func TestReportsAtTheFirstLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorldAt(t, 1)
		w.limit(10, kind.Block)
		a := w.agent("agent")
		var log strings.Builder
		e, end := a.run(enforce.Config{Journal: filepath.Join(t.TempDir(), "journal"), Logger: slog.New(slog.NewTextHandler(&log, nil))})
		defer end()
		for _, n := range []uint64{7, 20} {
			if err := e.Budget(a.account, "tok").Report(t.Context(), n); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		end()
		if c, s := w.counter(), e.Status(); c.Charged != 7 || s != (enforce.Status{Refused: 1}) {
			t.Errorf("got %+v and %+v, want 7 charged and one report refused", c, s)
		}
		if want := "meter=tok n=20 dims=[] outcome=quota_exhausted"; !strings.Contains(log.String(), want) {
			t.Errorf("got log %q, want %q in it", log.String(), want)
		}
	})
}
