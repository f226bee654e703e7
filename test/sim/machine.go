package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/publish"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/server/domains"
	"github.com/creto-systems/creto/server/timekeeper"
	"github.com/creto-systems/creto/test/invariants"
)

// machine is a node's hardware: what stays when its process ends.
type machine struct {
	w    *world
	name string // a, b, c, …
	founder
	clock clock
	disk  *diskFaults
	log   *consensus.MemDisk
	state *vfs.MemFS
	local *vfs.MemFS
	fresh bool // one of the first, and has never been started
	// joining is true for one that was added, until it has a log of its own. rot says that a disk of it was changed behind its back,
	// ruined why it does not start any more.
	joining bool
	rot     atomic.Bool
	ruined  error

	mu      sync.Mutex
	proc    *process // guarded by mu; nil while the node is down
	starts  int
	highest atomic.Uint64 // applied index its state reached in earlier processes
	// truncated is the index before which continuous backups are told that the Raft log is gone.
	truncated atomic.Uint64
}

// clock is a node's clock: the bubble's, at another rate and with an offset.
type clock struct {
	mu     sync.Mutex
	origin time.Time // of the bubble
	since  time.Time // when rate and offset were last changed
	base   time.Time // what it showed then
	rate   float64
}

// start lets the clock show the true time of a bubble that began then.
func (c *clock) start(origin time.Time) {
	c.origin = origin
	c.correct()
}

// Now is what the clock shows.
func (c *clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nowLocked()
}

func (c *clock) nowLocked() time.Time {
	return c.base.Add(time.Duration(float64(time.Since(c.since)) * c.rate))
}

// step moves the clock and sets its rate.
func (c *clock) step(by time.Duration, rate float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.nowLocked()
	c.since, c.base, c.rate = time.Now(), now.Add(by), rate
}

// correct lets the clock show the true time again.
func (c *clock) correct() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.since, c.rate = time.Now(), 1
	c.base = ledgertest.Start.Add(24 * time.Hour).Add(time.Since(c.origin))
}

// process is a node that runs.
type process struct {
	m         *machine
	log       *ledger.Log
	raft      *consensus.Node
	edge      *edge.Edge
	publisher *publish.Publisher
	time      *timekeeper.Keeper // nil unless the run has one
	machine   *stateMachine
	cancel    context.CancelFunc
	killed    atomic.Bool
	lease     atomic.Int64 // until when a planted bug reads without asking, ns of the bubble
	fatal     chan error   // capacity 1: why it stopped by itself
	tasks     sync.WaitGroup
	injected  int // what had failed before it started
}

// errDown is what callers of a node that does not run are told.
var errDown = errors.New("node does not answer")

// running returns the machine's process, nil while it is down.
func (m *machine) running() *process {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.proc
}

