package sim

import (
	"errors"
	"fmt"
	"slices"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	mkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/server/domains"
	"github.com/creto-systems/creto/test/invariants"
)

// resume is how long writes may take to come back once a majority is healthy (I10).
const resume = 10 * time.Second

// replaced is how long it may take, without faults, until a node that does not start any more has a successor.
const replaced = 2 * time.Minute

// look is done after every step: what each running node has applied and published is held against what any has before.
func (w *world) look() {
	synctest.Wait()
	w.announced()
	for _, m := range w.nodes() {
		p := m.running()
		if p == nil {
			continue
		}
		snap, err := p.log.Read()
		if err != nil {
			switch {
			case errors.Is(err, ledger.ErrNoLedger), errors.Is(err, ledger.ErrClosed):
			case m.rot.Load():
				w.ruin(m, err)
			default:
				w.found("I4", m.name, "read: %v", err)
			}
			continue
		}
		w.record.state(m.name, snap.Index(), snap.StateHash())
		w.timely(m.name, snap.Time())
		if err := snap.Close(); err != nil {
			w.found("I4", m.name, "close: %v", err)
		}
		if h := p.publisher.Published(); h.Size > 0 {
			w.record.published(m.name, h.Size, h.Root)
		}
	}
	promised := w.record.promised()
	w.stored(promised.Acks)
	w.follow(promised)
}

// stored looks for what was acknowledged since the last step on the disks of a majority (I1). While members change, it waits: what
// counts as one is not the same for all.
func (w *world) stored(acks []invariants.Ack) {
	if !w.settled() {
		return
	}
	for _, a := range acks[w.onDisk:] {
		w.record.mu.Lock()
		index := w.record.leaves[a.LeafHash]
		w.record.mu.Unlock()
		have := 0
		for _, m := range w.nodes() {
			if m.log.Stored() >= index {
				have++
			}
		}
		if index == 0 || have <= len(w.nodes())/2 {
			w.found("I1", "cluster", "leaf %d was acknowledged; command %d is on %d disks of %d", a.Index, index, have, len(w.nodes()))
		}
	}
	w.record.saw("I1", len(acks)-w.onDisk)
	w.onDisk = len(acks)
}

// follow reads what has come since the last check on the node that has applied most, and holds it against what was promised and
// published as far as that node has it: leaders that are gone may have had more, which is there once others have applied the same.
func (w *world) follow(promised invariants.Promised) {
	var ahead *process
	for _, m := range w.nodes() {
		if p := m.running(); p != nil && !m.rot.Load() && (ahead == nil || p.log.AppliedIndex() > ahead.log.AppliedIndex()) {
			ahead = p
		}
	}
	if ahead == nil || ahead.log.AppliedIndex() < w.followed || w.broken() {
		return
	}
	snap, err := ahead.log.Read()
	if err != nil {
		return // look has told
	}
	defer snap.Close()
	w.followed = snap.Index()
	w.record.mu.Lock()
	has := slices.IndexFunc(promised.Acks, func(a invariants.Ack) bool { return w.record.leaves[a.LeafHash] > snap.Index() })
	w.record.mu.Unlock()
	if has >= 0 {
		promised.Acks = promised.Acks[:has]
	}
	promised.Checkpoints = slices.DeleteFunc(promised.Checkpoints, func(c invariants.Checkpoint) bool { return c.Size > snap.Epoch() })
	w.note(w.checker.Continue(invariants.Replica{Name: ahead.m.name, Snap: snap}, promised))
}

// reap restarts nothing: it notes which nodes have stopped by themselves, and whether they had a reason.
func (w *world) reap() {
	for _, m := range w.nodes() {
		p := m.running()
		if p == nil {
			continue
		}
		select {
		case err := <-p.fatal:
			w.trace("node %s stopped: %v", m.name, err)
			w.record.saw("I11", 1)
			w.deaths++
			switch {
			case removedIt(err) && w.change != nil && w.change.old == m:
				m.end(func() {})
				m.ruined = err
				continue
			case m.rot.Load():
				w.ruin(m, err)
				continue
			case m.disk.injected() == p.injected:
				w.found("I11", m.name, "stopped without a fault of its disk: %v", err)
			}
			m.kill()
		default:
		}
	}
}

// pass lets virtual time pass, looking after nodes that stop.
func (w *world) pass(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		w.misled()
		time.Sleep(min(time.Until(end), 200*time.Millisecond))
		w.reap()
		w.tend()
	}
}

// boot starts a node that is down.
func (w *world) boot(m *machine) {
	if m.running() != nil || m.ruined != nil {
		return
	}
	w.trace("node %s starts", m.name)
	before := m.disk.injected()
	if err := m.start(); err != nil {
		w.trace("node %s: %v", m.name, err)
		if m.rot.Load() {
			w.ruin(m, err)
		} else if m.disk.injected() == before {
			w.found("I1", m.name, "cannot start: %v", err)
		}
	}
}

// heal takes every fault away, boots what is down, and wants writes back within I10's bound; then everything is checked.
func (w *world) heal(why string, d depth) {
	w.links.heal()
	for _, m := range w.nodes() {
		m.disk.clear()
		m.clock.correct()
	}
	w.pass(100 * time.Millisecond) // what has just failed is heard of
	for _, m := range w.nodes() {
		if m.rot.Load() {
			w.kill(m) // a node reads its log through when it starts
		}
		w.boot(m)
	}
	w.trace("healed: %s", why)
	start := time.Now()
	w.writes(start)
	// What is promised by now is on every replica once all have applied the same.
	promised := w.record.promised()
	w.agree()
	w.look()
	w.checkAll(promised, d)
}

