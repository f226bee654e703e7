package timekeeper

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/timecert"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// Times of consensus time's upkeep. They are for liveness only: nothing that is stamped depends on them.
const (
	certifyInterval = time.Second            // between a leader's rounds
	certifyRetry    = 250 * time.Millisecond // until a term's first certificate
	observeWait     = 900 * time.Millisecond // for the answers of one round
	observeGrace    = 100 * time.Millisecond // for the others, once a majority has answered
	handOverAfter   = 3 * time.Second        // a leader whose clock no certificate has agreed with for so long hands over
	handOverEvery   = 30 * time.Second       // at most once in
	dissentEvery    = 5 * time.Second
	lateStamp       = 5 * time.Second // a fresh stamp that is older by a node's own clock is wrong, or the clock is
	hopelessEvery   = time.Minute     // between proposals that cannot be certified, which only show why, unless more voters answer
	stepSize        = 100 * time.Millisecond
	stepMemory      = time.Minute
	certifyWait     = 5 * time.Second // for the log to take a round
	handOverWait    = 2 * time.Second // for a hand-over
)

// firstCertificate is how long a new leader of an old state waits for its term's first certificate before it takes events:
// those would only be stamped STALE.
const firstCertificate = time.Second

// Raft is what a Keeper does with consensus; *consensus.Node is one.
type Raft interface {
	State() consensus.Status
	Leading() bool
	Subscribe() (<-chan consensus.Leadership, func(), error)
	TransferLeadership(ctx context.Context) error
}

// Config says for whom a Keeper works.
type Config struct {
	Node     nhi.ID
	Key      nhi.Signer
	LedgerID nhi.Digest
	Test     bool // the genesis says so: the clock is moved by hand
	// LeapSteps: the machine's clock steps at a leap second; otherwise its sources smear it.
	LeapSteps bool
	Clock     Clock
	Ledger    *ledger.Log
	Random    io.Reader
	Logger    *slog.Logger
	// Ask has another voter observed: it returns what that one's Observe gives.
	Ask func(ctx context.Context, voter nhi.ID, nonce [16]byte, previous nhi.Digest) (statement, signature []byte, err error)
	// Propose starts a proposal. Proposals enter the log in the order of the calls. An idle leader
	// defers rounds, so the caller must use [Keeper.Flush] and [Keeper.Sync].
	Propose func(data []byte) Wait
	// Dissent commits a dissent of this node.
	Dissent func(ctx context.Context, b *ledger.DissentBody) error
}

// Keeper has this node's clock observed, certifies as the leader, and dissents as a follower.
type Keeper struct {
	cfg   Config
	boot  [16]byte
	start time.Time

	mu   sync.Mutex
	seq  uint64   // guarded by mu
	step stepping // guarded by mu

	result    atomic.Pointer[ledger.CertifyResult] // of the last round that this node has applied, or what the store holds
	leading   atomic.Int64                         // since when this node leads, ns after start; 0 = it does not
	observed  atomic.Int64                         // wall reading of this node's last observation
	idle      deferral
	handOvers prometheus.Counter
	dissents  prometheus.Counter

	// Of Run alone:
	raft       Raft
	agreed     time.Time // when a certificate last agreed with this node as the leader
	handedOver time.Time
	dissented  time.Time
	hopeless   time.Time // when readings that certify nothing were last proposed,
	shown      int       // and how many voters had answered: one more is news
	term       uint64    // in which this node has last begun a round as the leader,
	since      int64     // and the last stamp before it
	lastStamp  int64     // that this node has looked at as a follower

	committed []clockSummary // of the last round that Run proposed
}

