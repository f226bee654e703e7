package enforce

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
)

// DefaultSpool is how many bytes of reports may wait for the ledger.
const DefaultSpool = 64 << 20

// Errors of reports.
var (
	// ErrSpoolFull means that so much waits for the ledger already that nothing was kept of this.
	ErrSpoolFull = errors.New("spool is full: too many reports are waiting for the ledger")
	// ErrNoJournal means that the enforcer has nowhere to keep what it is told.
	ErrNoJournal = errors.New("enforcer needs a journal to store reports")
)

// Report says that n units were used although nothing was held for them, such as while the ledger was away. Once it returns nil they are on
// disk, signed, and the ledger learns of them once, whatever crashes. Units that a lease has are taken from it; others are recorded as having
// happened, which no quota refuses. A refusal by policy or for want of authority is logged, and Status counts it. With an error nothing was kept.
func (b *Budget) Report(ctx context.Context, n uint64) error {
	return b.report(ctx.Done(), n)
}

func (b *Budget) report(giveUp <-chan struct{}, n uint64) error {
	if b.slot == noSlot {
		return b.err
	}
	if b.take(n) {
		return nil
	}
	p := b.pool
	body, err := kind.UsageBody{Quantities: []verify.Quantity{{Meter: p.meter, N: n}}, Dims: p.dimensions()[b.slot], Happened: true}.Encode()
	if err != nil {
		return &DeniedError{Meter: p.meter, Outcome: verify.OutcomeInvalid, Refusal: kind.Refusal{Hint: err.Error()}}
	}
	// What is left of a lease that is too small goes back first, so that the report uses it up.
	if l := p.lease.Load(); l != nil && n > l.remaining() && !p.e.away(p.e.now()) && p.lease.CompareAndSwap(l, nil) {
		p.e.held.stopped.add(opening{p, l})
		p.e.todo.signal()
	}
	return p.e.keep(giveUp, &note{event: Event{Kind: kind.Usage, Account: p.account, Body: body}})
}

// note is what has to be on disk before whoever wrote it goes on: a report, or what a hold came to beyond itself.
type note struct {
	event Event
	lease *lease     // instead of the event: its row in the journal has to cover what was spent
	done  chan error // takes one
}

// keep returns when a note is on disk. A note that is given up before it was looked at is not kept.
func (e *Enforcer) keep(giveUp <-chan struct{}, n *note) error {
	if e.cfg.Journal == "" {
		return ErrNoJournal
	}
	n.done = make(chan error, 1)
	e.notes.add(n)
	err := ErrClosed
	select {
	case err := <-n.done:
		return err
	case <-e.ended:
	case <-giveUp:
		err = context.Canceled
	}
	if e.notes.remove(n) {
		return fmt.Errorf("keep report: %w", err)
	}
	return <-n.done
}

// backlog is how much waits for the ledger.
type backlog struct {
	mu      sync.Mutex
	events  int   // guarded by mu
	bytes   int64 // guarded by mu
	since   int64 // guarded by mu; when the oldest was reported, Unix ns
	refused int   // guarded by mu
}

// fits counts a request, if there is room for it.
func (b *backlog) fits(r *signed, most int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.bytes+int64(len(r.Bytes)) > most {
		return false
	}
	if b.events == 0 {
		b.since = r.Time
	}
	b.events += len(r.Events)
	b.bytes += int64(len(r.Bytes))
	return true
}

// gone takes a request out of the count; next is the one that is the oldest now, if there is one.
func (b *backlog) gone(r, next *signed, refused int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.events -= len(r.Events)
	b.bytes -= int64(len(r.Bytes))
	b.refused += refused
	if next != nil {
		b.since = next.Time
	}
}

func (b *backlog) empty() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.events == 0
}

// keepNotes writes notes down. All that have come while the disk was busy go there under one signature, in one piece.
func (e *Enforcer) keepNotes(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-e.notes.wake:
		}
		if err := e.writeNotes(e.notes.take()); err != nil {
			return err
		}
	}
}

