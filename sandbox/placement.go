package sandbox

import (
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/sandbox/kind"
)

// nodeCheckInterval is how long a node may hold a session without committing its receipt or an offer.
// A node that needs longer to start one repeats its offer every second.
const nodeCheckInterval = int64(3 * time.Second)

// placement lets a session move to another node. It exists until the receipt is committed or the
// session ends. Nothing runs before the receipt, so a move cannot repeat any work.
type placement struct {
	Least kind.Class `cbor:"1,keyasint"`           // the weakest class that the session accepts
	Check int64      `cbor:"2,keyasint,omitempty"` // when its node is checked next; 0 while it waits
	Offer uint64     `cbor:"3,keyasint,omitempty"` // index of the node's last offer when Check was set
	// Left has its earlier nodes. It never returns to one, so their late events cannot count.
	Left []nhi.ID `cbor:"4,keyasint,omitempty"`
}

// scheduleNodeCheck sets the next check of a session's node n. The caller stores the row.
func (c *change) scheduleNodeCheck(claim uint64, p *placement, n *nodeRow) {
	c.cancelNodeCheck(claim, p)
	p.Check, p.Offer = c.at+nodeCheckInterval, n.Index
	c.d.Timers = append(c.d.Timers, ledger.Timer{Due: p.Check, Name: timerPlacement, Ref: indexKey(claim)})
}

func (c *change) cancelNodeCheck(claim uint64, p *placement) {
	if p.Check > c.at {
		c.d.Timers = append(c.d.Timers, ledger.Timer{Due: p.Check, Name: timerPlacement, Ref: indexKey(claim), Cancel: true})
	}
}

// endPlacement makes a session's node final. The caller stores the row.
func (c *change) endPlacement(claim uint64, row *claimRow) {
	if row.Placement != nil {
		c.cancelNodeCheck(claim, row.Placement)
		row.Placement = nil
	}
}

// checkNode moves a session if its node has committed no offer since the previous check.
func (s *Sandbox) checkNode(v ledger.View, claim uint64, at ledger.Stamp) ledger.Decision {
	row, ok := read[claimRow](v, TableClaim, indexKey(claim))
	if !ok || row.Placement == nil || row.Placement.Check > at.Time {
		return ledger.Decision{}
	}
	n, ok := read[nodeRow](v, TableNode, row.Node[:])
	if !ok {
		return ledger.Decision{}
	}
	c := s.change(v, at)
	if silent := n.Index == row.Placement.Offer; !silent || !c.move(claim, row) {
		c.scheduleNodeCheck(claim, row.Placement, n)
		c.set(TableClaim, indexKey(claim), row)
	}
	return c.decision()
}

// move gives a session to another node with room, and reports whether it did. The node that it
// leaves gets no sessions until its next offer.
func (c *change) move(claim uint64, row *claimRow) bool {
	from, p := row.Node, row.Placement
	old, ok := read[nodeRow](c.v, TableNode, from[:])
	if !ok || p == nil || row.Deadline <= c.at {
		return false
	}
	left := append(p.Left, from)
	next := pick(c.v, row.queue(), p.Least, c.at, left...)
	if next.node == nil {
		return false
	}
	p.Left = left
	if !old.Lost && old.Capacity > 0 {
		c.lose(from, old)
	}
	old.Running--
	c.set(TableNode, from[:], old)
	c.del(TableRunning, runningKey(from, claim))

	c.use(next.id, next.node)
	c.recordAllocation(row, c.allocate(claim, row, next.class, next.rootfs))
	return true
}
