package changepreview

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/control/counter"
)

// record describes new links of the control record's chains, as the record will.
type record struct {
	name      func(nhi.ID) string
	replaying bool // the texts are not used, so names need not be decrypted

	history  *control.History  // read at first use
	coverage *control.Coverage // nil unless an event can change a state
}

func (r *record) nameOf(id nhi.ID) string {
	if r.replaying {
		return ""
	}
	return r.name(id)
}

// readStates finds whom the rule covers now.
func (r *record) readStates(before ledger.View, v *overlay, now int64) {
	for writes := counter.EarlierStates(v, now); len(writes) > 0; writes = counter.EarlierStates(v, now) {
		v.write(writes)
	}
	r.replaying = true
	r.coverage = counter.NewCoverage(before, r.nameOf)
	var last *control.Link
	counter.States(v, math.MaxUint64, func(l *control.Link, s *control.State) {
		if last != nil && !last.SameEvent(l) {
			r.coverage.Settle()
		}
		r.coverage.Add(l, s)
		last = l
	})
	r.coverage.Settle()
	r.replaying = false
}

// readHistory finds the settings in force.
func (r *record) readHistory(v ledger.View) error {
	type subject struct {
		kind string
		id   nhi.ID
	}
	type setting struct {
		link  *control.Link
		facts *control.Facts
	}
	latest := make(map[subject]setting)
	counter.Changes(v, control.StateKinds, func(l *control.Link, f *control.Facts) {
		latest[subject{l.Kind, f.Subject}] = setting{l, f}
	})
	r.replaying = true
	defer func() { r.replaying = false }()
	r.history = control.NewHistoryV2(r.nameOf)
	for _, s := range slices.SortedFunc(maps.Values(latest), func(a, b setting) int { return cmp.Compare(a.link.Index, b.link.Index) }) {
		var payload []byte
		if s.link.HasPayload() {
			leaf, _ := v.Leaf(s.link.Index) // Add reports a missing one
			payload = leaf.Event
		}
		if _, err := r.history.Add(s.link, s.facts, payload); err != nil {
			return err
		}
	}
	return nil
}

// describe returns the record's entry for the links of one event. before is the state before all events.
func (r *record) describe(before ledger.View, links []ledger.Write, payload []byte) (c control.Change, _ error) {
	for chain, row := range counter.Appended(links) {
		decoded, err := control.DecodeFacts(chain, row.Facts)
		if err != nil {
			return c, err
		}
		switch facts := decoded.(type) {
		case *control.State:
			r.coverage.Add(&row.Link, facts)
		case *control.Facts:
			if r.coverage != nil && before.Active() >= level.TeamSplits {
				r.coverage.AddSetting(&row.Link, facts)
			}
			if r.history == nil {
				if err := r.readHistory(before); err != nil {
					return c, err
				}
			}
			if c, err = r.history.Add(&row.Link, facts, payload); err != nil {
				return c, err
			}
		}
	}
	if r.coverage == nil {
		return c, nil
	}
	moved, _ := r.coverage.Settle()
	return c.With(moved), nil
}
