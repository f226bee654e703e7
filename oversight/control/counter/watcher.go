package counter

import (
	"github.com/creto-systems/creto/access/setuprun"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/kind"
)

// Watcher keeps the chains of version 2. It implements ledger.Watcher.
type Watcher struct {
	// Announce adds to d what tells people about the states of a leaf. takenOver is the subject of its
	// control.TakeoverState, or zero. Announce may be nil.
	Announce func(v ledger.View, e ledger.Effect, takenOver nhi.ID, d *ledger.Decision)
}

// Before links what an event is about to replace, and leaves for After what only this view shows.
func (Watcher) Before(v ledger.View, e ledger.Effect) ledger.Decision {
	changes, budgets := canChangeState(e), writesQuota(v, e)
	if !changes && !budgets && !canBePending(e.Event) {
		return ledger.Decision{}
	}
	u := newUpdate(v, e.Event, v.NextIndex(), e.Time)
	if changes {
		u.addEarlier()
	}
	if e.Event.Kind == control.KindRename {
		u.linkRename(e.Event)
	}
	if budgets {
		u.linkBudgets(e)
	}
	if s := pendingState(v, e); s != nil {
		u.set([]byte{prefixPending}, canon.MustMarshal(s))
	}
	return ledger.Decision{Writes: u.finish()}
}

// After links an escape, or the states that an event has changed and who authorized it.
func (w Watcher) After(v ledger.View, e ledger.Effect) ledger.Decision {
	accepted := e.Leaf.Outcome.Code.Accepted()
	changes := accepted && canChangeState(e)
	joins := accepted && e.Leaf.Kind == kind.Join
	operator, claimed := setuprun.OperatorOf(v, e.Event, e.Time)
	unchecked := accepted && e.Leaf.Kind == control.KindUnchecked
	step, budgets := accepted && isStep(v, e.Event), writesQuota(v, e)
	rule := changesRuleStart(v, e)
	if !rule && !changes && !joins && !claimed && !unchecked && !step && !budgets && !canBePending(e.Event) && !oversight.Judges(e.Leaf.Kind) {
		return ledger.Decision{}
	}
	u := newUpdate(v, e.Event, e.Leaf.Index, e.Time)
	if budgets {
		budgets, u.announce = u.budgetsOfEvent()
	}
	u.countEscape(e)
	if unchecked {
		u.countUnchecked(e)
	}
	if changes {
		u.follow(e)
	}
	if joins {
		u.linkTakeover(takeoverByJoin(v, e))
	}
	switch s := u.takePending(e.Event); {
	case s == nil || !accepted:
	case s.Authorizes():
		u.linkAuthorization(e, s)
	default:
		u.linkTakeover(s)
	}
	if rule {
		u.linkRuleStart(e)
	}
	recorded := u.advanced || budgets || e.Leaf.Kind == control.KindRename || control.IsConfiguration(e.Leaf.Kind)
	if claimed && accepted && recorded {
		u.append(control.States, 0, &control.State{Type: control.OperatorState, Subject: operator, Actor: u.actor})
	}
	if step {
		u.linkStep(e)
	}
	d := ledger.Decision{Writes: u.finish()}
	if u.announce && w.Announce != nil {
		w.Announce(v, e, u.takenOver, &d)
	}
	return d
}

// canBePending reports whether an event can have a pendingState. It reads no state.
func canBePending(ev *ledger.Event) bool { return ev.Kind == kind.Enroll || mayBeProtected(ev) }

// pendingState returns an event's state that depends on the view before it, or nil.
func pendingState(v ledger.View, e ledger.Effect) *control.State {
	switch {
	case e.Event.Kind == kind.Enroll:
		return takeoverByInvitation(v, e)
	case mayBeProtected(e.Event):
		return authorizationOf(v, e.Event)
	}
	return nil
}

// takePending removes and returns what Before has left, or nil.
func (u *update) takePending(ev *ledger.Event) *control.State {
	if !canBePending(ev) {
		return nil
	}
	key := []byte{prefixPending}
	value, ok := u.get(key)
	if !ok {
		return nil
	}
	s := new(control.State)
	decode(value, s)
	u.writes = append(u.writes, ledger.Write{Table: Table, Key: key, Delete: true})
	return s
}
