package sim

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/test/invariants"
)

// succession is the replacement of a node by one with empty disks: that is added and registered, catches up, gets its vote, and then the old
// one is removed. It goes on while faults come and go; without any it takes seconds.
type succession struct {
	old, fresh *machine
	done       atomic.Bool
	stage      atomic.Pointer[string]
}

// maxLag is how many commands a node may be behind that gets a vote.
const maxLag = 64

// replace begins a change, unless one is under way. If lost, the old node's hardware is gone for good.
func (w *world) replace(old *machine, lost bool) {
	if w.change != nil {
		return
	}
	fresh := w.build(w.base.spare(w.t, w.built-size))
	fresh.joining = true
	c := &succession{old: old, fresh: fresh}
	w.trace("node %s is to take the place of %s, whose hardware is gone: %t", fresh.name, old.name, lost)
	if lost && old.ruined == nil {
		w.kill(old)
		old.ruined = errors.New("hardware is gone")
	}
	list := append(slices.Clone(w.nodes()), fresh)
	w.list.Store(&list)
	w.change = c
	w.boot(fresh)
	cl := w.client(5000 + w.built)
	cl.patient = true
	w.operators.Go(func() {
		if err := c.run(w.ctx, cl); err != nil && w.ctx.Err() == nil {
			w.found("I12", fresh.name, "change of members: %v", err)
		}
	})
}

// run is what an operator does. It ends only with the run, or when all is done.
func (c *succession) run(ctx context.Context, cl *client) error {
	w, f := cl.w, c.fresh
	pop, err := registry.NewPossession(f.key.Key, w.base.ledger, nhi.ID{}, f.id, registry.Node)
	if err != nil {
		return err
	}
	pk := f.key.Key.Public()
	for _, act := range []struct {
		name, kind string
		body       interface{ Encode() ([]byte, error) }
		until      func() bool
	}{
		{"registered", ledger.KindNodeAdd, &ledger.NodeAddBody{
			ID: f.id, Role: registry.RoleVoter, Suite: pk.Suite(), Public: pk.Bytes(), Possession: pop,
			Ed: f.keys.Ed.Public().(ed25519.PublicKey), PQ: f.keys.PQ.Public(),
		}, nil},
		{"added", ledger.KindMember, &ledger.MemberBody{Op: ledger.MemberAdd, Node: f.id, Address: f.id.String()}, w.caughtUp(f)},
		{"promoted", ledger.KindMember, &ledger.MemberBody{Op: ledger.MemberPromote, Node: f.id}, func() bool {
			m, ok := w.member(f.id)
			return ok && m.Voter
		}},
		{"alone", ledger.KindMember, &ledger.MemberBody{Op: ledger.MemberRemove, Node: c.old.id}, func() bool {
			_, ok := w.member(c.old.id)
			return !ok && w.leader() != nil
		}},
		{"all", ledger.KindNodeRemove, &ledger.NodeRemoveBody{ID: c.old.id}, nil},
	} {
		c.stage.Store(&act.name)
		ev := cl.event(w.base.admin, nhi.LinkID{}, nhi.ID{}, act.kind, act.body)
		ev.Tenant = nhi.ID{}
		r, err := cl.insist(ctx, ev)
		if err != nil {
			return err
		}
		if r.Outcome != verify.OutcomeAccepted {
			return fmt.Errorf("%s: %s", act.kind, r.Outcome)
		}
		for act.until != nil && !act.until() {
			if err := sleep(ctx, 200*time.Millisecond); err != nil {
				return err
			}
		}
		w.trace("node %s is %s", f.name, act.name)
	}
	c.done.Store(true)
	return nil
}

