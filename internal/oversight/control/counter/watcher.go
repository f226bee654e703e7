package counter

import (
	"github.com/creto-systems/creto/internal/oversight/control"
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

// After links an escape, or the states that an event has changed.
func (w Watcher) After(v ledger.View, e ledger.Effect) ledger.Decision {
	changes := e.Leaf.Outcome.Code.Accepted() && canChangeState(e)
	if !changes && !oversight.Judges(e.Leaf.Kind) {
		return ledger.Decision{}
	}
	u := newUpdate(v, e.Event, e.Leaf.Index, e.Time)
	u.countEscape(e)
	if changes {
		u.follow(e)
	}
	d := ledger.Decision{Writes: u.finish()}
	if u.announce && w.Announce != nil {
		w.Announce(v, e, &d)
	}
	return d
}
