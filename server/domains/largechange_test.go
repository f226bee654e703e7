package domains

import (
	"fmt"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

// largeChange is a proposer's request that registers agents, and that an admin has accepted.
type largeChange struct {
	*passkeyHolder
	request uint64
	bound   change.Bound
	steps   []*nhi.Event // with the parts
}

func newLargeAdmin(t *testing.T) (p *passkeyHolder, proposer nhi.ID) {
	w := newRightsTenant(t, level.LargeChanges, true)
	w.admin(ledger.KindTenantDelegate, ledger.TenantDelegateBody{Delegated: true})
	proposer = w.identity("ci", registry.Service).ID
	w.admin(request.KindSettings, &request.SettingsBody{Enabled: true, Proposers: []nhi.ID{proposer}})
	return w.holder("root", roles.TenantAdmin), proposer
}

func newLargeChange(t *testing.T, events int) *largeChange {
	p, ci := newLargeAdmin(t)
	c := &largeChange{passkeyHolder: p, request: p.Accepted(p.sendRequest(ci, true)).Index}
	c.bound = change.Bound{Ledger: p.LedgerID, Tenant: p.Tenant, Human: p.id, Seed: someDigest}
	for i := range events {
		c.bound.Events = append(c.bound.Events, p.newAgent(fmt.Sprint("agent", i)))
	}
	chain := change.NewChain(c.request, c.bound)
	confirmed := p.confirm(p.step(request.KindAccept, &request.AcceptBody{Request: c.request, Sender: ci}), chain.Head())
	p.Accepted(p.relay(confirmed[0]))
	c.steps, _ = chain.Steps(0, 2*events, c.row().Confirmation)
	return c
}

func (c *largeChange) row() (r *request.Request) {
	c.WithView(c.Tenant, func(v ledger.View) {
		r = request.Get(v, c.request)
		r.Made = r.Progress(v)
	})
	return r
}

func (c *largeChange) submitStep(i int) ledger.EventResult {
	c.steps[i].ClientTime = c.Now
	return c.relay(c.steps[i])
}

func (c *largeChange) commit(from, to int) {
	c.t.Helper()
	for i := from; i < to; i++ {
		c.Accepted(c.submitStep(i))
	}
}

func (c *largeChange) wantRow(state request.State, made uint32) {
	c.t.Helper()
	if r := c.row(); r.State != state || r.Made != made {
		c.t.Errorf("got a request that is %s after %d events, want %s after %d", r.State, r.Made, state, made)
	}
}

func TestChainIsCommittedInOrder(t *testing.T) {
	c := newLargeChange(t, 101)
	c.wantNoTrace("an event before its part", c.submitStep(1), ledger.ErrNotConfirmed)
	c.commit(0, 2)
	c.wantNoTrace("an event out of order", c.submitStep(3), ledger.ErrNotConfirmed)
	c.wantNoTrace("a part out of order", c.submitStep(100), ledger.ErrNotConfirmed)
	c.wantRow(request.Confirmed, 1)

	c.Advance(50 * time.Minute) // an ordinary confirmation would be deleted by now
	c.Tick()
	c.commit(2, len(c.steps))
	c.Accepted(c.Submit(c.Event(c.Node, request.KindClose, &request.CloseBody{Request: c.request, State: request.Done}))...)
	c.wantRow(request.Done, 101)
}

func TestPartThatDiffersIsNotConfirmed(t *testing.T) {
	c := newLargeChange(t, 101)
	c.commit(0, 100)
	c.bound.Events[100] = c.newAgent("another")
	c.steps, _ = change.NewChain(c.request, c.bound).Steps(0, len(c.steps), c.row().Confirmation)
	c.wantNoTrace("another part", c.submitStep(100), ledger.ErrNotConfirmed)
	c.wantNoTrace("an event of that part", c.submitStep(101), ledger.ErrNotConfirmed)
	c.wantRow(request.Confirmed, 99)
}

func TestChainEndsAfterAnHour(t *testing.T) {
	c := newLargeChange(t, 101)
	c.commit(0, 4)
	c.Advance(request.RunLife)
	c.Tick()
	c.wantRow(request.Done, 3)
	if r := c.submitStep(4); r.State == ledger.Sequenced && r.Outcome.Accepted() {
		t.Error("an event was accepted after the hour")
	}
	c.Advance(time.Hour)
	c.Tick()
	c.WithView(c.Tenant, func(v ledger.View) {
		if _, kept := ledger.GetConfirmation(v, c.id, request.Get(v, c.request).Confirmation); kept || len(request.AllRunning(v)) > 0 {
			t.Error("the confirmation is still stored, or the request still runs")
		}
	})
}

func TestRemovingTheProposerStopsAChain(t *testing.T) {
	c := newLargeChange(t, 101)
	c.commit(0, 100)
	c.admin(request.KindSettings, &request.SettingsBody{Enabled: true})
	c.Want(verify.OutcomeConflict, c.submitStep(100))
	c.wantNoTrace("an event of the refused part", c.submitStep(101), ledger.ErrNotConfirmed)
}

func TestChunksAreLimited(t *testing.T) {
	p, ci := newLargeAdmin(t)
	store := func(id uint64, number uint32) ledger.EventResult {
		return p.Submit(p.Event(p.Node, request.KindChunk, &request.ChunkBody{Request: id, Number: number, Events: someDigest, Bytes: 1 << 20}))[0]
	}
	var full uint64
	for range request.MaxTenantBytes / request.MaxLargeBytes {
		full = p.Accepted(p.sendRequest(ci, true)).Index
		p.Want(verify.OutcomeConflict, store(full, 1))
		for number := range uint32(request.MaxLargeBytes >> 20) {
			p.Accepted(store(full, number))
		}
		p.Want(verify.OutcomeLimit, store(full, request.MaxLargeBytes>>20))
	}
	next := p.Accepted(p.sendRequest(ci, true)).Index
	p.Want(verify.OutcomeLimit, store(next, 0))
	p.Accepted(p.Submit(p.Event(p.Node, request.KindClose, &request.CloseBody{Request: full, State: request.Withdrawn}))...)
	p.Tick()
	p.Accepted(store(next, 0))
}
