package sim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/server/domains"
	"github.com/creto-systems/creto/test/invariants"
)

// Options say what Run does.
type Options struct {
	Seed uint64
	// Steps (24) is how many faults the schedule has. Script, when not nil, is run instead of a schedule.
	Steps  int
	Script func(w *World)
	// Faults names the faults that the schedule draws from; nil = all.
	Faults []string
	// Plan, when not nil, is the schedule instead of one that is drawn.
	Plan []Step
	// Clients (3) and Think (1s): how many callers, and how long one waits at most between two calls.
	Clients int
	Think   time.Duration
	// Time has the nodes' clocks certified, as servers do. It costs signatures every second; without it all stamps are CARRIED.
	Time bool
	// Calls adds a gateway that reserves and settles model calls and spares.
	Calls bool
	// service, when not nil, runs in every process until that ends.
	service func(context.Context, *process)
	// Break plants a bug, to see whether it is found.
	Break Break
	// Trace receives the trace line by line; nil: it is only kept.
	Trace io.Writer
	// Logger receives the nodes' records; nil discards them.
	Logger *slog.Logger
}

// Break is a bug that is planted. The zero value is none.
type Break struct {
	// Kinds replaces handlers, on every node.
	Kinds func([]ledger.Kind) []ledger.Kind
	// ForgedAcks lets a leader believe that followers which do not hear it have stored its entries.
	ForgedAcks bool
	// LyingDisks: nothing that is synced is.
	LyingDisks bool
	// ReadLease: who led a moment ago goes on to answer from its own state, for so long.
	ReadLease time.Duration
	// SkipRecovery lets a restarted node accept tokens from whatever state it finds.
	SkipRecovery bool
	// IgnoreBarrierErrors lets a node that cannot reach a leader reject the tokens it does not know.
	IgnoreBarrierErrors bool
}

// Outcome is what became of a run.
type Outcome struct {
	Seed          uint64
	Found         []error
	Trace         string
	Virtual, Real time.Duration
	Acked, Unsure int // events
	Reads         int // linearizable ones that were answered
	Checked       int // operations of histories
	Undecided     int // histories
	Commands      int
	Deaths        int // processes that were killed, lost power, or stopped by themselves
	Replaced      int // nodes
	Rotten        int // nodes whose disk was changed, and that noticed
	Steps         map[string]int
	Plan          []Step         // as far as it was played
	Looked        map[string]int // at what each invariant is about: promises, operations, roots, hashes, counters, leaves
}

// Err joins what was found.
func (o *Outcome) Err() error { return errors.Join(o.Found...) }

func (o *Outcome) String() string {
	return fmt.Sprintf("seed %d: %v in %v (%.0f×), %d commands, %d events acknowledged, %d unsure, %d reads, %d operations checked, %d deaths, %d replaced, %v",
		o.Seed, o.Virtual.Round(time.Second), o.Real.Round(time.Millisecond), o.Virtual.Seconds()/o.Real.Seconds(), o.Commands,
		o.Acked, o.Unsure, o.Reads, o.Checked, o.Deaths, o.Replaced, o.Steps)
}

// World is a run as its script sees it.
type World = world

// world is one run.
type world struct {
	t       *testing.T
	opt     Options
	base    *base
	dir     string
	random  *rand.Rand // of the schedule; used by the bubble's main goroutine only
	began   time.Time
	ctx     context.Context
	network *consensus.MemNetwork
	links   *links
	list    atomic.Pointer[[]*machine] // the nodes there are; replaced by the main goroutine only
	policy  edge.Authorizer
	record  *record
	history *history
	tokens  issuedTokens
	ghosts  sync.WaitGroup

	pauses    atomic.Bool
	acked     atomic.Int64
	unsure    atomic.Int64
	reads     atomic.Int64
	checker   invariants.Checker
	shape     shape
	onDisk    int    // promises that were looked for on disks
	followed  uint64 // last command that follow has looked at
	undecided int
	checked   int
	deaths    int
	played    int
	replaced  int         // nodes
	rotten    int         // nodes that have noticed
	built     int         // machines
	change    *succession // of members, under way; nil: none
	operators sync.WaitGroup
	probes    int
	wrongTime bool
	lasted    time.Duration
	checks    int
	steps     map[string]int
}

func (w *world) count(n *atomic.Int64) { n.Add(1) }
func (w *world) paused() bool          { return w.pauses.Load() }

// Run runs one seed. It fails t only if the run itself cannot be made; what it finds is in the Outcome.
func Run(t *testing.T, o Options) *Outcome {
	t.Helper()
	if o.Steps == 0 {
		o.Steps = 24
	}
	if o.Clients == 0 {
		o.Clients = 3
	}
	if o.Think == 0 {
		o.Think = time.Second
	}
	w := &world{t: t, opt: o, base: newBase(t), dir: t.TempDir(), policy: domains.New().Authorizer(), steps: make(map[string]int)}
	w.random = rand.New(rand.NewPCG(o.Seed, 1))
	if o.Plan == nil {
		w.opt.Plan = o.plan()
	}
	w.shape = o.shape()
	w.record, w.history = newRecord(w), &history{list: make(map[string][]porcupine.Operation)}
	real := time.Now()
	var virtual time.Duration
	w.bubble(func(t *testing.T) {
		w.t = t
		w.play()
		virtual = w.lasted
	})
	// Out here, where the time that the search may take is real.
	w.checked = w.linearizable()
	out := &Outcome{
		Seed: o.Seed, Found: w.record.found, Trace: w.record.text(), Virtual: virtual, Real: time.Since(real), Acked: int(w.acked.Load()),
		Unsure: int(w.unsure.Load()), Reads: int(w.reads.Load()), Checked: w.checked, Undecided: w.undecided,
		Commands: len(w.record.entries), Deaths: w.deaths, Replaced: w.replaced, Rotten: w.rotten, Steps: w.steps, Looked: w.record.looked, Plan: w.opt.Plan[:w.played],
	}
	return out
}