// start boots the node. It must be down.
func (m *machine) start() (err error) {
	w := m.w
	m.starts++
	p := &process{m: m, fatal: make(chan error, 1), injected: m.disk.injected()}
	kinds := domains.New().Kinds()
	if w.opt.Break.Kinds != nil {
		kinds = w.opt.Break.Kinds(kinds)
	}
	cfg := invariants.LedgerConfig("state")
	cfg.FS, cfg.Kinds = errorfs.Wrap(m.state, m.disk.injector()), kinds
	cfg.Damaged = p.damaged
	cfg.MemTableSize, cfg.CacheBytes = w.shape.memTable, 1<<20
	if p.log, err = ledger.Open(cfg); err != nil {
		return fmt.Errorf("start %s: %w", m.name, err)
	}
	defer func() {
		if err != nil {
			p.closeStores()
		}
	}()
	p.machine = &stateMachine{p: p}
	if err := p.machine.restore(); err != nil {
		return err
	}
	if w.opt.Time {
		if p.time, err = p.newTimekeeper(); err != nil {
			return fmt.Errorf("start %s: %w", m.name, err)
		}
	}
	p.publisher, err = publish.New(publish.Config{
		Cluster: ledgertest.Cluster, Node: m.id, Keys: m.keys, Dir: "local", FS: m.local,
		Ledger: p.machine, Sealer: p, Peers: p.peers, Now: m.clock.Now, Logger: slog.New(slog.DiscardHandler),
		SealInterval: w.shape.seal,
	})
	if err != nil {
		return fmt.Errorf("start %s: %w", m.name, err)
	}
	rc := consensus.Config{
		NodeID: m.id.String(), DataDir: filepath.Join(w.dir, fmt.Sprintf("%s%d", m.name, m.starts)), StateMachine: p.machine,
		Network: w.network, Disk: m.log, Ballast: -1, CommitTimeout: w.shape.commit, Fatal: p.stopped, Logger: w.opt.Logger,
	}
	if m.fresh {
		for _, n := range w.base.nodes {
			rc.Bootstrap = append(rc.Bootstrap, consensus.Server{ID: n.id.String(), Addr: n.id.String(), Voter: true})
		}
	}
	rc.Join = m.joining
	if p.raft, err = consensus.Open(rc); errors.Is(err, consensus.ErrHasState) && rc.Join {
		// What it has, it has got as a member.
		m.joining, rc.Join = false, false
		p.raft, err = consensus.Open(rc)
	}
	if err != nil {
		return fmt.Errorf("start %s: %w", m.name, err)
	}
	if had := m.log.Stored(); !m.rot.Load() && p.raft.State().LastIndex < had && m.log.Stored() >= had {
		w.found("I1", m.name, "the log ends at %d, and had %d", p.raft.State().LastIndex, had)
	}
	m.fresh = false
	pool := nhi.NewVerifyPool(1)
	p.edge = edge.New(edge.Config{
		State: p, Proposer: p, Authorizer: w.policy, Forwarder: p, KEK: w.base.kek, Random: ledgertest.Random(m.name),
		Workers: pool, Now: p.now, Node: m.id, NodeKey: w.receiptKey(m),
		LedgerID: func() nhi.Digest { return w.base.ledger }, Logger: slog.New(slog.DiscardHandler),
		RefusalRate: 1000, RefusalBurst: 1000,
	})
	ctx, cancel := context.WithCancel(w.ctx)
	p.raft.ServeReadIndexes(ctx, func(context.Context) {})
	p.cancel = cancel
	tasks := []func(context.Context) error{p.raft.Run, pool.Run, p.edge.Run, p.publish, p.duties, p.probeTokens}
	if p.time != nil {
		tasks = append(tasks, func(ctx context.Context) error { return p.time.Run(ctx, p.raft) })
	}
	if w.opt.service != nil {
		p.tasks.Go(func() { w.opt.service(ctx, p) })
	}
	for _, task := range tasks {
		p.tasks.Go(func() { _ = task(ctx) }) // what stops a node for good comes through fatal
	}
	m.mu.Lock()
	m.proc = p
	m.mu.Unlock()
	return nil
}

// publish runs the publisher; if it must not go on, neither does the node.
func (p *process) publish(ctx context.Context) error {
	err := p.publisher.Run(ctx)
	if ctx.Err() == nil && !p.killed.Load() {
		if !p.m.rot.Load() {
			p.m.w.found("I3", p.m.name, "publisher stopped: %v", err)
		}
		p.stopped(exitState, err)
	}
	return err
}

// stopped is told why the node must not go on.
func (p *process) stopped(code int, err error) {
	select {
	case p.fatal <- fmt.Errorf("exit %d: %w", code, err):
	default:
	}
}

// closeStores closes what a failed start has opened.
func (p *process) closeStores() {
	if p.publisher != nil {
		_ = p.publisher.Close()
	}
	_ = p.log.Close()
}

