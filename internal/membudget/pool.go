// Package membudget divides a listener's memory for request bodies among its callers.
package membudget

import (
	"context"
	"sync"
	"time"
)

const (
	// MaxRequests limits one caller's tickets, including those that wait.
	MaxRequests = 2048
	// MaxWait is how long a request waits for memory.
	MaxWait = 10 * time.Second
)

// Pool is a number of bytes. A caller can hold no more than it leaves free, so one caller gets at
// most half, and the next at most half of the rest.
type Pool struct {
	capacity int64

	mu       sync.Mutex
	used     int64
	callers  map[string]*load // those with open tickets
	released chan struct{}    // closed when bytes are returned; nil unless a request waits
}

type load struct {
	tickets int
	bytes   int64
	turn    sync.Mutex
}

// New returns a pool of capacity bytes.
func New(capacity int64) *Pool { return &Pool{capacity: capacity, callers: map[string]*load{}} }

// Used returns the bytes that all callers hold.
func (p *Pool) Used() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.used
}

// Ticket is the memory of one request. It must be closed once.
type Ticket struct {
	pool   *Pool
	caller string
	load   *load
	bytes  int64
}

// Admit returns an empty ticket, or nil if the caller already has MaxRequests. A client must not be
// able to choose the name of its caller.
func (p *Pool) Admit(caller string) *Ticket {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l := p.callers[caller]; l != nil && l.tickets >= MaxRequests {
		return nil
	}
	return p.open(caller)
}

// Hold charges n bytes that are already allocated, even beyond the caller's share.
func (p *Pool) Hold(caller string, n int64) *Ticket {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.open(caller)
	t.add(n)
	return t
}

// open needs the pool's lock.
func (p *Pool) open(caller string) *Ticket {
	l := p.callers[caller]
	if l == nil {
		l = new(load)
		p.callers[caller] = l
	}
	l.tickets++
	return &Ticket{pool: p, caller: caller, load: l}
}

// Take charges n more bytes, if the caller's share has them now.
func (t *Ticket) Take(n int64) bool {
	t.pool.mu.Lock()
	defer t.pool.mu.Unlock()
	ok := t.fits(n)
	if ok {
		t.add(n)
	}
	return ok
}

// Resize sets the charge to n bytes, once a request's real cost is known. To grow, it waits only
// until the caller is within its share, so requests that fill a share cannot block each other. A
// caller can therefore exceed its share by one request's growth.
func (t *Ticket) Resize(ctx context.Context, n int64) bool {
	if n > t.bytes {
		return t.wait(ctx, 0, n-t.bytes)
	}
	if n < t.bytes {
		t.Release(t.bytes - n)
	}
	return true
}

// wait charges n bytes once the caller's share has room bytes left. It gives up after MaxWait.
func (t *Ticket) wait(ctx context.Context, room, n int64) bool {
	var timeout <-chan time.Time
	for p := t.pool; ; {
		p.mu.Lock()
		if t.fits(room) {
			t.add(n)
			p.mu.Unlock()
			return true
		}
		if p.released == nil {
			p.released = make(chan struct{})
		}
		released := p.released
		p.mu.Unlock()
		if timeout == nil {
			timeout = time.After(MaxWait)
		}
		select {
		case <-released:
		case <-timeout:
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// Turn returns a lock that all of the caller's tickets share.
func (t *Ticket) Turn() sync.Locker { return &t.load.turn }

// Release returns n bytes before the request ends.
func (t *Ticket) Release(n int64) {
	t.pool.mu.Lock()
	defer t.pool.mu.Unlock()
	t.add(-n)
}

// Close returns all of the ticket's bytes.
func (t *Ticket) Close() {
	t.pool.mu.Lock()
	defer t.pool.mu.Unlock()
	t.add(-t.bytes)
	if t.load.tickets--; t.load.tickets == 0 {
		delete(t.pool.callers, t.caller)
	}
}

// fits and add need the pool's lock.
func (t *Ticket) fits(n int64) bool { return t.load.bytes+n <= t.pool.capacity-t.pool.used-n }

func (t *Ticket) add(n int64) {
	t.bytes += n
	t.load.bytes += n
	t.pool.used += n
	if n < 0 && t.pool.released != nil {
		close(t.pool.released)
		t.pool.released = nil
	}
}