// bubble runs fn in a bubble. A node that stopped on a storage error leaves the Raft library's queue as it was: whoever waits
// for an entry in it waits for ever, and would be taken for a deadlock.
func (w *world) bubble(fn func(t *testing.T)) {
	var own string // how stacks name this bubble: others run beside it
	defer func() {
		p := recover()
		if p == nil {
			return
		}
		if !strings.Contains(fmt.Sprint(p), "main bubble goroutine has exited") {
			panic(p)
		}
		buf := make([]byte, 16<<20)
		for _, g := range strings.Split(string(buf[:runtime.Stack(buf, true)]), "\n\n") {
			if bubbleOf(g) == own && !strings.Contains(g, "raft.(*deferError).Error") && strings.Contains(g, "durable") {
				w.add(fmt.Errorf("goroutine is left: %s", g))
			}
		}
	}()
	synctest.Test(w.t, func(t *testing.T) {
		buf := make([]byte, 256)
		own = bubbleOf(string(buf[:runtime.Stack(buf, false)]))
		fn(t)
	})
}

// bubbleOf returns the number of a goroutine's bubble from its stack, "" if it is in none.
func bubbleOf(stack string) string {
	head, _, _ := strings.Cut(stack, "\n")
	_, number, _ := strings.Cut(head, "synctest bubble ")
	number, _, _ = strings.Cut(number, "]")
	return number
}

// play is the bubble's main goroutine.
func (w *world) play() {
	ctx, cancel := context.WithCancel(context.WithoutCancel(w.t.Context()))
	w.ctx, w.began = ctx, time.Now()
	w.links = &links{random: rand.New(rand.NewPCG(w.opt.Seed, 2)), state: make(map[[2]string]link), forge: w.opt.Break.ForgedAcks}
	w.network = consensus.NewMemNetwork()
	w.network.Fate, w.network.Timeout, w.network.Direct = w.links.fate, 5*time.Second, true
	var first []*machine
	for _, n := range w.base.nodes {
		m := w.build(n)
		m.fresh = true
		first = append(first, m)
	}
	w.list.Store(&first)
	defer func() {
		cancel()
		for _, m := range w.nodes() {
			m.end(func() {})
		}
		w.operators.Wait()
		w.ghosts.Wait()
		time.Sleep(2 * time.Minute) // what still sleeps in a stalled disk, or travels, ends
	}()
	for _, m := range w.nodes() {
		if err := m.start(); err != nil {
			w.t.Fatalf("first start: %v", err)
		}
	}
	w.lay()
	cctx, stop := context.WithCancel(ctx)
	var clients sync.WaitGroup
	for i := range w.opt.Clients {
		c := w.client(i)
		clients.Go(func() { c.run(cctx) })
	}
	asker, watcher := w.client(w.opt.Clients), w.client(w.opt.Clients+1)
	clients.Go(func() { asker.ask(cctx) })
	clients.Go(func() { watcher.watch(cctx) })
	clients.Go(func() { w.client(w.opt.Clients + 2).rotateTokens(cctx) })
	if w.opt.Calls {
		clients.Go(func() { w.client(w.opt.Clients + 3).callModels(cctx) })
	}
	if w.opt.Script != nil {
		w.opt.Script(w)
	} else {
		w.schedule()
	}
	stop()
	w.heal("the end", everywhere)
	clients.Wait()
	w.finish()
	w.lasted = time.Since(w.began)
}

// nodes are the machines there are now.
func (w *world) nodes() []*machine { return *w.list.Load() }

// build makes a machine with empty disks.
func (w *world) build(n founder) *machine {
	m := &machine{w: w, name: string(rune('a' + w.built)), founder: n}
	m.clock.start(w.began)
	m.disk = &diskFaults{random: rand.New(rand.NewPCG(w.opt.Seed, 10+uint64(w.built))), lies: w.opt.Break.LyingDisks}
	m.log = consensus.NewMemDisk(w.shape.segment)
	m.log.Fault, m.log.Stall = m.disk.log, m.disk.wait
	m.state, m.local = vfs.NewCrashableMem(), vfs.NewCrashableMem()
	w.built++
	return m
}

// client makes a client with a number of its own.
func (w *world) client(n int) *client {
	return &client{w: w, number: n, random: rand.New(rand.NewPCG(w.opt.Seed, 100+uint64(n))), agent: w.base.agents[n%len(w.base.agents)]}
}

// lay commits what every run begins with.
func (w *world) lay() {
	ctx, cancel := context.WithTimeout(w.ctx, time.Minute)
	defer cancel()
	p := w.leaderWithin(ctx)
	commands := w.base.commands
	if w.opt.Calls {
		commands = slices.Concat(commands, w.base.gateway.commands)
	}
	for i, data := range commands {
		if _, _, err := p.raft.Propose(ctx, data); err != nil {
			w.t.Fatalf("lay command %d: %v", i, err)
		}
	}
}

// leaderWithin waits for a node that leads.
func (w *world) leaderWithin(ctx context.Context) *process {
	for {
		if p := w.leader(); p != nil {
			return p
		}
		if err := sleep(ctx, 20*time.Millisecond); err != nil {
			w.t.Fatalf("no leader: %v", err)
		}
	}
}

// leader is a node that leads now, or nil.
func (w *world) leader() *process {
	for _, m := range w.nodes() {
		if p := m.running(); p != nil && p.raft.Leading() {
			return p
		}
	}
	return nil
}
