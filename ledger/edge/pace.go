package edge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
)

// What waits is bounded by time: a node that takes more than it can commit within paceTarget answers nobody in time. How many
// events that is depends on the machine, its disk and the network, so the node finds out: by Little's law, what was under way
// when a call was taken, times the target, divided by how long the call took. How far a quorum is comes on top of the target, for
// that is no queue: what small calls take that have nothing beside them, the quickest of the last few. No call that reaches a quorum is
// quicker than that, so what a slow time (an election, a disk that stalls) has taught is forgotten with the first calls that are.
const (
	paceTarget = 180 * time.Millisecond // from a call's request being here to its answer; longer than that, and the node takes less
	paceEasy   = paceTarget / 2         // shorter than that, and it takes more, if it had to refuse anybody
	paceFirst  = 4 << 10                // events under way that a node takes before it knows better
	paceLeast  = 1 << 10
	paceSmall  = 16                     // events of a call that shows how far it is to a quorum
	paceLone   = 8                      // such calls, the quickest of which does
	paceFar    = 400 * time.Millisecond // and no quorum is farther: round the world and two disks
	paceMost   = 64 << 10

	// A place that was set aside for a request that is still to be read is given back after so long: a client that sends slowly
	// keeps none from others.
	paceReading = 250 * time.Millisecond

	paceShortest = 20 * time.Millisecond // delays that refused callers are told
	paceLongest  = time.Second
	paceTenants  = 8192 // whose sizes of calls are remembered
)

// errPanicked stands for what became of a call that panicked.
var errPanicked = errors.New("panicked")

// BusyError refuses a call because the node has as much under way as it can commit in time. It matches ErrPushback.
type BusyError struct{ After time.Duration }

func (e *BusyError) Error() string {
	return "the node is overloaded: too many events in flight"
}

// Is makes the error match ErrPushback.
func (e *BusyError) Is(target error) bool { return target == ErrPushback }

// pace decides which calls a node takes. A follower has one too: what the leader pushes back counts as too slow.
type pace struct {
	mu      sync.Mutex
	limit   int               // guarded by mu; events under way that the node takes
	total   int               // guarded by mu; events under way
	active  int               // guarded by mu; tenants with events under way
	tenants map[nhi.ID]*share // guarded by mu
	pressed bool              // guarded by mu; somebody was refused since the limit last changed
	changed time.Time         // guarded by mu; when that was
	took    time.Duration     // guarded by mu; by the last call
	floor   time.Duration     // guarded by mu; how far it is to a quorum
	quick   time.Duration     // guarded by mu; the quickest call since lone was 0, paceFar at most
	lone    int               // guarded by mu; small calls with nothing beside them since the floor was last set by them
	refused uint64            // guarded by mu; calls
}

// share is what one tenant has under way. Guarded by pace.mu.
type share struct {
	events int
	size   int       // of its calls, lately
	until  time.Time // the leader has told it to wait
}

func newPace() *pace {
	return &pace{limit: paceFirst, quick: paceFar, tenants: make(map[nhi.ID]*share)}
}

// ticket is a call's place. What it holds is guarded by pace.mu.
type ticket struct {
	tenant nhi.ID
	events int
	taken  bool // the call's request is here
	ended  bool
}

type ticketKey struct{}

func (p *pace) share(tenant nhi.ID) *share {
	sh := p.tenants[tenant]
	if sh == nil {
		if len(p.tenants) >= paceTenants {
			for id, s := range p.tenants {
				if s.events == 0 {
					delete(p.tenants, id)
				}
			}
		}
		sh = &share{size: 1}
		p.tenants[tenant] = sh
	}
	return sh
}

// add changes what is under way.
func (p *pace) add(sh *share, events int) {
	before := sh.events > 0
	sh.events += events
	p.total += events
	switch after := sh.events > 0; {
	case after && !before:
		p.active++
	case before && !after:
		p.active--
	}
}

// fits says whether so many further events can be taken: what a tenant has nothing beside of always can, and so can what is within
// its share of the node.
func (p *pace) fits(sh *share, events int) bool {
	return sh.events == 0 || p.total+events <= p.limit || sh.events+events <= p.limit/max(p.active, 1)
}

func (p *pace) busy(now, until time.Time) error {
	p.pressed = true
	p.refused++
	after := p.took / 2
	if d := until.Sub(now); d > after {
		after = d
	}
	return fmt.Errorf("submit: %w", &BusyError{After: min(max(after, paceShortest), paceLongest)})
}