// end makes a process a ghost: it keeps its memory and hears and writes nothing any more. Its goroutines end in the background.
// change replaces the disks by what the next process will find.
func (m *machine) end(change func()) {
	m.mu.Lock()
	p := m.proc
	m.proc = nil
	m.mu.Unlock()
	if p != nil {
		p.killed.Store(true)
		m.w.network.Unplug(m.id.String())
		m.highest.Store(max(m.highest.Load(), p.log.AppliedIndex()))
	}
	change()
	if p == nil {
		return
	}
	m.w.ghosts.Go(func() {
		p.cancel()
		_ = p.raft.Close() // its disk is gone
		p.tasks.Wait()
		p.closeStores()
	})
}

// kill ends the process; what it wrote stays, synced or not.
func (m *machine) kill() {
	m.end(func() {
		m.log = m.log.LoseProcess()
		m.state, m.local = m.state.CrashClone(everything(m.w.random)), m.local.CrashClone(everything(m.w.random))
	})
}

// losePower ends the process; of what was not synced, percent of the blocks stay.
func (m *machine) losePower(percent int) {
	m.end(func() {
		m.log = m.log.LosePower(percent, m.w.random)
		cfg := vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: m.w.random}
		m.state, m.local = m.state.CrashClone(cfg), m.local.CrashClone(cfg)
	})
}

func everything(random *rand.Rand) vfs.CrashCloneCfg {
	return vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: random}
}

// now is the node's clock as commands have it.
func (p *process) now() int64 { return p.m.clock.Now().UnixNano() }

// Leading and Propose are what the edge proposes through.
func (p *process) Leading() bool { return p.raft.Leading() && (p.time == nil || p.time.Settled()) }

// Propose starts a proposal.
func (p *process) Propose(data []byte) func(context.Context) (any, error) {
	if p.time != nil {
		p.time.Flush()
	}
	return p.proposeAsync(data)
}

func (p *process) proposeAsync(data []byte) func(context.Context) (any, error) {
	f := p.raft.ProposeAsync(data)
	return func(ctx context.Context) (any, error) {
		r, _, err := f.Wait(ctx)
		if errors.Is(err, consensus.ErrPushback) {
			err = fmt.Errorf("%w: %w", edge.ErrPushback, err)
		}
		return r, err
	}
}

// ProposeSeal lets the publisher seal.
func (p *process) ProposeSeal(ctx context.Context, epoch uint64) error {
	return p.propose(ctx, &ledger.Command{Type: ledger.CommandSeal, Time: p.now(), Epoch: epoch})
}

func (p *process) propose(ctx context.Context, c *ledger.Command) error {
	data, err := c.Encode()
	if err == nil {
		_, err = p.Propose(data)(ctx)
	}
	return err
}

// duties proposes ticks while timers are due.
func (p *process) duties(ctx context.Context) error {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		if !p.raft.Leading() {
			continue
		}
		p.reconcile(ctx)
		snap, err := p.log.Read()
		if err != nil {
			continue
		}
		last := snap.Time()
		due, ok, err := snap.NextTimer()
		if err := errors.Join(err, snap.Close()); err != nil || !ok || due > max(p.now(), last) {
			continue
		}
		tctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		_ = p.propose(tctx, &ledger.Command{Type: ledger.CommandTick, Time: p.now()}) // again a second later
		cancel()
	}
}

// View, Kind, PublicKey and Authorize are what the edge reads.
func (p *process) View(tenant nhi.ID) (ledger.View, func(), error) {
	snap, err := p.log.Read()
	if errors.Is(err, ledger.ErrNoLedger) {
		err = fmt.Errorf("%w: %w", edge.ErrUnavailable, err)
	}
	if err != nil {
		return nil, nil, err
	}
	t, err := snap.Tenant(tenant)
	if errors.Is(err, ledger.ErrNotFound) {
		err = edge.ErrUnknownTenant
	}
	var v ledger.View
	if err == nil {
		v, err = snap.View(t)
	}
	if err != nil {
		return nil, nil, errors.Join(err, snap.Close())
	}
	return v, func() { _ = snap.Close() }, nil
}

// Kind returns a kind.
func (p *process) Kind(name string) (ledger.Kind, bool) { return p.log.Kind(name) }

