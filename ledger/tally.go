package ledger

import (
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
)

// A Tallier is a Handler that can decide a run of like events, and write their rows once. A handler
// that wraps one has no tallies unless it passes them on.
type Tallier interface {
	// Tally returns a tally for events of a kind, or nil.
	Tally(v View, kind string) Tally
}

// TallyOf returns a handler's tally, or nil.
func TallyOf(h Handler, v View, kind string) Tally {
	if t, ok := h.(Tallier); ok {
		return t.Tally(v, kind)
	}
	return nil
}

// A Tally decides events of one command that have the same kind, agent, link and account, and no
// addenda. The leaves and the final rows must be those that the handler's Decide would give.
//
// Apply makes all its own checks for each event. It ends the tally before anything else writes a row or
// reads a table that the tally holds. A Watcher gets no Writes for its events, and its Before
// already sees their effect.
type Tally interface {
	// Decide accepts an event with only Quantities and a Detail. If it reports false, the tally ends,
	// and the handler decides the event.
	Decide(ev *Event, at Stamp) (Decision, bool)
	// Count adds the event that Decide has just accepted.
	Count()
	// Holds reports whether End can write to a table.
	Holds(Table) bool
	// End returns the writes of the counted events.
	End() []Write
}

// maxEmptyTallies limits the tallies of a command that count nothing, because each repeats a decision.
const maxEmptyTallies = 4

// likeness is what the events of a tally share.
type likeness struct {
	kind           *kindEntry
	agent, account nhi.ID
	link           nhi.LinkID
}

// tallying is the state of the current command.
type tallying struct {
	like    likeness // of the last event that reached its handler
	tally   Tally    // nil if none is open
	tenant  *tenantState
	counted bool // the open tally has accepted an event
	empty   int  // tallies that have not
}

// decideByHandler is the last step of decide.
func (a *apply) decideByHandler(ts *tenantState, in *incoming, at Stamp) Decision {
	t, ev := &a.tallying, &in.ev
	like := likeness{in.kind, ev.Agent, ev.Account, ev.Link}
	if like == t.like && len(ev.Addenda)+len(in.sealed) == 0 && a.meta.Active >= level.Tallies {
		if t.tally == nil && t.empty < maxEmptyTallies {
			t.tally, t.tenant, t.counted = TallyOf(in.kind.Handler, ts.view, ev.Kind), ts, false
		}
		if t.tally != nil {
			ts.view.applying = nil // its own reads do not end it
			d, ok := t.tally.Decide(ev, at)
			if ts.view.applying, in.tallied = a, ok; ok {
				return d
			}
		}
	}
	a.endTally()
	t.like = like
	return in.kind.Handler.Decide(ts.view, ev, at)
}

func (a *apply) acceptTallied() {
	a.tallying.tally.Count()
	a.tallying.counted = true
}

// beforeRead makes a table of the tenant current.
func (a *apply) beforeRead(table Table) {
	if t := a.tallying.tally; t != nil && t.Holds(table) {
		a.endTally()
	}
}

// endTally writes the rows of the open tally, if there is one. It can run inside a handler's read, so
// it reports a broken declaration as a view does.
func (a *apply) endTally() {
	t := &a.tallying
	open := t.tally
	if open == nil {
		return
	}
	t.tally, t.tenant.view.applying = nil, nil
	if !t.counted {
		t.empty++
		return
	}
	if err := a.perform(t.tenant, t.like.kind.handler, &Decision{Writes: open.End()}); err != nil {
		panic(isolationPanic{err})
	}
}