func (e *Enforcer) writeNotes(notes []*note) error {
	marks := make(map[*lease]uint64)
	var events []*note
	var kept []*note
	for _, n := range notes {
		if n.lease != nil {
			marks[n.lease] = n.lease.mark.Load()
			kept = append(kept, n)
		} else {
			events = append(events, n)
		}
	}
	var requests []*signed
	for len(events) > 0 {
		part := events[:fitting(len(events), func(i int) *Event { return &events[i].event })]
		events = events[len(part):]
		r, err := e.signReports(part)
		if err == nil && !e.backlog.fits(r, e.cfg.Spool) {
			err = ErrSpoolFull
		}
		if err != nil {
			for _, n := range part {
				n.done <- err
			}
			continue
		}
		requests, kept = append(requests, r), append(kept, part...)
	}
	err := e.journal.keep(requests, marks)
	for _, n := range kept {
		n.done <- err
	}
	return err
}

func (e *Enforcer) signReports(notes []*note) (*signed, error) {
	r := &signed{Time: time.Now().UnixNano()}
	for _, n := range notes {
		r.Events = append(r.Events, n.event)
	}
	var err error
	if r.Bytes, err = e.cfg.Ledger.Sign(r.Events); err != nil {
		return nil, fmt.Errorf("sign reports: %w", err)
	}
	return r, nil
}

// sendReports has the oldest reports decided. If we crash before the journal forgets them, they are sent again and get the same answers.
func (e *Enforcer) sendReports(ctx context.Context) error {
	if e.journal == nil || e.backlog.empty() {
		return nil
	}
	seq, r, err := e.journal.oldest()
	if err != nil || r == nil {
		return err
	}
	results, err := e.send(ctx, r.Bytes, len(r.Events))
	if err != nil {
		return err
	}
	refused := 0
	var asks []*note
	for i, res := range results {
		if res.Outcome.Accepted() {
			continue
		}
		ev := r.Events[i]
		b, err := kind.DecodeUsageBody(ev.Body)
		if err != nil {
			return fmt.Errorf("read report in the journal: %w", err)
		}
		reason := ""
		if why, err := kind.DecodeRefusal(res.Detail); err == nil {
			reason = why.Hint
		}
		if tooNew := b.First(); tooNew != nil && reason == tooNew.Error() { // at feature level 1 usage can only be asked for
			b.Happened = false
			if ev.Body, err = b.Encode(); err != nil {
				return err
			}
			asks = append(asks, &note{event: ev})
			continue
		}
		refused++
		e.cfg.Logger.Error("ledger does not take a report", "account", ev.Account, "meter", b.Quantities[0].Meter, "n", b.Quantities[0].N, "dims", b.Dims,
			"outcome", res.Outcome.String(), "reason", reason)
	}
	var instead *signed
	if len(asks) > 0 {
		if instead, err = e.signReports(asks); err != nil {
			return err
		}
		instead.Time = r.Time
		e.backlog.fits(instead, math.MaxInt64)
	}
	next, err := e.journal.forget(seq, instead)
	if err != nil {
		return err
	}
	e.backlog.gone(r, next, refused)
	return nil
}

// Status is what an enforcer knows of itself.
type Status struct {
	Reports int           // that wait for the ledger
	Bytes   int64         // that they take on disk
	Age     time.Duration // of the oldest of them
	Refused int           // reports that the ledger has not taken, since the start
	Away    bool          // whether the ledger has not been reached for longer than a change of leaders takes

	Listening bool   // whether recalls are heard; an enforcer connects with its first lease
	Recalled  uint64 // leases, since the start
}

// Status says how much waits for the ledger, and since when.
func (e *Enforcer) Status() Status {
	b := &e.backlog
	b.mu.Lock()
	defer b.mu.Unlock()
	s := Status{Reports: b.events, Bytes: b.bytes, Refused: b.refused, Away: e.away(e.now()), Listening: e.held.listening.Load(), Recalled: e.held.recalled.Load()}
	if b.events > 0 {
		s.Age = max(time.Since(time.Unix(0, b.since)), 0)
	}
	return s
}