// New makes a Keeper that knows the certificate which the ledger holds.
func New(cfg Config) (*Keeper, error) {
	k := &Keeper{cfg: cfg, start: time.Now(), idle: deferral{start: cfg.Propose}}
	if _, err := io.ReadFull(cfg.Random, k.boot[:]); err != nil {
		return nil, fmt.Errorf("draw boot id: %w", err)
	}
	k.handOvers = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "creto_time_handovers_total", Help: "Leaderships that this node has handed over because its clock was not certified.",
	})
	k.dissents = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "creto_time_dissents_total", Help: "Dissents of this node from stamps that its own clock excludes.",
	})
	return k, k.restore()
}

// stepping notices that a clock was moved: the difference between wall and monotonic reading jumps.
type stepping struct {
	seen       bool
	difference int64
	at         int64 // monotonic reading at the last step
	stepped    bool
}

// look takes a reading, and says whether the clock was moved within the last minute.
func (d *stepping) look(r Reading) bool {
	difference := r.Wall - r.Mono
	if d.seen && time.Duration(difference-d.difference).Abs() > stepSize {
		d.stepped, d.at = true, r.Mono
	}
	d.seen, d.difference = true, difference
	if d.stepped && r.Mono-d.at >= int64(stepMemory) {
		d.stepped = false
	}
	return d.stepped
}

// Read looks at the node's clock.
func (k *Keeper) Read() (Reading, timecert.Status) {
	k.mu.Lock()
	defer k.mu.Unlock()
	r := readClock(k.cfg.Clock)
	var status timecert.Status
	if k.step.look(r) {
		status |= timecert.Stepped
	}
	if r.Unsynchronised {
		status |= timecert.Unsynchronised
	}
	if k.cfg.LeapSteps {
		status |= timecert.LeapSteps
	}
	return r, status
}

func (k *Keeper) now() int64 { return k.cfg.Clock.Now().UnixNano() }

// Observe says what this node's clock shows, signed, in answer to a challenge.
func (k *Keeper) Observe(nonce [16]byte, previous nhi.Digest) (statement, signature []byte, err error) {
	r, status := k.Read()
	k.mu.Lock()
	k.seq++
	seq := k.seq
	k.mu.Unlock()
	k.observed.Store(r.Wall)
	return timecert.SignObservation(k.cfg.Key, &timecert.Observation{
		Ledger: k.cfg.LedgerID, Node: k.cfg.Node, Boot: k.boot, Seq: seq, Wall: r.Wall, Mono: r.Mono,
		MaxError: int64(r.MaxError), Status: status, Nonce: nonce, Previous: previous,
	})
}

// Applied is told of every round that this node applies.
func (k *Keeper) Applied(r *ledger.CertifyResult) { k.result.Store(r) }

// Result returns the last round that this node has applied, or what its store holds; nil before there is one.
func (k *Keeper) Result() *ledger.CertifyResult { return k.result.Load() }

// Run keeps time until ctx ends.
func (k *Keeper) Run(ctx context.Context, raft Raft) error {
	k.raft = raft
	changes, stop, err := raft.Subscribe()
	if err != nil {
		return err
	}
	defer stop()
	timer := time.NewTimer(0)
	defer timer.Stop()
	var term uint64
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case l := <-changes:
			// A term's leader begins with a certificate.
			if l.Leading && (k.leading.Load() == 0 || l.Term != term) {
				term, k.agreed = l.Term, time.Now()
				k.idle.drop()
				k.leading.Store(int64(time.Since(k.start)))
				timer.Reset(0)
			}
			if !l.Leading {
				k.leading.Store(0)
				k.idle.drop()
			}
		case <-timer.C:
			next := certifyInterval
			k.Read() // a step is seen even if nobody asks
			if !raft.Leading() {
				k.dissent(ctx)
			} else if k.lastStamp = 0; k.leading.Load() == 0 {
				next = certifyRetry // the news is on its way
			} else if certified, err := k.round(ctx, term); err != nil && ctx.Err() == nil {
				k.cfg.Logger.Debug("time was not certified", "err", err)
				next = certifyRetry
			} else if !certified && k.termWithout(term) && time.Since(k.agreed) < handOverAfter {
				next = certifyRetry
			}
			timer.Reset(next)
		}
	}
}

