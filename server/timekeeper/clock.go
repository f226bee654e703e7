package timekeeper

import (
	"sync"
	"time"
)

// Clock is the process's only source of time.
type Clock interface {
	Now() time.Time
}

// Reading is one look at a clock, with what is known of it.
type Reading struct {
	Wall, Mono     int64         // Unix nanoseconds; nanoseconds since some moment, unmoved by whoever sets the clock
	MaxError       time.Duration // the wall reading is off by at most this
	Unsynchronised bool          // nothing that is known disciplines the clock
}

// ReadingClock is a Clock that knows how good it is. One that does not say counts as a clock of tests: off by a millisecond at
// most, and never moved.
type ReadingClock interface {
	Clock
	Read() Reading
}

// readClock looks at a clock.
func readClock(c Clock) Reading {
	if r, ok := c.(ReadingClock); ok {
		return r.Read()
	}
	now := c.Now().UnixNano()
	return Reading{Wall: now, Mono: now, MaxError: time.Millisecond}
}

// defaultMaxError is what a clock that the kernel calls synchronised is believed to be off by at most.
const defaultMaxError = 100 * time.Millisecond

// SystemClock is the machine's clock.
type SystemClock struct {
	// MaxError is what the operator vouches for: the clock is never off by more. 0: the kernel's word, see TimeConfig.
	MaxError time.Duration
}

// Now returns the time of day.
func (SystemClock) Now() time.Time { return time.Now() }

// Read returns the time of day with what the kernel says about it. A synchronised clock's error is the kernel's bound, or
// MaxError where that is smaller; that of another is MaxError if it is set, and otherwise the kernel's, which is seconds.
func (c SystemClock) Read() Reading {
	r := kernelReading()
	limit := c.MaxError
	if limit == 0 && !r.Unsynchronised {
		limit = defaultMaxError
	}
	if limit != 0 {
		r.MaxError = min(r.MaxError, limit)
	}
	return r
}

// TestClock is a clock that can be moved and frozen, for ledgers whose genesis says test. The zero value runs with the
// machine's clock. It is safe for concurrent use; the nodes of a development cluster share one.
type TestClock struct {
	mu     sync.Mutex
	offset time.Duration
	frozen time.Time // zero while it runs
}

// Now returns the clock's time.
func (c *TestClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nowLocked()
}

func (c *TestClock) nowLocked() time.Time {
	if !c.frozen.IsZero() {
		return c.frozen
	}
	return time.Now().Add(c.offset)
}

// Read returns the clock's time, which is exact by definition: whoever moves it moves what is true.
func (c *TestClock) Read() Reading {
	now := c.Now().UnixNano()
	return Reading{Wall: now, Mono: now, MaxError: time.Millisecond}
}

// Advance moves the clock forward by d, which is not negative, and returns the new time.
func (c *TestClock) Advance(d time.Duration) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.frozen.IsZero() {
		c.offset += d
	} else {
		c.frozen = c.frozen.Add(d)
	}
	return c.nowLocked()
}

// Freeze stops the clock, Thaw lets it run on from where it stands.
func (c *TestClock) Freeze() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.frozen = c.nowLocked()
}

// Thaw lets a frozen clock run on.
func (c *TestClock) Thaw() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.frozen.IsZero() {
		c.offset = time.Until(c.frozen)
		c.frozen = time.Time{}
	}
}

// Frozen says whether the clock stands still.
func (c *TestClock) Frozen() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.frozen.IsZero()
}

// Setting returns how far the running clock is ahead of the system clock, and the Unix time at which
// it is frozen, or 0. Both are in nanoseconds.
func (c *TestClock) Setting() (offset, frozen int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.frozen.IsZero() {
		frozen = c.frozen.UnixNano()
	}
	return int64(c.offset), frozen
}

// Set makes the clock a copy of the one whose [TestClock.Setting] is given.
func (c *TestClock) Set(offset, frozen int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.offset, c.frozen = time.Duration(offset), time.Time{}
	if frozen != 0 {
		c.frozen = time.Unix(0, frozen)
	}
}
