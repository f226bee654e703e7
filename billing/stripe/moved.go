package stripe

import (
	"fmt"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/logquery"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// given counts what was used under an external id before a person said whose it is. Where the id was taken from another customer, it takes back from
// that one what it was billed for by mistake. Both rest on what the leaf says: the state of now may know of later corrections, which have
// leaves of their own.
func (t *Tally) given(leaf *verify.Leaf) error {
	e, err := t.snap.Event(t.tenant.Slot, leaf.Index)
	if err != nil {
		return err
	}
	ev, err := nhi.DecodeEvent(e.Payload)
	if err != nil {
		return fmt.Errorf("read leaf %d: %w", leaf.Index, err)
	}
	b, err := kind.DecodeAssignBody(ev.Body)
	if err != nil {
		return fmt.Errorf("read leaf %d: %w", leaf.Index, err)
	}
	was, err := kind.DecodeAssigned(e.Detail)
	if err != nil {
		return fmt.Errorf("read detail of leaf %d: %w", leaf.Index, err)
	}
	s, _, ok := customer.InForce(t.view, b.Subscription, leaf.Index, leaf.Time)
	if !ok || s.Customer == b.Instead {
		return nil
	}
	if was.Since == 0 {
		if was.Account.IsZero() {
			return nil
		}
		return t.held(s.Customer, &customer.HeldAccount{Account: was.Account, Held: customer.Held{First: was.First, Last: was.Last}}, leaf)
	}
	last, err := t.lastGiven(b.External, was.Since, leaf.Index)
	if err != nil {
		return err
	}
	from := was.Since
	if !was.Account.IsZero() {
		from = was.First
	}
	return t.reported(from, leaf.Index, leaf.Index, func(e *ledger.StoredEvent, c *kind.Charged) error {
		ev, err := nhi.DecodeEvent(e.Payload)
		if err != nil {
			return fmt.Errorf("read leaf %d: %w", e.Index, err)
		}
		use, err := kind.DecodeExternalUsageBody(ev.Body)
		if err != nil {
			return fmt.Errorf("read leaf %d: %w", e.Index, err)
		}
		if use.External != b.External || c.Customer.IsZero() && c.Account != was.Account {
			return nil
		}
		since := max(last, e.Index) // that customer was billed for it as of there
		at, err := t.billedAt(e.Leaf, since)
		if err != nil {
			return err
		}
		if err := t.countUse(entry{group: group{customer: b.Instead, back: true, reassigned: leaf.Index}, at: at}, e.Leaf, since); err != nil {
			return err
		}
		return t.countUse(entry{group: group{customer: s.Customer}, at: leaf.Time}, e.Leaf, leaf.Index)
	})
}

// lastGiven returns the last leaf in [from, to) that gave an external id to somebody.
func (t *Tally) lastGiven(external nhi.Digest, from, to uint64) (uint64, error) {
	last := from
	err := t.assignments(external, from, to, func(e *ledger.StoredEvent, _ *kind.AssignBody) error {
		last = e.Index
		return nil
	})
	return last, err
}

// moved returns who pays by now for usage that a customer was charged for when it was reported, and since which leaf: before the one that is
// read, a person may have said that its external id is somebody else's.
func (t *Tally) moved(use *verify.Leaf, who nhi.ID) (nhi.ID, uint64, error) {
	since := use.Index
	if since == t.body.To {
		return who, since, nil
	}
	external, err := t.externalOf(use.Index)
	if err != nil {
		return who, since, err
	}
	err = t.assignments(external, use.Index, t.body.To, func(e *ledger.StoredEvent, b *kind.AssignBody) error {
		was, err := kind.DecodeAssigned(e.Detail)
		if err != nil {
			return fmt.Errorf("read detail of leaf %d: %w", e.Index, err)
		}
		s, _, ok := customer.InForce(t.view, b.Subscription, e.Index, e.Leaf.Time)
		if ok && b.Instead == who && was.Since != 0 && was.Since <= use.Index {
			who, since = s.Customer, e.Index
		}
		return nil
	})
	return who, since, err
}

// externalOf returns the external id that usage was reported under.
func (t *Tally) externalOf(index uint64) (id nhi.Digest, err error) {
	e, err := t.snap.Event(t.tenant.Slot, index)
	if err != nil {
		return id, err
	}
	ev, err := nhi.DecodeEvent(e.Payload)
	if err != nil {
		return id, fmt.Errorf("read leaf %d: %w", index, err)
	}
	b, err := kind.DecodeExternalUsageBody(ev.Body)
	if err != nil {
		return id, fmt.Errorf("read leaf %d: %w", index, err)
	}
	return b.External, nil
}

// assignments calls fn, in order, with the leaves in [from, to) by which a person gave an external id to somebody.
func (t *Tally) assignments(external nhi.Digest, from, to uint64, fn func(*ledger.StoredEvent, *kind.AssignBody) error) error {
	q := ledger.Query{Kind: kind.CustomerAssign, FromIndex: from, ToIndex: to}
	for e, err := range logquery.Events(t.snap, t.tenant.Slot, q) {
		if err != nil {
			return err
		}
		ev, err := nhi.DecodeEvent(e.Payload)
		if err != nil {
			return fmt.Errorf("read leaf %d: %w", e.Index, err)
		}
		b, err := kind.DecodeAssignBody(ev.Body)
		if err != nil || b.External != external || !e.Leaf.Outcome.Code.Accepted() {
			continue
		}
		if err := fn(e, b); err != nil {
			return err
		}
	}
	return nil
}

// reported calls fn with the accepted usage of external ids in the leaves [from, to) that was not taken back before another leaf.
func (t *Tally) reported(from, to, before uint64, fn func(*ledger.StoredEvent, *kind.Charged) error) error {
	back, err := t.snap.TakenBack(t.tenant.Slot, from, to)
	if err != nil {
		return err
	}
	q := ledger.Query{Kind: kind.ExternalUsage, FromIndex: from, ToIndex: to}
	for e, err := range logquery.Events(t.snap, t.tenant.Slot, q) {
		if err != nil {
			return err
		}
		if !e.Leaf.Outcome.Code.Accepted() {
			continue
		}
		c, err := kind.DecodeCharged(e.Detail)
		if err != nil {
			return fmt.Errorf("read detail of leaf %d: %w", e.Index, err)
		}
		if by, ok := back[e.Index]; ok && by < before {
			continue
		}
		if err := fn(e, c); err != nil {
			return err
		}
	}
	return nil
}
