package domains

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/billing/cost"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/scan"
)

// useForADay reports scan.Step calls, which is enough for one call of a Progress.
func (s *shop) useForADay() {
	s.T.Helper()
	s.Advance(24 * time.Hour)
	for range scan.Step / 256 {
		events := make([]ledgertest.Signed, 256)
		for i := range events {
			events[i] = s.Event(s.Authority, kind.Usage, usage("calls", 1, "s"))
			events[i].Event.Account = s.team
		}
		s.Accepted(s.SubmitBatch(events...)...)
	}
}

// preparer returns a Preparer that counts the days that it reads.
func (s *shop) preparer(dir string, days *int) *cost.Preparer {
	s.d.Rollups = cost.NewRollups(dir, slog.New(slog.DiscardHandler))
	return &cost.Preparer{Log: s.Log, Options: s.d.CostOptions(), Progress: func(uint64, uint64) error { *days++; return nil }}
}

// wantPrepared checks that both default reports have an amount, and read less than a day's events.
func (s *shop) wantPrepared(amount string) {
	s.T.Helper()
	for _, groupBy := range [][]string{nil, {"model"}} {
		a, err := s.cost(cost.Question{From: time.Unix(0, s.Now).Truncate(24*time.Hour).AddDate(0, 0, -29).UnixNano(), GroupBy: groupBy,
			Progress: func(uint64, uint64) error { s.T.Errorf("the report by %q read events", groupBy); return nil }})
		if err != nil {
			s.T.Fatal(err)
		}
		if got := a.Amount.String(); got != amount {
			s.T.Errorf("by %q: got %s, want %s", groupBy, got, amount)
		}
	}
}

func TestPreparedReportsReadNoEvents(t *testing.T) {
	s, read := newShop(t, level.PricedUsage), 0
	p := s.preparer(t.TempDir(), &read)
	prepare := func(want int) {
		t.Helper()
		read = 0
		if err := p.Prepare(t.Context()); err != nil || read != want {
			t.Fatalf("read %d days with error %v, want %d", read, err, want)
		}
	}
	s.useForADay() // before the first book, so it has no price
	prepare(0)
	s.publish("list", "USD", testCharges)
	s.useForADay()
	prepare(4)
	s.wantPrepared("10.24")
	prepare(0)
	s.useForADay()
	prepare(2)
	s.wantPrepared("20.48")
}

// Each attempt runs out of time after one day, and the next one continues.
func TestPreparerResumesAfterItsTimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, read := newShop(t, level.PricedUsage), 0
		s.publish("list", "USD", testCharges)
		for range 3 {
			s.useForADay()
		}
		p := s.preparer(t.TempDir(), &read)
		p.Progress = func(uint64, uint64) error { read++; time.Sleep(time.Hour); return nil }
		if err := p.Prepare(t.Context()); err != nil || read != 6 {
			t.Fatalf("read %d days with error %v, want 6", read, err)
		}
		s.wantPrepared("30.72")
	})
}

func TestPreparerReadsUnsavedDaysOnce(t *testing.T) {
	s, read := newShop(t, level.PricedUsage), 0
	s.publish("list", "USD", testCharges)
	s.useForADay()
	s.useForADay()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	p := s.preparer(file, &read)
	for range 2 {
		if err := p.Prepare(t.Context()); err != nil || read != 4 {
			t.Fatalf("read %d days with error %v, want 4", read, err)
		}
	}
}