// termWithout says whether the certificate in force is of another term.
func (k *Keeper) termWithout(term uint64) bool {
	r := k.result.Load()
	return r == nil || r.Certificate == nil || r.Certificate.Term != term
}

// Settled says whether the leader may take events: with a certificate under which they are not stamped STALE, or when it had
// time enough to get one.
func (k *Keeper) Settled() bool {
	if k.cfg.Test {
		return true
	}
	r, since := k.result.Load(), k.leading.Load()
	if r == nil || r.Certificate == nil || k.now() <= r.Certificate.Ceiling() {
		return true
	}
	return since != 0 && time.Since(k.start)-time.Duration(since) > firstCertificate
}

// round certifies once: it asks every voter what its clock shows, proposes the answers, and hands over if the ledger's time is
// no longer this node's. An idle leader defers the proposal of a routine round.
func (k *Keeper) round(ctx context.Context, term uint64) (certified bool, err error) {
	k.idle.settle(ctx)
	voters, previous, active, dissenters, err := k.basis(term)
	if err != nil || active < level.CertifiedTime {
		return false, err
	}
	readings := k.ask(ctx, voters, previous)
	clocks := summarize(readings, len(voters))
	routine := k.routine(clocks, term)
	if !routine {
		// The deferred round may be the last good one. Commit it, and observe again under it.
		if k.idle.flush() != nil {
			return k.round(ctx, term)
		}
		k.idle.dropUnlessNoSpace()
	}
	if 2*usable(readings) <= len(voters) {
		if !k.hopeless.IsZero() && time.Since(k.hopeless) < hopelessEvery && len(readings) <= k.shown {
			k.consider(ctx, voters, dissenters, readings)
			return false, nil
		}
		k.hopeless, k.shown = time.Now(), len(readings)
	}
	pctx, cancel := context.WithTimeout(ctx, certifyWait)
	defer cancel()
	data, err := (&ledger.Command{Type: ledger.CommandCertify, Time: k.now(), Readings: readings}).Encode()
	if err != nil {
		return false, err
	}
	// Below level 3, replicas expect a certificate every second, and a test ledger's clock jumps.
	mayHold := routine && active >= level.V3 && !k.cfg.Test && len(dissenters) == 0 &&
		k.now()-k.result.Load().Certificate.High < int64(idleInterval)
	wait, err := k.idle.submit(data, mayHold)
	switch {
	case errors.Is(err, errSuperseded):
		return k.round(ctx, term)
	case errors.Is(err, consensus.ErrDiskFull):
		return false, nil // the round is held; an early retry would be refused too
	case err != nil:
		return false, err
	case wait == nil:
		k.agreed = time.Now()
		return true, nil
	}
	out, err := wait(pctx)
	if err != nil {
		return false, err
	}
	k.committed = clocks
	r, ok := out.(ledger.CertifyResult)
	if !ok {
		return false, fmt.Errorf("certify: no result")
	}
	if r.Certified && agrees(&r, k.cfg.Node) {
		k.agreed = time.Now()
	}
	k.consider(ctx, voters, dissenters, readings)
	return r.Certified, nil
}

// usable counts the readings of clocks that say of themselves that they can be counted.
func usable(readings []timecert.Reading) int {
	n := 0
	for i := range readings {
		o, err := timecert.DecodeObservation(readings[i].Statement)
		if err == nil && counts(o) {
			n++
		}
	}
	return n
}

// counts reports whether an observation is of a clock that Apply counts.
func counts(o *timecert.Observation) bool {
	return o.Status&timecert.Stepped == 0 && o.MaxError <= int64(timecert.MaxClockError)
}

