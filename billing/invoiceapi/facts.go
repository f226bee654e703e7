package invoiceapi

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/logquery"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// facts caches the tenant's events that can change what was owed for an earlier time. The drafts of
// one session share it.
type facts struct {
	reversals []*takeBack               // nil until they are read
	assigned  map[nhi.ID][]reassignment // by each customer that they concern; likewise
	finalized *moment
}

// takeBack is a leaf that reverses another or makes it void.
type takeBack struct {
	index, target uint64
	time          int64
	original      int64  // see originalTime
	account       nhi.ID // of the target; zero if the leaf does not say

	resolved bool
	used     int64 // when the target happened; 0 if that is pruned or lost
	payer    nhi.ID
}

// reassignment gives usage that was recorded earlier to a customer, or takes it away.
type reassignment struct {
	index    uint64
	first    uint64     // the earliest leaf that it can concern; 0 if that is unknown
	external nhi.Digest // zero for an account that has moved
}

// moment is a time, with the index of the tenant's first leaf from then on.
type moment struct {
	time  int64
	index uint64
}

// takenBack returns the tenant's reversals in log order.
func (s *session) takenBack(ctx context.Context) ([]*takeBack, error) {
	if s.reversals != nil {
		return s.reversals, nil
	}
	list := []*takeBack{}
	for _, name := range []string{kind.Reverse, ledger.KindVoid} {
		err := s.client.EachAccepted(ctx, s.tenant.ID, name, 0, 0, func(leaf *verify.Leaf, _ []byte) error {
			target, ok := invoice.TakenBack(leaf)
			if !ok {
				return nil
			}
			original, err := s.originalTime(leaf)
			list = append(list, &takeBack{index: leaf.Index, target: target, time: leaf.Time, original: original, account: leaf.Account})
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	slices.SortFunc(list, func(x, y *takeBack) int { return cmp.Compare(x.index, y.index) })
	s.reversals = list
	return list, nil
}

// reversalsOf returns those of the wanted reversals whose usage a customer pays for.
func (s *session) reversalsOf(ctx context.Context, who nhi.ID, wanted func(*takeBack) bool) (list []*takeBack, err error) {
	all, err := s.takenBack(ctx)
	if err != nil {
		return nil, err
	}
	for _, x := range all {
		if !wanted(x) {
			continue
		}
		if err := s.resolve(x); err != nil {
			return nil, err
		}
		if x.payer == who {
			list = append(list, x)
		}
	}
	return list, nil
}

// resolve finds out when a reversal's usage happened, and who pays for it.
func (s *session) resolve(x *takeBack) error {
	if x.resolved {
		return nil
	}
	e, err := s.eventIfKept(x.target)
	if x.resolved = err == nil; e == nil {
		return err
	}
	o, err := invoice.OriginOf(e.Leaf, e.Payload)
	if err != nil {
		return err
	}
	upgrade, err := s.finalizedAt()
	if err != nil {
		return err
	}
	x.payer = s.payerOf(o, x.target)
	x.used, err = invoice.UsedAt(e.Leaf, e.Payload, upgrade.index)
	return err
}

// eventIfKept returns an event, or nil if it is pruned or lost.
func (s *session) eventIfKept(index uint64) (*ledger.StoredEvent, error) {
	e, err := s.snap.Event(s.tenant.Slot, index)
	if errors.Is(err, ledger.ErrPruned) || errors.Is(err, ledger.ErrLost) {
		return nil, nil
	}
	return e, err
}

// timeOf returns the commit time of a leaf. For one that is gone, it returns that of the first leaf
// from which the log is whole, or else the tenant's creation.
func (s *session) timeOf(index uint64) (int64, error) {
	for _, i := range []uint64{index, s.wholeFrom} {
		if i >= s.info.GetTreeSize() {
			return s.info.GetTimeNs(), nil
		}
		if e, err := s.eventIfKept(i); err != nil {
			return 0, err
		} else if e != nil {
			return e.Leaf.Time, nil
		}
	}
	e, err := s.snap.Event(0, s.tenant.Created)
	if err != nil {
		return 0, err
	}
	return e.Leaf.Time, nil
}

// reassignments returns what has changed a customer's earlier usage from an index on.
func (s *session) reassignments(who nhi.ID, since uint64) ([]reassignment, error) {
	if s.assigned == nil {
		all, err := s.readReassignments()
		if err != nil {
			return nil, err
		}
		s.assigned = all
	}
	list := slices.Clone(s.assigned[who])
	for _, h := range customer.ListHeld(s.view, who) { // a customer or subscription can also be set with the ID
		list = append(list, reassignment{h.Assigned, h.First, h.External})
	}
	return slices.DeleteFunc(list, func(r reassignment) bool { return r.index < since }), nil
}

func (s *session) readReassignments() (map[nhi.ID][]reassignment, error) {
	all := make(map[nhi.ID][]reassignment)
	for e, err := range logquery.Events(s.snap, s.tenant.Slot, ledger.Query{Kinds: &[]string{kind.CustomerAssign, kind.MoveAccount}}) {
		if err != nil {
			return nil, err
		}
		if !e.Leaf.Outcome.Code.Accepted() {
			continue
		}
		ev, err := nhi.DecodeEvent(e.Payload)
		if err != nil {
			return nil, err
		}
		if ev.Kind == kind.MoveAccount {
			b, err := kind.DecodeMoveAccountBody(ev.Body)
			if err != nil {
				return nil, err
			}
			if _, paid := customer.PayerOf(s.view, b.Account, e.Index-1); !paid { // its first payer has all its usage
				payer, _ := customer.PayerOf(s.view, b.Account, e.Index)
				all[payer.Customer] = append(all[payer.Customer], reassignment{index: e.Index})
			}
			continue
		}
		b, err := kind.DecodeAssignBody(ev.Body)
		if err != nil {
			return nil, err
		}
		var detail kind.Assigned
		if err := canon.Unmarshal(e.Detail, &detail); err != nil {
			return nil, err
		}
		x := reassignment{e.Index, cmp.Or(detail.First, detail.Since), b.External}
		if sub, _, ok := customer.InForce(s.view, b.Subscription, versions.Latest, billing.Forever); ok {
			all[sub.Customer] = append(all[sub.Customer], x)
		}
		all[b.Instead] = append(all[b.Instead], x)
	}
	return all, nil
}

// finalizedAt returns when the cluster reached level.Restatements. That is zero if it began there,
// and after everything if it has not reached it.
func (s *session) finalizedAt() (moment, error) {
	if s.view.Active() < level.Restatements {
		return moment{math.MaxInt64, versions.Latest}, nil
	}
	if s.finalized != nil {
		return *s.finalized, nil
	}
	var at moment
	for e, err := range logquery.Events(s.snap, 0, ledger.Query{Kinds: &[]string{ledger.KindFinalize, ledger.KindVersion}}) {
		if err != nil {
			return at, err
		}
		var b ledger.FinalizeBody
		if e.Leaf.Kind == ledger.KindVersion { // a restore raises the level without an admin's event
			var raised ledger.VersionBody
			err = canon.Unmarshal(e.Payload, &raised)
			b.Level = raised.Active
		} else if e.Leaf.Outcome.Code.Accepted() {
			var ev *nhi.Event
			if ev, err = nhi.DecodeEvent(e.Payload); err == nil {
				err = canon.Unmarshal(ev.Body, &b)
			}
		}
		if err == nil && b.Level == level.Restatements && (at.time == 0 || e.Leaf.Kind == ledger.KindFinalize) {
			at.time = e.Leaf.Time
			at.index, err = s.snap.IndexAt(s.tenant.Slot, at.time)
		}
		if err != nil {
			return at, err
		}
	}
	s.finalized = &at
	return at, nil
}
