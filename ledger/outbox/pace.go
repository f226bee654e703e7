package outbox

import (
	"slices"
	"time"
)

const (
	// minPause doubles with each consecutive rate limit up to maxPause. A longer Retry-After wins.
	minPause = time.Second
	maxPause = time.Minute
	// shortPause is the longest pause that a new message waits out instead of failing over.
	shortPause = 5 * time.Second
	// divertInterval is how long any message waits on a paused channel before it tries the others.
	divertInterval = time.Minute
)

// class is a kind of work that a provider can limit separately.
type class int

const (
	classNew    class = iota // the subject has no receipts
	classUrgent              // it has receipts, and Config.Urgent holds
	classUpdate
	classes
)

// pause is a provider's last refusal. Times are in nanoseconds.
type pause struct {
	until   int64
	length  time.Duration
	strikes int // consecutive rate limits
	reason  string
}

// pace is what the leader remembers about a channel's provider. A new leader learns it again.
type pace struct {
	config  uint64 // Channel.Index
	limits  [classes]pause
	timeout pause
}

// reset forgets everything if the channel's configuration has changed.
func (p *pace) reset(c Channel) {
	if p.config != c.Index {
		*p = pace{config: c.Index}
	}
}

// limitedUntil returns the end of the last rate limit.
func (p *pace) limitedUntil() (until int64) {
	for _, limit := range p.limits {
		until = max(until, limit.until)
	}
	return until
}

func (p *pace) paused(now int64) bool { return now < max(p.limitedUntil(), p.timeout.until) }

// limit pauses a class, or all classes if the error has no scope.
func (p *pace) limit(c class, e *SendError, reason string, now int64) {
	strikes := p.limits[c].strikes
	length := min(max(e.RetryAfter, min(minPause<<min(strikes, 16), maxPause)), MaxRetryAfter)
	for i := range classes {
		if i == c || e.Scope == "" {
			p.limits[i] = pause{until: max(p.limits[i].until, now+int64(length)), length: length, strikes: strikes + 1, reason: reason}
		}
	}
}

// succeeded restarts the growth of pauses.
func (p *pace) succeeded(c class) {
	p.limits[c].strikes, p.timeout = 0, pause{}
}

// action is what the worker does with a due message.
type action int

const (
	actSend   action = iota
	actHold          // leave it in the queue, with all later messages about its subject
	actDivert        // the channel is rate limited; try the next one
	actBypass        // the channel has just timed out; try the next one
)

// plan decides what to do with a due message.
func (p *pace) plan(j *job) action {
	m, limit := &j.Message, p.limits[j.class]
	switch {
	case m.Topic == KindTest, j.disabled:
		return actSend
	case j.now < limit.until:
		long := limit.length > shortPause && m.Diverted == 0
		if len(m.Route) > 1 && (long || j.now-max(m.Created, m.Diverted) >= int64(divertInterval)) {
			return actDivert
		}
		return actHold
	case j.now < p.timeout.until && m.Rounds == 0 && m.Diverted == 0 && !j.endsRound():
		// A backlog fails over without a timeout per message. Later rounds make real attempts.
		return actBypass
	}
	return actSend
}

// endsRound reports whether the job's channel is the last of its route.
func (j *job) endsRound() bool {
	return slices.Index(j.Message.Route, j.Channel.Name) == len(j.Message.Route)-1
}
