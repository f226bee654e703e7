package timekeeper

import (
	"bytes"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger/timecert"
	"github.com/creto-systems/creto/nhi"
)

// idleInterval is the longest that an idle leader goes without committing a certificate.
const idleInterval = 15 * time.Second

// Wait returns the result of a proposal once this node has applied it. If ctx ends first, the error
// matches [consensus.ErrAmbiguous].
type Wait = func(ctx context.Context) (any, error)

// proposal is the encoded command of one round.
type proposal struct {
	data    []byte
	wait    Wait // nil until Raft has accepted it
	noSpace bool // the last attempt found the disk below its reserve
}

// deferral keeps an idle leader's newest round out of the log until a request needs it. Proposals
// start under mu, so a command that is proposed after flush follows the round in the log.
// It also keeps a round that a nearly full disk has refused, for commands that may use the reserve.
type deferral struct {
	start func(data []byte) Wait

	mu     sync.Mutex
	demand bool      // a request has arrived since a round was last submitted
	held   *proposal // newer than the certificate that was in force when its round began
}

// propose starts p unless it has started. After an error, p can be proposed again.
func (d *deferral) propose(p *proposal, start func([]byte) Wait) error {
	if p.wait != nil {
		return nil
	}
	wait := start(p.data)
	// Raft refuses a proposal at once, so a canceled context is enough to find out.
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if _, err := wait(ctx); err != nil && !errors.Is(err, consensus.ErrAmbiguous) {
		p.noSpace = errors.Is(err, consensus.ErrDiskFull)
		return err
	}
	p.wait = wait
	return nil
}

// flush records a request and proposes the held round. It returns nil if there is nothing to wait for.
func (d *deferral) flush() Wait { return d.flushWith(d.start) }

func (d *deferral) flushWith(start func([]byte) Wait) Wait {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.demand = true
	if d.held == nil || d.propose(d.held, start) != nil {
		return nil
	}
	return d.held.wait
}

// settle waits for the held round if it was proposed, and then drops it.
func (d *deferral) settle(ctx context.Context) {
	var wait Wait
	d.mu.Lock()
	if d.held != nil {
		wait = d.held.wait
	}
	d.mu.Unlock()
	if wait != nil {
		ctx, cancel := context.WithTimeout(ctx, certifyWait)
		defer cancel()
		_, _ = wait(ctx) // the ledger shows the outcome
		d.drop()
	}
}

// drop discards the held round.
func (d *deferral) drop() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.held = nil
}

// dropUnlessNoSpace is drop, except for a round that waits for disk space: an urgent command may
// need that one before the next is submitted.
func (d *deferral) dropUnlessNoSpace() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.held != nil && !d.held.noSpace {
		d.held = nil
	}
}

// errSuperseded means that the held round was proposed while the next was collected, whose
// observations therefore name a replaced certificate.
var errSuperseded = errors.New("round is superseded")

// submit holds a round if mayHold is set and no request has arrived, and then returns nil.
// Otherwise it proposes the round, and holds it if the disk is below its reserve.
func (d *deferral) submit(data []byte, mayHold bool) (Wait, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.held != nil && d.held.wait != nil {
		return nil, errSuperseded
	}
	p, hold := &proposal{data: data}, mayHold && !d.demand
	if hold || d.held != nil { // after a held round, reads must wait for its replacement
		d.held = p
	}
	if hold {
		return nil, nil
	}
	d.demand = false
	err := d.propose(p, d.start)
	if p.noSpace {
		d.held = p
	}
	return p.wait, err
}

// Flush proposes the round that an idle leader has deferred, without waiting for it. Call it before
// every proposal: the command is then stamped as if every round had been committed.
func (k *Keeper) Flush() { k.idle.flush() }

// FlushWith is Flush with another way to propose. A command that may use the disk's reserve passes
// its own, so a nearly full leader commits a certificate only when such a command needs one.
func (k *Keeper) FlushWith(propose func(data []byte) Wait) { k.idle.flushWith(propose) }

// Sync is Flush, and waits until the round is applied. Call it before a linearizable read, which
// reports the ledger's time. It returns no error, because the read meets the same failure.
func (k *Keeper) Sync(ctx context.Context) {
	if wait := k.idle.flush(); wait != nil {
		_, _ = wait(ctx)
	}
}

// clockSummary is the part of an observation that stays the same while nothing happens to its node.
type clockSummary struct {
	node   nhi.ID
	boot   [16]byte
	status timecert.Status
	usable bool
	agrees bool
}

// summarize predicts what Apply makes of readings, in order of node ID. It returns nil if they would
// not certify. It checks no signatures; see [Keeper.routine].
func summarize(readings []timecert.Reading, voters int) []clockSummary {
	clocks := make([]clockSummary, len(readings))
	intervals := make([]timecert.Interval, len(readings))
	var counted []timecert.Interval
	first, last := int64(math.MaxInt64), int64(0)
	for i, r := range readings {
		o, err := timecert.DecodeObservation(r.Statement)
		if err != nil || r.Received < r.Sent {
			return nil
		}
		first, last = min(first, r.Sent), max(last, r.Received)
		clocks[i] = clockSummary{node: o.Node, boot: o.Boot, status: o.Status, usable: counts(o)}
		if clocks[i].usable {
			intervals[i] = timecert.Interval{Lo: o.Wall - r.Received - o.MaxError, Hi: o.Wall - r.Sent + o.MaxError}
			counted = append(counted, intervals[i])
		}
	}
	span, ok := timecert.Agree(counted, voters/2+1)
	if !ok || span.Hi-span.Lo > int64(timecert.MaxWidth) || last-first > int64(timecert.MaxTrip) {
		return nil
	}
	for i, in := range intervals {
		clocks[i].agrees = clocks[i].usable && in.Lo <= span.Hi && in.Hi >= span.Lo
	}
	slices.SortFunc(clocks, func(a, b clockSummary) int { return bytes.Compare(a.node[:], b.node[:]) })
	return clocks
}

// routine reports whether a round would only renew this term's certificate: the same processes
// answered as in the last committed round, with the same outcome, and Apply accepted the signatures
// of all that agree.
func (k *Keeper) routine(clocks []clockSummary, term uint64) bool {
	r := k.result.Load()
	if clocks == nil || !slices.Equal(clocks, k.committed) || k.termWithout(term) || !r.Certified || !agrees(r, k.cfg.Node) {
		return false
	}
	return !slices.ContainsFunc(clocks, func(c clockSummary) bool { return c.agrees != agrees(r, c.node) })
}

// headroom is the time left until a command would be stamped STALE. An idle leader defers
// certificates, so a voter counts from its last observation until a committed one is overdue.
func (k *Keeper) headroom() time.Duration {
	r := k.result.Load()
	if r == nil || r.Certificate == nil {
		return 0
	}
	ceiling, observed := r.Certificate.Ceiling(), k.observed.Load()
	if r.Certified && observed < r.Certificate.High+int64(idleInterval) {
		ceiling = max(ceiling, observed+int64(timecert.CeilingAfter))
	}
	return time.Duration(ceiling - k.now())
}
