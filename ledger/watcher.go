package ledger

import (
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// A Watcher follows a part of the state, whichever kind of event or timer changes it. Its methods
// are pure functions, and only the Writes and Timers of their results are used.
type Watcher interface {
	// Before is called if an event's writes are about to be applied. The effect has no leaf yet.
	Before(v View, e Effect) Decision
	// After is called when the event has its leaf, also if it was refused. The view shows its writes.
	After(v View, e Effect) Decision
}

// Effect is what an event did. It is valid only during the call that receives it.
// For a timer that leaves a leaf, the event has only that leaf's kind, the leaf has only its index, time
// and kind, and there is no hash.
type Effect struct {
	Event  *Event
	Time   int64
	Writes []Write // of the event's handler
	Detail []byte

	Leaf *verify.Leaf
	Hash nhi.Digest // of the leaf
}

// timerEffect returns the effect of a timer's decision, unless it writes nothing or leaves no leaf.
func timerEffect(d *Decision, at int64) (Effect, bool) {
	if len(d.Leaves) == 0 || len(d.Writes) == 0 {
		return Effect{}, false
	}
	return Effect{Event: &Event{Event: &nhi.Event{Kind: d.Leaves[0].Kind}}, Time: at, Writes: d.Writes}, true
}

// notifyWatchers applies the results of one method of each Watcher.
func (a *apply) notifyWatchers(ts *tenantState, method func(Watcher, View, Effect) Decision, e Effect) error {
	for _, k := range a.watchers {
		if ts.Slot == SystemSlot || a.meta.Active < k.Since {
			continue
		}
		if d := method(k.Watcher, ts.view, e); len(d.Writes)+len(d.Timers) > 0 {
			if err := a.perform(ts, k.handler, &Decision{Writes: d.Writes, Timers: d.Timers}); err != nil {
				return err
			}
		}
	}
	return nil
}
