package catalog

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
)

// Unmetered is the quantity of events from outside that no meter of their type lets through: they are recorded with 0 of it, so that nobody is billed for them.
const Unmetered = "unmetered"

// Sources returns which meters events of other systems feed now, by the events' types. A meter whose kind is none of the ledger's is made of events of
// that type. Events that are called as a meter is feed it too, as the code of a billable metric does in Lago, unless that is the type of other meters.
func Sources(s *ledger.Snapshot, v ledger.View) map[string][]Definition {
	var defined []Definition
	meters.Each(v, func(_ []byte, since uint64, r *row) {
		if !r.Retired {
			defined = append(defined, Definition{MeterBody: r.Body, Since: since})
		}
	})
	return SourcesOf(defined, func(d *Definition) bool { return d.outside(s) })
}

// SourcesOf is Sources for a client. defined lists the tenant's own definitions that are in force,
// and external reports whether a meter's kind is an event type of another system.
func SourcesOf(defined []Definition, external func(*Definition) bool) map[string][]Definition {
	out, own := make(map[string][]Definition), make(map[string]bool)
	var named []Definition
	for _, d := range defined {
		if own[d.Name] = true; d.Kind == "" {
			out[d.Name] = append(out[d.Name], d)
		} else if external(&d) {
			out[d.Kind], named = append(out[d.Kind], d), append(named, d)
		} else if d.Kind == kind.Usage || d.Kind == kind.ExternalUsage {
			d.Kind = "" // it reads leaves, as one without a kind does
			named = append(named, d)
		}
	}
	for _, d := range named {
		if out[d.Name] == nil {
			out[d.Name] = []Definition{d}
		}
	}
	for i := range standard {
		if b := &standard[i]; b.Kind == "" && !own[b.Name] {
			out[b.Name] = append(out[b.Name], Definition{MeterBody: *b, Standard: true})
		}
	}
	return out
}

// outside says whether a meter is made of events of another system.
func (d *Definition) outside(s *ledger.Snapshot) bool { return d.Kind != "" && !s.Knows(d.Kind) }
