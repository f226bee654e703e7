package counter

import (
	"iter"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/control"
)

// The functions of this file let a caller count events that are not committed, on its own copy of the
// state.

// EarlierStates returns the writes that link the next agents from before level.Escapes, or nil once
// all are linked.
func EarlierStates(v ledger.View, at int64) []ledger.Write {
	u := newUpdate(v, &ledger.Event{Event: new(nhi.Event)}, v.NextIndex(), at)
	u.addEarlier()
	return u.finish()
}

// Count returns the writes by which Apply counts an event. The view must show the event's own writes.
// It leaves out what only Watcher.Before can tell: who authorized the event, and a redeemed invitation.
func Count(v ledger.View, e ledger.Effect) []ledger.Write {
	return slices.Concat(observe(v, e.Leaf, e.Hash, e.Event.Payload).Writes, Watcher{}.After(v, e).Writes)
}

// Appended returns the links that the writes of Count add, with their chains.
func Appended(writes []ledger.Write) iter.Seq2[control.Chain, *Row] {
	return func(yield func(control.Chain, *Row) bool) {
		for _, w := range writes {
			if len(w.Key) == 0 || control.Chain(w.Key[0]) >= control.ChainsV2 {
				continue
			}
			row := new(Row)
			decode(w.Value, row)
			if !yield(control.Chain(w.Key[0]), row) {
				return
			}
		}
	}
}
