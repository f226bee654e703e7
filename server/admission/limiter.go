package admission

import (
	"fmt"
	"sync"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
)

// What holds for a tenant for which nothing is set.
const (
	DefaultEventsPerSecond = 100_000
	DefaultBytesPerSecond  = 256 << 20
	DefaultCalls           = 1024

	pollsPerCall = 4    // long polls that may wait, per concurrent call that a tenant is allowed
	withdrawals  = 10   // a second, that a tenant may send beyond its rate
	burstSeconds = 2    // what a tenant has not used for so long it may use at once
	maxBuckets   = 8192 // tenants whose use is remembered; those that have used nothing lately are forgotten first
)

// orElse fills in from d what is zero.
func orElse(l, d ledger.TenantLimits) ledger.TenantLimits {
	// A burst that goes with another rate says nothing about this one.
	if l.Burst == 0 && l.EventsPerSecond == 0 {
		l.Burst = d.Burst
	}
	for _, f := range [...]struct{ v, d *int64 }{{&l.EventsPerSecond, &d.EventsPerSecond}, {&l.BytesPerSecond, &d.BytesPerSecond}, {&l.Calls, &d.Calls}} {
		if *f.v == 0 {
			*f.v = *f.d
		}
	}
	return l
}

// Burst is how many events a tenant that has rested may send at once.
func Burst(l ledger.TenantLimits) float64 {
	if l.Burst > 0 {
		return float64(l.Burst)
	}
	return full(l.EventsPerSecond)
}

// Limiter holds tenants to their rates and to their calls under way. What one has used up is no other's.
type Limiter struct {
	standard ledger.TenantLimits
	special  map[nhi.ID]ledger.TenantLimits
	logged   func(tenant nhi.ID) ledger.TenantLimits // what the log has set, as far as this node has applied
	now      func() time.Time

	mu      sync.Mutex
	buckets map[nhi.ID]*bucket // guarded by mu
	calls   map[nhi.ID]calls   // guarded by mu
	polls   map[nhi.ID]int64   // guarded by mu; long polls that wait
	refused uint64             // guarded by mu; for the metric
}

// calls are those of a tenant that are under way.
type calls struct{ all, lasting int }

// bucket is what a tenant may still use, as of a time. It goes below zero by the last thing that was let in, so that a submission
// larger than a burst is not refused for ever.
type bucket struct {
	events, bytes float64
	withdrawals   float64
	at            time.Time
}

// NewLimiter returns one that holds tenants to what the log has set for them, else to what is special to them, else to the standard.
func NewLimiter(standard ledger.TenantLimits, special map[nhi.ID]ledger.TenantLimits, logged func(nhi.ID) ledger.TenantLimits, now func() time.Time) *Limiter {
	standard = orElse(standard, ledger.TenantLimits{EventsPerSecond: DefaultEventsPerSecond, BytesPerSecond: DefaultBytesPerSecond, Calls: DefaultCalls})
	l := &Limiter{standard: standard, special: make(map[nhi.ID]ledger.TenantLimits), logged: logged, now: now, buckets: make(map[nhi.ID]*bucket), calls: make(map[nhi.ID]calls)}
	l.polls = make(map[nhi.ID]int64)
	for id, s := range special {
		l.special[id] = orElse(s, standard)
	}
	return l
}

// Limits are those that hold for a tenant now.
func (l *Limiter) Limits(tenant nhi.ID) ledger.TenantLimits {
	return l.Over(tenant, l.logged(tenant))
}

// Over are the limits that hold for a tenant for which the log has set these.
func (l *Limiter) Over(tenant nhi.ID, set ledger.TenantLimits) ledger.TenantLimits {
	configured, ok := l.special[tenant]
	if !ok {
		configured = l.standard
	}
	return orElse(set, configured)
}

