package catalog

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/aggregate"
)

// Unmetered is the quantity of events from outside that no meter of their type lets through: they are recorded with 0 of it, so that nobody is billed for them.
const Unmetered = "unmetered"

// Sources returns which meters events of other systems feed now, by the events' types. A meter whose kind is none of the ledger's is made of events of
// that type; one without a kind is fed by events that are called as it is.
func Sources(s *ledger.Snapshot, v ledger.View) map[string][]Definition {
	out, own := make(map[string][]Definition), make(map[string]bool)
	meters.Each(v, func(_ []byte, since uint64, r *row) {
		d := Definition{MeterBody: r.Body, Since: since}
		if r.Retired {
			return
		}
		if own[d.Name] = true; d.Kind == "" {
			out[d.Name] = append(out[d.Name], d)
		} else if d.outside(s) {
			out[d.Kind] = append(out[d.Kind], d)
		}
	})
	for i := range standard {
		if b := &standard[i]; b.Kind == "" && !own[b.Name] {
			out[b.Name] = append(out[b.Name], Definition{MeterBody: *b, Standard: true})
		}
	}
	return out
}

// outside says whether a meter is made of events of another system.
func (d *Definition) outside(s *ledger.Snapshot) bool { return d.Kind != "" && !s.Knows(d.Kind) }

// Passes says whether the filters let an event of these dimensions through.
func (d *Definition) Passes(dims map[string]string) bool { return aggregate.Passes(dims, d.Filters) }
