package accounting

import (
	"sync"
	"time"
)

// A settlement waits for the next reservation, to share its signature and its commit. The call's
// hold stays in place meanwhile, so waiting cannot let anyone exceed a budget.
const (
	minLinger = 5 * time.Millisecond
	maxLinger = 250 * time.Millisecond
	// quietGap is the longest gap between reservations that enters the average.
	quietGap = 2 * maxLinger
)

// traffic estimates when the next reservation will arrive.
type traffic struct {
	mu   sync.Mutex
	last time.Time
	gap  time.Duration // moving average
}

func (t *traffic) reserved(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.last.IsZero() {
		t.gap = quietGap
	}
	t.gap += (min(now.Sub(t.last), quietGap) - t.gap) / 16
	t.last = now
}

// linger returns how long a settlement should wait. On a quiet gateway, it would wait in vain.
func (t *traffic) linger(now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.gap > maxLinger || now.Sub(t.last) > quietGap {
		return minLinger
	}
	return min(max(3*t.gap, minLinger), maxLinger)
}
