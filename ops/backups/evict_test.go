package backups

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestBackupsLeaveRoomForTheLedger(t *testing.T) {
	n := newFakeNode(t)
	for _, c := range []struct {
		name             string
		remote, sameDisk bool
		left             int // on a full disk
	}{
		{"the only backup stays", false, true, 1},
		{"with remote backups", true, true, 0},
		{"on another disk", true, false, 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg, t0 := n.config(t), time.Now()
				var fit atomic.Int64
				fit.Store(3)
				cfg.Keep, cfg.HasRemote = 7, c.remote
				cfg.LowOnSpace = func() bool {
					times, _ := series{cfg.Dir, n.id, stateSuffix}.list()
					return len(times) > int(fit.Load())
				}
				if c.sameDisk {
					cfg.DataDir = t.TempDir()
				}
				s, _ := start(t, cfg)
				advance(150 * time.Minute)
				times := []time.Time{t0, t0.Add(time.Hour), t0.Add(2 * time.Hour)}
				wantBackups(t, s, times...)

				fit.Store(2)
				advance(evictInterval)
				wantFiles(t, s.states, times[3-max(2, c.left):])
				fit.Store(-1)
				advance(evictInterval)
				wantFiles(t, s.states, times[3-c.left:])
				wantFiles(t, s.keyrings, times)
				if st := s.Status(); st.Evicted.IsZero() == c.sameDisk || st.Last.IsZero() != (c.left == 0) {
					t.Errorf("got %+v with %d backups left", st, c.left)
				}
			})
		})
	}
}

func TestBackupsOfAnEndedScheduleExpire(t *testing.T) {
	n := newFakeNode(t)
	n.lifetime = 2 * time.Hour
	synctest.Test(t, func(t *testing.T) {
		cfg, t0 := n.config(t), time.Now()
		_, stop := start(t, cfg)
		stop()
		cfg.Every = 0
		s, _ := start(t, cfg)
		advance(30 * time.Minute)
		wantBackups(t, s, t0)
		advance(time.Hour)
		wantBackups(t, s)
	})
}

func TestSlowBackupsAreReportedUntilTheyAreHourly(t *testing.T) {
	r := NewRemote(RemoteConfig{})
	for _, c := range []struct {
		minutes time.Duration
		slow    bool
	}{{14, false}, {16, true}, {14, true}, {10, false}} {
		if r.observe(entry{took: c.minutes * time.Minute, lifetime: 35 * day}); r.Status().Slow != c.slow {
			t.Errorf("after a backup of %d minutes: got %+v", c.minutes, r.Status())
		}
	}
}
