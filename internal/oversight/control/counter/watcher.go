package counter

import (
	"github.com/creto-systems/creto/internal/oversight/control"
	"github.com/creto-systems/creto/internal/setuprun"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/oversight"
)

// Watcher keeps the chains of version 2. It implements ledger.Watcher.
type Watcher struct {
	// Announce adds to d what tells people about the states of a leaf. It may be nil.
	Announce func(v ledger.View, e ledger.Effect, d *ledger.Decision)
}

// Before links what an event is about to replace.
func (Watcher) Before(v ledger.View, e ledger.Effect) ledger.Decision {
	if !canChangeState(e) {
		return ledger.Decision{}
	}
	u := newUpdate(v, e.Event, v.NextIndex(), e.Time)
	u.addEarlier()
	if e.Event.Kind == control.KindRename {
		u.linkRename(e.Event)
	}
	return ledger.Decision{Writes: u.finish()}
}

// After links an escape, or the states that an event has changed and the admin who ran its setup.
func (w Watcher) After(v ledger.View, e ledger.Effect) ledger.Decision {
	accepted := e.Leaf.Outcome.Code.Accepted()
	changes := accepted && canChangeState(e)
	operator, claimed := setuprun.OperatorOf(v, e.Event, e.Time)
	if !changes && !claimed && !oversight.Judges(e.Leaf.Kind) {
		return ledger.Decision{}
	}
	u := newUpdate(v, e.Event, e.Leaf.Index, e.Time)
	u.countEscape(e)
	if changes {
		u.follow(e)
	}
	recorded := u.advanced || e.Leaf.Kind == control.KindRename || control.IsConfiguration(e.Leaf.Kind)
	if claimed && accepted && recorded {
		u.append(control.States, 0, &control.State{Type: control.OperatorState, Subject: operator, Actor: u.actor})
	}
	d := ledger.Decision{Writes: u.finish()}
	if u.announce && w.Announce != nil {
		w.Announce(v, e, &d)
	}
	return d
}