// reserve sets a place aside for a call whose request is still to be read, as large as the tenant's calls were lately. While the
// node is far from busy nothing is set aside.
func (p *pace) reserve(tenant nhi.ID) (*ticket, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	sh, now := p.share(tenant), time.Now()
	t := &ticket{tenant: tenant}
	switch {
	case now.Before(sh.until):
		return nil, p.busy(now, sh.until)
	case p.total+sh.size <= p.limit/2:
	case !p.fits(sh, sh.size):
		return nil, p.busy(now, now)
	default:
		t.events = sh.size
		p.add(sh, t.events)
		time.AfterFunc(paceReading, func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			if !t.taken && !t.ended {
				p.put(t)
			}
		})
	}
	return t, nil
}

// put gives back what a ticket holds.
func (p *pace) put(t *ticket) {
	if t.events > 0 {
		p.add(p.share(t.tenant), -t.events)
		t.events = 0
	}
}

// end ends a call, whether or not it was taken.
func (p *pace) end(t *ticket) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.put(t)
	t.ended = true
}

// take takes a call of so many events or refuses it. done is to be called once with what became of the call, and whether anything of it was
// committed.
func (p *pace) take(t *ticket, tenant nhi.ID, events int) (done func(committed bool, err error), err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t == nil || t.tenant != tenant || t.taken || t.ended {
		t = &ticket{tenant: tenant}
	}
	p.put(t)
	sh, now := p.share(tenant), time.Now()
	sh.size = max((sh.size+events)/2, 1)
	if now.Before(sh.until) {
		return nil, p.busy(now, sh.until)
	}
	if !p.fits(sh, events) {
		return nil, p.busy(now, now)
	}
	t.taken, t.events = true, events
	p.add(sh, events)
	ahead := p.total // this call included
	alone := ahead == events && events <= paceSmall
	return func(committed bool, err error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.put(t)
		if committed {
			p.distance(time.Since(now), alone)
		}
		p.learn(sh, now, ahead, err)
	}, nil
}

// distance learns from a call that has reached a quorum and come back: the quorum is not farther than that.
func (p *pace) distance(took time.Duration, alone bool) {
	p.floor, p.quick = min(p.floor, took), min(p.quick, took)
	if !alone {
		return
	}
	if p.lone++; p.lone == paceLone {
		p.floor, p.quick, p.lone = p.quick, paceFar, 0
	}
}

// learn changes the limit by what became of a call that was taken at a time, with so many events under way.
func (p *pace) learn(sh *share, taken time.Time, ahead int, err error) {
	now := time.Now()
	took := now.Sub(taken)
	limit := p.limit
	var leader *BusyError
	var refusals *RefusalsError
	switch {
	case errors.As(err, &leader):
		sh.until = now.Add(min(leader.After, paceLongest))
		limit = min(limit, ahead/2)
	case errors.As(err, &refusals):
		return
	case errors.Is(err, ErrPushback):
		limit = min(limit, ahead/2)
	case err != nil:
		return // says nothing about how fast the node is
	default:
		p.took = took
		little := int(min(float64(ahead)*float64(p.floor+paceTarget)/max(float64(took), 1), paceMost))
		if took > p.floor+paceTarget {
			limit = min(limit, little)
		} else if took < p.floor+paceEasy && p.pressed {
			limit = max(limit, min(limit+limit/2, little))
		}
	}
	// One step for what was taken since the last one.
	if limit = min(max(limit, paceLeast), paceMost); limit != p.limit && taken.After(p.changed) {
		p.limit, p.changed, p.pressed = limit, now, false
	}
}

// Reserve sets a place aside for a call of a tenant, before its request is read: who cannot be served in time learns so before the
// node has spent anything on it. The call is submitted under the context that is returned; end is to be called once, when the call
// has ended. Errors match ErrPushback.
func (e *Edge) Reserve(ctx context.Context, tenant nhi.ID) (_ context.Context, end func(), err error) {
	t, err := e.pace.reserve(tenant)
	if err != nil {
		return nil, nil, err
	}
	return context.WithValue(ctx, ticketKey{}, t), func() { e.pace.end(t) }, nil
}

// paced takes a call, or refuses it, and calls fn.
func (e *Edge) paced(ctx context.Context, tenant nhi.ID, subs []Submission, fn func() ([]Result, error)) (results []Result, err error) {
	events := 0
	for i := range subs {
		events += len(subs[i].Envelope.Payloads)
	}
	t, _ := ctx.Value(ticketKey{}).(*ticket)
	done, err := e.pace.take(t, tenant, events)
	if err != nil {
		return nil, err
	}
	// A panic ends a call too, which then says nothing about how fast the node is.
	err, committed := errPanicked, false
	defer func() { done(committed, err) }()
	results, err = fn()
	committed = slices.ContainsFunc(results, func(r Result) bool { return r.State == ledger.Sequenced })
	return results, err
}

// Pace says how much is under way on this node, how much it takes at the moment, in events, of how many tenants that is, and how many
// calls it has refused to stay within it.
func (e *Edge) Pace() (underWay, limit, tenants int, refused uint64) {
	p := e.pace
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.total, p.limit, p.active, p.refused
}
