package diskgrowth

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestForecast(t *testing.T) {
	for _, c := range []struct {
		name         string
		daily        []uint64
		free         uint64
		perDay, days uint64
	}{
		{"too early", []uint64{900, 890, 880}, 880, 0, 0},
		{"steady", []uint64{900, 890, 880, 870}, 870, 10, 77},
		{"one large file", []uint64{900, 900, 300, 300}, 300, 0, 0},
		{"weekend", []uint64{900, 890, 880, 880, 880, 870, 860, 850}, 850, 10, 75},
		{"backup in progress", []uint64{900, 890, 880, 870}, 200, 10, 77},
		{"larger disk", []uint64{230, 220, 210, 200}, 1100, 10, 100},
		{"below the reserve", []uint64{120, 110, 100, 90}, 90, 10, 0},
		{"stopped over a week ago", []uint64{900, 800, 700, 600, 500, 400, 400, 400, 400, 400}, 400, 0, 0},
		{"shrinking", []uint64{200, 300, 400, 500}, 500, 0, 0},
	} {
		var tracker Tracker
		for i, free := range c.daily {
			tracker.add(sample{time.Unix(1e9, 0).Add(time.Duration(i) * day), free})
		}
		if perDay, days := tracker.Forecast(c.free, 100); perDay != c.perDay || days != c.days {
			t.Errorf("%s: got %d a day for %d days, want %d for %d", c.name, perDay, days, c.perDay, c.days)
		}
	}
}

func TestSamplesOutliveARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file, start := filepath.Join(t.TempDir(), "samples"), time.Now()
		free := func() uint64 { return 1000 - uint64(time.Since(start)/time.Hour) }
		for range 4 {
			ctx, cancel := context.WithTimeout(t.Context(), day)
			_ = Open(file).Run(ctx, free, slog.New(slog.DiscardHandler))
			cancel()
		}
		if perDay, _ := Open(file).Forecast(free(), 0); perDay != 24 {
			t.Errorf("got %d a day, want 24", perDay)
		}
	})
}