// PublicKey returns a registered key.
func (p *process) PublicKey(v ledger.View, key nhi.KeyID) (pk *nhi.PublicKey, err error) {
	err = ledger.Guard(func() error {
		pk, err = p.log.PublicKey(v, key)
		return err
	})
	return pk, err
}

// Authorize says who stands behind an event.
func (p *process) Authorize(v ledger.View, ev *nhi.Event, key nhi.KeyID, at int64) (a ledger.Authority, err error) {
	err = ledger.Guard(func() error {
		a, err = p.log.Authorize(v, ev, key, at)
		return err
	})
	return a, err
}

// stateMachine hands commands to the ledger, and what they were and gave to the run's record.
type stateMachine struct {
	p      *process
	sealed atomic.Pointer[publish.Sealed]

	mu      sync.Mutex
	applied chan struct{}
}

// AppliedIndex is the ledger's.
func (s *stateMachine) AppliedIndex() uint64 { return s.p.log.AppliedIndex() }

// Apply applies.
func (s *stateMachine) Apply(entries []consensus.Entry) ([]any, error) {
	in := make([]ledger.Entry, len(entries))
	for i, e := range entries {
		in[i] = ledger.Entry(e)
	}
	results, err := s.p.log.Apply(in)
	if err != nil {
		if !s.p.killed.Load() && !s.p.m.rot.Load() {
			s.p.m.w.found("I4", s.p.m.name, "apply: %v", err)
		}
		return results, err
	}
	for _, r := range results {
		switch r := r.(type) {
		case ledger.SealResult:
			if r.Sealed {
				s.sealed.Store(&publish.Sealed{Epoch: r.Epoch, Size: r.Size, Root: r.Root})
			}
		case ledger.CertifyResult:
			if s.p.time != nil {
				s.p.time.Applied(&r)
			}
		}
	}
	s.p.m.w.record.applied(s.p.m.name, in, results)
	s.mu.Lock()
	if s.applied != nil {
		close(s.applied)
		s.applied = nil
	}
	s.mu.Unlock()
	return results, nil
}

// restore finds the newest seal of a store that was opened.
func (s *stateMachine) restore() error {
	snap, err := s.p.log.Read()
	if errors.Is(err, ledger.ErrNoLedger) {
		return nil
	}
	if err != nil {
		return err
	}
	defer snap.Close()
	if epoch := snap.Epoch(); epoch > 0 {
		root, err := snap.RootAt(ledger.SpineSlot, epoch)
		if err != nil {
			return err
		}
		s.sealed.Store(&publish.Sealed{Epoch: epoch, Size: epoch, Root: root})
	}
	return nil
}

// Sealed, SpineRoot, News, Applied and Voters are what the publisher reads.
func (s *stateMachine) Sealed() publish.Sealed {
	if x := s.sealed.Load(); x != nil {
		return *x
	}
	return publish.Sealed{}
}

// SpineRoot is the spine's root at a size.
func (s *stateMachine) SpineRoot(n uint64) (nhi.Digest, error) { return s.p.log.SpineRoot(n) }

// News says whether a seal would say anything new.
func (s *stateMachine) News() bool {
	snap, err := s.p.log.Read()
	if err != nil {
		return false
	}
	defer snap.Close()
	news, err := snap.News()
	return err == nil && news
}

// Applied is closed after the next Apply.
func (s *stateMachine) Applied() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.applied == nil {
		s.applied = make(chan struct{})
	}
	return s.applied
}

// Voters are the voters of the ledger's members.
func (s *stateMachine) Voters() ([]publish.Node, error) {
	snap, err := s.p.log.Read()
	if errors.Is(err, ledger.ErrNoLedger) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	members, err := snap.Members()
	if err != nil {
		return nil, err
	}
	var out []publish.Node
	for _, m := range members {
		if m.State != ledger.MemberVoter || m.Role != registry.RoleVoter {
			continue
		}
		n, err := s.p.m.w.base.publisher(m)
		if err != nil {
			return nil, err
		}
		out = append(out, n)
	}
	return out, nil
}
