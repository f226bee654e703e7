package outbox

import (
	"cmp"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
)

// undeliverableRounds is how often a whole route must fail before Config.Undeliverable is called.
const undeliverableRounds = 3

// backoff is the delay after each failed round. The last one repeats.
var backoff = [...]time.Duration{time.Second, 5 * time.Second, 30 * time.Second, 2 * time.Minute, 10 * time.Minute, 30 * time.Minute, time.Hour}

func (m *Message) backoff() int64 { return int64(backoff[min(int(m.Rounds), len(backoff)-1)]) }

// patience is how long a whole route must fail before Config.Undeliverable is called.
func (m *Message) patience() int64 { return (m.Until - m.Created) / 4 }

// reportable reports whether Config.Undeliverable can still be called for the message.
func (m *Message) reportable() bool { return m.Required && len(m.Reached) == 0 }

// retry moves a message that was not delivered to the next channel of its route at once, or after a
// delay to the first.
func (o *Outbox) retry(x *txn, at int64, channel string, r *Result, m *Message) {
	m.Take, m.TakeTime = 0, 0
	for _, id := range r.Reached {
		if !slices.Contains(m.Reached, id) {
			m.Reached = append(m.Reached, id)
		}
	}
	if r.RateLimited && !r.FailOver {
		x.write(putMessage(channel, r.Message, m))
		return
	}
	next := slices.Index(m.Route, channel) + 1
	if r.Permanent {
		next--
		m.Route = slices.Delete(m.Route, next, next+1)
	}
	var due int64
	var failed bool
	if x.Active() >= level.Resilience {
		next, due, failed = reschedule(x, at, channel, next, r, m)
	} else {
		next, due, failed = rescheduleV3(at, next, r, m)
	}
	if m.reportable() && failed {
		m.Required = false
		d := o.cfg.Undeliverable(x, at, m)
		x.add(d.Writes...)
		x.decision.Timers, x.decision.Leaves = append(x.decision.Timers, d.Timers...), append(x.decision.Leaves, d.Leaves...)
	}
	if len(m.Route) == 0 || due >= m.Until {
		x.updateStatus(channel, func(s *Status) { s.Dropped++ })
		finish(x, channel, r.Message, m)
		return
	}
	x.add(ledger.Write{Table: TableMessage, Key: messageKey(channel, r.Message), Delete: true}, putMessage(m.Route[next], newRef(due, m.ID), m))
}

// reschedule returns a message's next position in its route, starting at next, its due time there,
// and whether it is undeliverable.
func reschedule(v ledger.View, at int64, channel string, next int, r *Result, m *Message) (_ int, due int64, failed bool) {
	if len(m.Route) == 0 {
		return 0, at, true
	}
	if r.RateLimited {
		m.Limited, m.Diverted = true, at
	}
	hasRoom := func(name string) bool { return name == channel || GetStatus(v, name).Backlog < MaxBacklog }
	if i := slices.IndexFunc(m.Route[next:], hasRoom); i >= 0 {
		return next + i, m.Created, false // due at once, and in the order of creation
	}
	next = max(slices.IndexFunc(m.Route, hasRoom), 0)
	if m.Limited {
		// The message gets its place back, ahead of later ones about its subject. The worker paces it.
		m.Limited, m.Rounds, m.FailingSince = false, 0, 0
		return next, m.Created, false
	}
	delay := m.backoff()
	m.Rounds++
	m.FailingSince = cmp.Or(m.FailingSince, at)
	// A channel that is rate limited or full is not down, so the patience starts again.
	for _, name := range m.Route {
		m.FailingSince = max(m.FailingSince, GetStatus(v, name).LimitedUntil)
		if !hasRoom(name) {
			m.FailingSince = max(m.FailingSince, at)
		}
	}
	left := m.FailingSince + m.patience() - at
	if left > 0 && m.reportable() {
		delay = min(delay, left)
	}
	failed = left <= 0 && m.Rounds >= undeliverableRounds
	return next, at + max(delay, r.RetryAfter), failed
}

// rescheduleV3 is reschedule below level.Resilience. It has no patience.
func rescheduleV3(at int64, next int, r *Result, m *Message) (_ int, due int64, failed bool) {
	due = at
	if next == len(m.Route) {
		due += max(m.backoff(), r.RetryAfter)
		next = 0
		m.Rounds++
	}
	givenUp := len(m.Route) == 0 || due >= m.Until
	return next, due, givenUp || m.Rounds >= undeliverableRounds || due-at > int64(backoff[undeliverableRounds-2])
}