// consider hands over if the ledger's time is no longer this node's and another leader may do better: some other voter's clock
// can be counted, or nobody answers this node.
func (k *Keeper) consider(ctx context.Context, voters, dissenters []nhi.ID, readings []timecert.Reading) {
	switch {
	case len(voters) < 2:
	case 2*len(dissenters) > len(voters):
		k.handOver(ctx, "a majority of voters disagree with the leader's clock")
	case k.cfg.Test: // its stamps have no ceiling: nothing is lost while a busy machine answers too slowly for certificates
	case time.Since(k.agreed) > handOverAfter && (len(readings) <= 1 || usable(others(readings, k.cfg.Node)) > 0):
		k.handOver(ctx, "no certificate agrees with its clock")
	}
}

// others are the readings of other nodes.
func others(readings []timecert.Reading, own nhi.ID) (out []timecert.Reading) {
	for _, r := range readings {
		if o, err := timecert.DecodeObservation(r.Statement); err == nil && o.Node != own {
			out = append(out, r)
		}
	}
	return out
}

// basis is what a round begins with.
func (k *Keeper) basis(term uint64) (voters []nhi.ID, previous nhi.Digest, active uint32, dissenters []nhi.ID, err error) {
	snap, err := k.cfg.Ledger.Read()
	if errors.Is(err, ledger.ErrNoLedger) {
		return nil, previous, 0, nil, nil
	}
	if err != nil {
		return nil, previous, 0, nil, err
	}
	defer snap.Close()
	ms, err := snap.Members()
	if err != nil {
		return nil, previous, 0, nil, err
	}
	for _, m := range ms {
		if m.State == ledger.MemberVoter && m.Role == registry.RoleVoter {
			voters = append(voters, m.ID)
		}
	}
	c, err := snap.Certificate()
	if err != nil {
		return nil, previous, 0, nil, err
	}
	if c != nil {
		previous = c.Hash()
	}
	if k.term != term {
		k.term, k.since = term, snap.Time()
	}
	dissenters, err = snap.Dissenters(k.since)
	return voters, previous, snap.Active(), dissenters, err
}

// ask challenges every voter, this node included, and returns what has come until all have answered, or a majority and a little
// later, or the time is over.
func (k *Keeper) ask(ctx context.Context, voters []nhi.ID, previous nhi.Digest) []timecert.Reading {
	ctx, cancel := context.WithTimeout(ctx, observeWait)
	defer cancel()
	answers := make(chan *timecert.Reading, len(voters))
	for _, id := range voters {
		// The goroutines end with ctx.
		go func() {
			r, err := k.challenge(ctx, id, previous)
			if err != nil {
				k.cfg.Logger.Debug("voter did not say what its clock shows", "voter", id.String(), "err", err)
			}
			answers <- r
		}()
	}
	var out []timecert.Reading
	var late <-chan time.Time
	for range voters {
		select {
		case r := <-answers:
			if r != nil && len(out) < timecert.MaxObservations {
				out = append(out, *r)
			}
		case <-late:
			return out
		}
		if late == nil && 2*len(out) > len(voters) {
			grace := time.NewTimer(observeGrace)
			defer grace.Stop()
			late = grace.C
		}
	}
	return out
}

// challenge asks one voter. The readings around the call are of this node's own clock.
func (k *Keeper) challenge(ctx context.Context, id nhi.ID, previous nhi.Digest) (*timecert.Reading, error) {
	var nonce [16]byte
	if _, err := io.ReadFull(k.cfg.Random, nonce[:]); err != nil {
		return nil, err
	}
	r := &timecert.Reading{Sent: k.now()}
	var err error
	if id == k.cfg.Node {
		r.Statement, r.Signature, err = k.Observe(nonce, previous)
	} else {
		r.Statement, r.Signature, err = k.cfg.Ask(ctx, id, nonce, previous)
	}
	if err != nil {
		return nil, err
	}
	r.Received = k.now()
	o, err := timecert.DecodeObservation(r.Statement)
	if err != nil {
		return nil, err
	}
	if o.Nonce != nonce || o.Node != id {
		return nil, fmt.Errorf("the answer is to another question")
	}
	return r, nil
}

