package counter

import (
	"iter"
	"slices"
	"sort"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/gap"
)

// uncheckedFacts returns the gap of a control.KindUnchecked event.
func uncheckedFacts(b *control.UncheckedBody, payload nhi.Digest) control.Facts {
	return control.Facts{
		Payload: payload, Subject: b.Action.Agent, People: []nhi.ID{b.Person}, Team: b.Team, State: gap.ToolUnchecked, Name: b.Client,
		Session: b.Session, Operation: b.Action.Operation, Rules: b.Rules,
	}
}

// countUnchecked links the escape of an accepted control.KindUnchecked event, if its call is dangerous.
func (u *update) countUnchecked(e ledger.Effect) {
	if b := unmarshal[control.UncheckedBody](e.Event.Body); len(b.Rules) > 0 {
		u.append(control.Escapes, e.Leaf.Index, &control.Escape{
			Leaf: e.Hash, Payload: e.Leaf.Payload, Requested: e.Time, Agent: b.Action.Agent, Person: b.Person, Team: b.Team,
			Cause: control.NoHook, Operation: b.Action.Operation, Resource: b.Action.Resource, Rules: b.Rules, Effects: b.Effects,
		})
	}
}

// KeepEscapes exempts the arguments of escapes from ledger.RetainArguments, so that they stay as long as
// their events. That includes the escapes from before level.Unobserved that still have them.
func KeepEscapes(kinds []ledger.Kind) []ledger.Kind {
	for i := range kinds {
		if expires := kinds[i].Expires; expires != nil {
			kinds[i].Expires = func(v ledger.View, leaf ledger.Recorded) bool {
				return expires(v, leaf) && (v.Active() < level.Unobserved || !isEscape(v, leaf.Index))
			}
		}
	}
	return kinds
}

func isEscape(v ledger.View, index uint64) bool {
	for range Between(v, control.Escapes, index, index+1) {
		return true
	}
	return false
}

// AppendsEscape reports whether the writes of Watcher.After link an escape.
func AppendsEscape(writes []ledger.Write) bool {
	return slices.ContainsFunc(writes, func(w ledger.Write) bool {
		return w.Table == Table && len(w.Key) > 0 && control.Chain(w.Key[0]) == control.Escapes
	})
}

// Between returns a chain's links for the events [from, to).
func Between(v ledger.View, chain control.Chain, from, to uint64) iter.Seq[*Row] {
	return func(yield func(*Row) bool) {
		count := slices.Concat(loadProgress(v).Heads, loadProgressV2(v).Heads)[chain].Count
		first := sort.Search(int(count), func(i int) bool { return Get(v, chain, uint64(i)).Link.Index >= from })
		for position := uint64(first); position < count; position++ {
			if row := Get(v, chain, position); row.Link.Index >= to || !yield(row) {
				return
			}
		}
	}
}