// Take lets a submission in, or says when to come again. Beyond the rate it asks whether the submission only takes authority away: a few of
// these get in, so that a flood does not keep out what ends it.
func (l *Limiter) Take(tenant nhi.ID, events, bytes int, withdraws func() bool) error {
	lim, now := l.Limits(tenant), l.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.buckets[tenant]
	if b == nil {
		if len(l.buckets) >= maxBuckets {
			l.forget(now)
		}
		b = &bucket{events: Burst(lim), bytes: full(lim.BytesPerSecond), withdrawals: full(withdrawals), at: now}
		l.buckets[tenant] = b
	}
	b.fill(lim, now)
	wait := max(untilPositive(b.events, lim.EventsPerSecond), untilPositive(b.bytes, lim.BytesPerSecond))
	if wait > 0 && b.withdrawals >= 1 && withdraws() {
		b.withdrawals--
		return nil
	}
	if wait > 0 {
		l.refused++
		return &Refusal{
			Full: true, Message: fmt.Sprintf("tenant rate limit exceeded: %d events and %d bytes per second", lim.EventsPerSecond, lim.BytesPerSecond),
			Hint: "retry after the delay with the same event IDs", After: max(wait, 10*time.Millisecond),
		}
	}
	if lim.EventsPerSecond >= 0 {
		b.events -= float64(events)
	}
	if lim.BytesPerSecond >= 0 {
		b.bytes -= float64(bytes)
	}
	return nil
}

// full is what a full bucket holds.
func full(rate int64) float64 { return burstSeconds * float64(rate) }

func (b *bucket) fill(lim ledger.TenantLimits, now time.Time) {
	passed := max(now.Sub(b.at), 0).Seconds()
	b.at = now
	b.events = filled(b.events, passed, lim.EventsPerSecond, Burst(lim))
	b.bytes = filled(b.bytes, passed, lim.BytesPerSecond, full(lim.BytesPerSecond))
	b.withdrawals = filled(b.withdrawals, passed, withdrawals, full(withdrawals))
}

// filled is what is left after a time. Without a bound nothing is used up: a bound that comes later begins anew.
func filled(left, seconds float64, rate int64, most float64) float64 {
	if rate < 0 {
		return 0
	}
	return min(left+seconds*float64(rate), most)
}

// untilPositive is how long it takes until something is left; 0 if something is, or nothing is bounded.
func untilPositive(left float64, rate int64) time.Duration {
	if left > 0 || rate < 0 {
		return 0
	}
	return time.Duration((1 - left) / float64(rate) * float64(time.Second))
}

// forget drops the buckets that have been full again for long; if there are none, all: a tenant gains one burst by that.
func (l *Limiter) forget(now time.Time) {
	for id, b := range l.buckets {
		if now.Sub(b.at) > burstSeconds*time.Second {
			delete(l.buckets, id)
		}
	}
	if len(l.buckets) >= maxBuckets {
		clear(l.buckets)
	}
}

// Enter counts a call under way; leave is to be called once when it has ended. Those that last, because somebody follows something, take at most
// half of a tenant's places: who watches does not keep out who asks.
func (l *Limiter) Enter(tenant nhi.ID, lasting bool) (leave func(), err error) {
	lim := l.Limits(tenant).Calls
	count := func(by int) {
		c := l.calls[tenant]
		if c.all += by; lasting {
			c.lasting += by
		}
		if l.calls[tenant] = c; c.all <= 0 {
			delete(l.calls, tenant)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if lim >= 0 {
		under := l.calls[tenant]
		if int64(under.all) >= lim {
			l.refused++
			return nil, &Refusal{
				Full: true, Message: fmt.Sprintf("tenant has reached its limit of %d concurrent calls", lim),
				Hint: "retry after other calls finish, or use another node",
			}
		}
		if most := max(lim/2, 1); lasting && int64(under.lasting) >= most {
			l.refused++
			return nil, &Refusal{
				Full: true, Message: fmt.Sprintf("tenant has reached its limit of %d open streams", most),
				Hint: "close some streams, or use another node",
			}
		}
	}
	count(1)
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		count(-1)
	}, nil
}

// Wait counts a long poll that waits. Polls have their own limit, so they cannot keep out other
// calls. The caller must call leave once.
func (l *Limiter) Wait(tenant nhi.ID) (leave func(), err error) {
	calls := l.Limits(tenant).Calls
	l.mu.Lock()
	defer l.mu.Unlock()
	if waiting := l.polls[tenant]; calls >= 0 && waiting/pollsPerCall >= calls {
		l.refused++
		return nil, &Refusal{
			Full: true, Message: fmt.Sprintf("tenant has reached its limit of %d waiting receivers", calls*pollsPerCall),
			Hint: "use another node, or raise the tenant's limit of concurrent calls",
		}
	}
	l.polls[tenant]++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.polls[tenant]--; l.polls[tenant] == 0 {
			delete(l.polls, tenant)
		}
	}, nil
}

// Refusals is how many submissions and calls were refused.
func (l *Limiter) Refusals() float64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return float64(l.refused)
}
