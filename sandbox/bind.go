package sandbox

import (
	"context"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/sandbox/kind"
)

// Assignment returns what the node of a session is told.
func (i *Info) Assignment() *kind.Assignment {
	s := i.Session
	return &kind.Assignment{
		Claim: i.Claim, Agent: i.Agent, Link: i.Link, Account: i.Account, Node: i.Node, Template: i.Template, TemplateID: s.Template.Body.ID(),
		Image: s.Template.Body.Digest, Class: i.Class, Resources: s.Resources, Network: s.Network, Secrets: s.Secrets, Idle: s.Idle,
		PolicyEpoch: i.PolicyEpoch,
	}
}

// holdBind verifies a receipt at the edge, because Apply parses no JSON. It rejects what it cannot
// check: the session could be assigned to the node between this check and Apply.
func holdBind(ctx context.Context, v ledger.View, ev *nhi.Event, pk *nhi.PublicKey) error {
	b, err := kind.DecodeBindBody(ev.Body)
	if err != nil {
		return err
	}
	receipt, err := b.Open(ctx, pk)
	if err != nil {
		return err
	}
	i, ok := Get(v, b.Claim)
	if !ok || i.Session == nil || i.Node != ev.Agent {
		return errors.New("the sandbox is not assigned to this node")
	}
	if err := receipt.Meets(kind.NewReceipt(v.LedgerID(), ev.Tenant, i.Assignment())); err != nil {
		return err
	}
	return receipt.Satisfies(&i.Session.Template.Body)
}

// receiptInUse keeps the receipt of an open session from being pruned.
func receiptInUse(v ledger.View, _ *verify.Leaf, payload []byte) bool {
	ev, err := nhi.DecodeEvent(payload)
	if err != nil {
		return false
	}
	b, err := kind.DecodeBindBody(ev.Body)
	if err != nil {
		return false
	}
	i, ok := Get(v, b.Claim)
	return ok && !i.State.Done()
}

// nodeSession returns the open session that a node's event is about, or the refusal.
func nodeSession(v ledger.View, ev *ledger.Event, claim uint64) (*claimRow, ledger.Decision) {
	id, ok := node(ev)
	return openSession(v, claim, func(r *claimRow) bool { return ok && r.Node == id && r.Account == ev.Account })
}

// decideBind starts a session. A session has one binding, and an instance serves one session.
func (s *Sandbox) decideBind(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeBindBody(ev.Body)
	if err != nil {
		return refuseBody(err)
	}
	row, refused := nodeSession(v, ev, b.Claim)
	if row == nil {
		return refused
	}
	session := row.Session
	if session.Receipt != 0 {
		return refuse(verify.OutcomeExists, fmt.Sprintf("sandbox %d is already bound", b.Claim))
	}
	if _, used := v.Get(TableInstance, b.Instance[:]); used {
		return refuse(verify.OutcomeConflict, "the instance was already bound to another sandbox")
	}
	if s.mustEnd(v, row, at.Time) != "" {
		return refuse(verify.OutcomeUnauthorized, "the agent's authority has ended")
	}
	n, ok := read[nodeRow](v, TableNode, row.Node[:])
	if !ok || n.Lease == 0 {
		return refuse(verify.OutcomeConflict, "the node no longer offers long-lived sandboxes")
	}
	session.Receipt, session.Warm, session.Lease = v.NextIndex(), b.Warm, n.Lease
	session.Started, session.Sampled, session.Expires = at.Time, at.Time, at.Time+session.Timeout
	c := s.change(v, at)
	c.endPlacement(b.Claim, row)
	c.renew(b.Claim, row)
	c.set(TableClaim, indexKey(b.Claim), row)
	c.set(TableInstance, b.Instance[:], b.Claim)
	return c.decision()
}

// renew starts a new lease.
func (c *change) renew(claim uint64, row *claimRow) {
	c.d.Timers = append(c.d.Timers, claimTimer(claim, row.Deadline, true))
	row.Deadline = c.at + row.Session.Lease
	c.d.Timers = append(c.d.Timers, claimTimer(claim, row.Deadline, false))
}
