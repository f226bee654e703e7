package daemon

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/sandbox/daemon/driver"
	"github.com/creto-systems/creto/sandbox/kind"
)

func TestMeterCarriesRemainders(t *testing.T) {
	now, usage := time.Unix(0, 0), driver.Usage{CPU: time.Hour, Memory: 16 << 20}
	m := newMeter(kind.DefaultResources(), now, usage)
	var total kind.Counters
	for range 64_000 { // each sample is far below one unit of memory time
		now, usage.CPU = now.Add(1500*time.Microsecond), usage.CPU+time.Millisecond
		m.observe(now, usage)
		total = total.Add(m.take())
	}
	if want := (kind.Counters{CPU: uint64(64 * time.Second), Wall: uint64(96 * time.Second), MemoryTime: 1500}); total != want {
		t.Errorf("got %+v, want %+v", total, want)
	}
}

func TestMeterStaysWithinTheLimits(t *testing.T) {
	limits, now := kind.Resources{CPU: 100, Memory: 1 << 30}, time.Unix(0, 0)
	m := newMeter(limits, now, driver.Usage{Memory: 4 << 30})
	for i, c := range []struct{ read, want time.Duration }{
		{300 * time.Millisecond, 200 * time.Millisecond},
		{0, 100 * time.Millisecond}, // a counter that cannot be read does not go back
		{350 * time.Millisecond, 50 * time.Millisecond},
	} {
		now = now.Add(time.Second)
		m.observe(now, driver.Usage{CPU: c.read, Memory: 4 << 30})
		if got, want := m.take(), (kind.Counters{CPU: uint64(c.want), Wall: uint64(time.Second), MemoryTime: 1000}); got != want {
			t.Errorf("sample %d: got %+v, want %+v", i, got, want)
		}
	}
}