// insist sends an act of the admin until somebody says what became of it.
func (c *client) insist(ctx context.Context, ev *nhi.Event) (ledger.EventResult, error) {
	payload, err := ev.Encode()
	if err != nil {
		return ledger.EventResult{}, err
	}
	env, err := nhi.SignEvent(c.w.base.admin.Key, payload)
	if err != nil {
		return ledger.EventResult{}, err
	}
	ack := invariants.Ack{Tenant: ev.Tenant, Signer: ev.Agent, ID: ev.ID}
	for ctx.Err() == nil {
		r, ok := c.send(ev, env)
		if !ok {
			continue
		}
		ack.Index, ack.LeafHash, ack.Outcome = r.Index, r.LeafHash, r.Outcome
		c.w.record.mu.Lock()
		c.w.record.acks = append(c.w.record.acks, ack)
		c.w.record.mu.Unlock()
		return r, nil
	}
	c.w.record.mu.Lock()
	c.w.record.tried = append(c.w.record.tried, ack)
	c.w.record.mu.Unlock()
	return ledger.EventResult{}, ctx.Err()
}

// caughtUp says whether a node is a member, and nearly where the leader is.
func (w *world) caughtUp(m *machine) func() bool {
	return func() bool {
		p, lead := m.running(), w.leader()
		_, found := w.member(m.id)
		return found && p != nil && lead != nil && p.log.AppliedIndex()+maxLag >= lead.raft.State().CommitIndex
	}
}

// member looks a node up in the configuration of whoever leads.
func (w *world) member(id nhi.ID) (consensus.Server, bool) {
	lead := w.leader()
	if lead == nil {
		return consensus.Server{}, false
	}
	for _, s := range lead.raft.State().Servers {
		if s.ID == id.String() {
			return s, true
		}
	}
	return consensus.Server{}, false
}

// reconcile is the leader's duty of a server.
func (p *process) reconcile(ctx context.Context) {
	snap, err := p.log.Read()
	if err != nil {
		return
	}
	ms, err := snap.Members()
	if err := errors.Join(err, snap.Close()); err != nil {
		return
	}
	if changed, err := server.Reconcile(ctx, p.raft, ms, p.m.id); err == nil && changed != nil {
		p.m.w.trace("node %s has changed the configuration about %s", p.m.name, changed.ID)
	}
}

// tend ends the change that is done, and begins one for a node that does not start any more.
func (w *world) tend() {
	if c := w.change; c != nil && c.done.Load() {
		w.trace("node %s has taken the place of %s", c.fresh.name, c.old.name)
		w.replaced++
		c.old.end(func() {})
		list := slices.DeleteFunc(slices.Clone(w.nodes()), func(m *machine) bool { return m == c.old })
		w.list.Store(&list)
		w.change = nil
	}
	for _, m := range w.nodes() {
		if m.ruined != nil && w.change == nil {
			w.replace(m, true)
		}
	}
}

// settled says whether no change is under way and none is due.
func (w *world) settled() bool {
	return w.change == nil && !slices.ContainsFunc(w.nodes(), func(m *machine) bool { return m.ruined != nil })
}

// announced holds the configuration of whoever leads against the system log, which comes first (I12).
func (w *world) announced() {
	lead := w.leader()
	if lead == nil {
		return
	}
	servers := lead.raft.State().Servers // before the log, which only gets ahead of it
	snap, err := lead.log.Read()
	if err != nil {
		return
	}
	ms, err := snap.Members()
	if err := errors.Join(err, snap.Close()); err != nil {
		return
	}
	w.record.saw("I12", 1)
	for _, s := range servers {
		i := slices.IndexFunc(ms, func(m ledger.Member) bool { return m.ID.String() == s.ID })
		// One that is to be removed is in the configuration until it is.
		if i < 0 || s.Voter && ms[i].State == ledger.MemberNonvoter || ms[i].State == ledger.MemberRemoved {
			w.found("I12", lead.m.name, "configuration has %+v, the system log says otherwise: %+v", s, ms)
		}
	}
}

// removedIt says whether a process ended because its node is no member any more.
func removedIt(err error) bool {
	return strings.HasPrefix(err.Error(), fmt.Sprintf("exit %d:", consensus.ExitRemoved))
}