func agrees(r *ledger.CertifyResult, id nhi.ID) bool {
	return r.Certificate != nil && slices.Contains(r.Certificate.Members, id)
}

// handOver lets another voter lead, at most once in handOverEvery.
func (k *Keeper) handOver(ctx context.Context, why string) {
	if !k.handedOver.IsZero() && time.Since(k.handedOver) < handOverEvery {
		return
	}
	k.handedOver = time.Now()
	ctx, cancel := context.WithTimeout(ctx, handOverWait)
	defer cancel()
	k.cfg.Logger.WarnContext(ctx, "leadership is handed over", "because", why)
	if err := k.raft.TransferLeadership(ctx); err != nil {
		k.cfg.Logger.WarnContext(ctx, "leadership was not handed over", "err", err)
		return
	}
	k.handOvers.Inc()
}

// dissent says so in the system log when this node's own clock excludes the last stamp, which it has just applied.
func (k *Keeper) dissent(ctx context.Context) {
	st := k.raft.State()
	if st.AppliedIndex < st.CommitIndex || st.Role != "follower" || time.Since(st.LastContact) > time.Second {
		return // what it has applied is not what was stamped just now
	}
	snap, err := k.cfg.Ledger.Read()
	if err != nil {
		return
	}
	last, active := snap.Time(), snap.Active()
	c, err := snap.Certificate()
	if errors.Join(err, snap.Close()) != nil || active < level.CertifiedTime || c == nil {
		return
	}
	before := k.lastStamp
	k.lastStamp = last
	// A stamp that only inherits the one before is nobody's fault: it waits for the clocks.
	r, status := k.Read()
	if before == 0 || last-before < int64(time.Millisecond) || !excludes(r, status, last) {
		return
	}
	if !k.dissented.IsZero() && time.Since(k.dissented) < dissentEvery {
		return
	}
	k.dissented = time.Now()
	k.dissents.Inc()
	k.cfg.Logger.WarnContext(ctx, "this node's clock excludes the time of the last stamp", "stamp", time.Unix(0, last), "own", time.Unix(0, r.Wall), "max_error", r.MaxError)
	ctx, cancel := context.WithTimeout(ctx, observeWait)
	defer cancel()
	if err := k.cfg.Dissent(ctx, &ledger.DissentBody{Stamp: last, Wall: r.Wall, MaxError: int64(r.MaxError)}); err != nil {
		k.cfg.Logger.Debug("dissent is not in the system log", "err", err)
	}
}

// excludes says whether a clock excludes a stamp of just now.
func excludes(r Reading, status timecert.Status, stamp int64) bool {
	if status&timecert.Stepped != 0 || r.MaxError > timecert.MaxClockError {
		return false
	}
	ahead := time.Duration(stamp - r.Wall)
	return ahead > r.MaxError+timecert.MaxWidth || -ahead > r.MaxError+lateStamp
}

// restore finds the certificate in a store that has been opened.
func (k *Keeper) restore() error {
	snap, err := k.cfg.Ledger.Read()
	if errors.Is(err, ledger.ErrNoLedger) {
		return nil
	}
	if err != nil {
		return err
	}
	c, err := snap.Certificate()
	taint, terr := snap.Taint()
	if err := errors.Join(err, terr, snap.Close()); err != nil || c == nil {
		return err
	}
	k.result.CompareAndSwap(nil, &ledger.CertifyResult{Certificate: c, Tainted: taint != nil})
	return nil
}

// LeapConflict says whether this node is told otherwise of leap seconds than half or more of the voters that took part in the last
// round. Fewer that differ from it are their own trouble, not this node's.
func (k *Keeper) LeapConflict() bool {
	r := k.result.Load()
	if r == nil {
		return false
	}
	same, other := len(r.LeapSmears), len(r.LeapSteps)
	if k.cfg.LeapSteps {
		same, other = other, same
	}
	return other > 0 && other >= same
}