// writes commits one event through any node.
func (w *world) writes(start time.Time) {
	w.probes++
	c := w.client(1000 + w.probes)
	c.patient = true
	ev := c.event(c.agent.Identity, c.agent.link, w.base.leases, mkind.Usage, mkind.UsageBody{Quantities: []verify.Quantity{{Meter: "probe", N: 1}}})
	_, ok := c.submit(c.agent.Identity, ev)
	took := time.Since(start)
	w.trace("writes are back after %v", took)
	w.record.saw("I10", 1)
	if !ok || took > resume {
		w.found("I10", "cluster", "writes came back after %v (%v), want within %v:%s", took, ok, resume, w.positions())
	}
}

// agree waits until all nodes have applied the same, or found that they do not.
func (w *world) agree() {
	for end := time.Now().Add(replaced); !w.settled(); {
		if w.broken() {
			return
		}
		if time.Now().After(end) {
			stage := "not begun"
			if w.change != nil {
				stage = *w.change.stage.Load()
			}
			w.found("I10", "cluster", "a node was not replaced within %v without faults, it is not %s: %s", replaced, stage, w.positions())
			return
		}
		w.pass(200 * time.Millisecond)
		for _, m := range w.nodes() {
			w.boot(m)
		}
	}
	w.pauses.Store(true)
	defer w.pauses.Store(false)
	end := time.Now().Add(time.Minute)
	for {
		w.reap()
		for _, m := range w.nodes() {
			w.boot(m)
		}
		index, same := uint64(0), true
		for i, m := range w.nodes() {
			p := m.running()
			if p == nil {
				same = false
				break
			}
			at := p.log.AppliedIndex()
			same = same && (i == 0 || at == index)
			index = at
		}
		if same || w.broken() || !w.settled() {
			return
		}
		if time.Now().After(end) {
			w.found("I10", "cluster", "nodes have not applied the same after a minute without faults: %s", w.positions())
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func (w *world) positions() (s string) {
	for _, m := range w.nodes() {
		if p := m.running(); p != nil {
			st := p.raft.State()
			s += fmt.Sprintf(" %s: %s, term %d, last %d, committed %d, applied %d;", m.name, st.Role, st.Term, st.LastIndex, st.CommitIndex, p.log.AppliedIndex())
		} else {
			s += fmt.Sprintf(" %s: down;", m.name)
		}
	}
	return s
}

// depth is how much a check reads.
type depth uint8

const (
	// latest: on one replica, what has come since the last check. For what was read before, roots and state hashes answer.
	latest depth = iota
	// everywhere: the same on every replica.
	everywhere
	// whole: everything, on every replica.
	whole
)

// oneIn says how often a check of what is new is one of everything on one replica.
const oneIn = 8

// checkAll holds replicas against their leaves, each other and what was promised.
func (w *world) checkAll(promised invariants.Promised, d depth) {
	w.checks++
	if !w.settled() || w.broken() {
		return // they have not applied the same: the next healing checks all of it, or says no more than what was found
	}
	one := d == latest && w.random.IntN(oneIn) == 0
	var replicas []invariants.Replica
	for i, m := range w.nodes() {
		p := m.running()
		if p == nil || d == latest && i != w.checks%len(w.nodes()) || m.rot.Load() && !w.scrubbed(m, p) {
			continue
		}
		snap, err := p.log.Read()
		if err != nil {
			w.found("I4", m.name, "read: %v", err)
			continue
		}
		defer snap.Close()
		replicas = append(replicas, invariants.Replica{Name: m.name, Snap: snap})
	}
	if len(replicas) == 0 {
		return
	}
	if d == whole || one {
		w.note(w.checker.Check(replicas, promised))
		return
	}
	for _, rep := range replicas {
		w.note(w.checker.Continue(rep, promised))
	}
}

// note keeps what a check has looked at and found.
func (w *world) note(r invariants.Report, err error) {
	w.trace("checked: %s", r)
	w.record.saw("I1", r.Acks)
	w.record.saw("I3", r.Epochs+r.Checkpoints)
	w.record.saw("I5", r.Acks)
	w.record.saw("I6", r.Counters)
	w.record.saw("I7", r.Claims)
	w.record.saw("I8", r.Leaves)
	w.record.saw("I9", r.Signatures)
	if err != nil {
		w.add(err)
	}
}

// finish ends the run: the power failure of everything, and the replay.
func (w *world) finish() {
	w.trace("power of all nodes fails")
	w.pass(time.Duration(w.random.Int64N(int64(3 * time.Second))))
	percent := w.random.IntN(101)
	for _, m := range w.nodes() {
		if m.ruined == nil {
			m.losePower(percent)
			w.deaths++
		}
	}
	w.pass(time.Second)
	w.heal("power is back", whole)
	w.replay()
}

// replay applies everything that was ever applied to an empty store.
func (w *world) replay() {
	cfg := invariants.LedgerConfig("replay")
	cfg.FS, cfg.Kinds, cfg.MemTableSize, cfg.CacheBytes = vfs.NewMem(), domains.New().Kinds(), 4<<20, 1<<20
	if w.opt.Break.Kinds != nil {
		cfg.Kinds = w.opt.Break.Kinds(cfg.Kinds)
	}
	l, err := ledger.Open(cfg)
	if err != nil {
		w.found("I4", "replay", "%v", err)
		return
	}
	defer l.Close()
	entries := w.record.log()
	for len(entries) > 0 {
		n := min(len(entries), 1+w.random.IntN(40))
		if _, err := l.Apply(entries[:n]); err != nil {
			w.found("I4", "replay", "%v", err)
			return
		}
		entries = entries[n:]
	}
	snap, err := l.Read()
	if err != nil {
		w.found("I4", "replay", "%v", err)
		return
	}
	defer snap.Close()
	w.record.state("the replay", snap.Index(), snap.StateHash())
}
