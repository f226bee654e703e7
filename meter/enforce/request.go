package enforce

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/creto-systems/creto/meter/kind"
)

// request is events that were signed, and what follows from each answer.
type request struct {
	seq   uint64 // in the journal
	bytes []byte
	jobs  []job
	sent  int64 // when it was first sent: leases count from here
}

// job is an event and what its result means.
type job struct {
	event Event
	done  func(r *Result, sent int64, c *change)
}

// change is what the answers to a request change: first in the journal, then here.
type change struct {
	opened []opening
	closed []uint64 // leases
	after  []func()
}

type opening struct {
	pool  *pool
	lease *lease
}

func (j *job) rank() int {
	if j.event.Kind == kind.Reserve {
		return 1
	}
	return 0
}

// decide has jobs decided, in as many requests as it takes. What the end of ctx leaves is for the next call.
func (e *Enforcer) decide(ctx context.Context, jobs []job) error {
	e.rest = append(e.rest, jobs...)
	for len(e.rest) > 0 {
		n := fitting(len(e.rest), func(i int) *Event { return &e.rest[i].event })
		part := e.rest[:n]
		e.rest = e.rest[n:]
		events := make([]Event, n)
		for i := range part {
			events[i] = part[i].event
		}
		r := &request{jobs: part}
		var err error
		if r.bytes, err = e.cfg.Ledger.Sign(events); err != nil {
			return fmt.Errorf("sign request: %w", err)
		}
		if r.seq, err = e.journal.begin(events, r.bytes); err != nil {
			return err
		}
		e.pending = r
		e.held.forgetEarly()
		if err := e.deliver(ctx); err != nil {
			return err
		}
	}
	e.rest = nil
	return nil
}

// fitting says how many of n events go into one request: one at least.
func fitting(n int, event func(i int) *Event) int {
	size := 0
	for i := range n {
		if size += len(event(i).Body); i > 0 && size > maxBodies || i == maxEvents {
			return i
		}
	}
	return n
}

// deliver sends the pending request until it is answered, and does what the answers say. If we crash before the journal has them,
// the next run sends the same request and gets the same answers.
func (e *Enforcer) deliver(ctx context.Context) error {
	r := e.pending
	if r == nil {
		return nil
	}
	if r.sent == 0 {
		r.sent = e.now()
	}
	results, err := e.send(ctx, r.bytes, len(r.jobs))
	if err != nil {
		return err
	}
	var c change
	for i := range r.jobs {
		r.jobs[i].done(&results[i], r.sent, &c)
	}
	if err := e.journal.end(r.seq, &c); err != nil {
		return err
	}
	e.pending = nil
	for _, o := range c.opened {
		if o.pool != nil { // else it is of an earlier run
			o.pool.install(o.lease)
		}
	}
	for _, fn := range c.after {
		fn()
	}
	return nil
}

// try is one attempt: it ends in time to know that the ledger is away before leases are over.
func (e *Enforcer) try(ctx context.Context, request []byte) ([]Result, error) {
	ctx, cancel := context.WithTimeout(ctx, tryTime)
	defer cancel()
	return e.cfg.Ledger.Send(ctx, request)
}

// send sends a request of n events until it is answered.
func (e *Enforcer) send(ctx context.Context, request []byte, n int) ([]Result, error) {
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, 2*time.Second) {
		began := e.now()
		results, err := e.try(ctx, request)
		if errors.Is(err, ErrAway) || errors.Is(err, context.DeadlineExceeded) {
			e.lost.CompareAndSwap(0, max(began, 1))
		} else { // somebody has answered, if not with results
			e.lost.Store(0)
		}
		if err == nil && len(results) != n {
			err = fmt.Errorf("%d results for %d events", len(results), n)
		}
		if err == nil {
			return results, nil
		}
		if ctx.Err() != nil {
			return nil, context.Canceled
		}
		e.cfg.Logger.Warn("ledger does not answer", "error", err, "retry", pause)
		select {
		case <-ctx.Done():
			return nil, context.Canceled
		case <-time.After(pause/2 + rand.N(pause)): // spreads retries
		}
	}
}
