package accounting

import (
	"testing"
	"time"
)

func TestSettlementsWaitOnlyInSteadyTraffic(t *testing.T) {
	for _, c := range []struct {
		calls            int
		gap, after, want time.Duration
	}{
		{calls: 0, want: minLinger},
		{calls: 5, gap: 10 * time.Millisecond, want: minLinger},
		{calls: 200, gap: time.Second, want: minLinger},
		{calls: 200, gap: 100 * time.Millisecond, want: maxLinger},
		{calls: 200, gap: 100 * time.Millisecond, after: time.Second, want: minLinger},
		{calls: 200, gap: 10 * time.Millisecond, want: 30 * time.Millisecond},
	} {
		var seen traffic
		now := time.Unix(1e9, 0)
		for range c.calls {
			now = now.Add(c.gap)
			seen.reserved(now)
		}
		if got := seen.linger(now.Add(c.after)).Round(time.Millisecond); got != c.want {
			t.Errorf("%s after %d calls %s apart: got %s, want %s", c.after, c.calls, c.gap, got, c.want)
		}
	}
}
