package stripe

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi/canon"
)

// definition returns a meter's definition as of an index. An undefined meter is a sum of whole
// units.
func definition(v ledger.View, name string, index uint64) kind.MeterBody {
	if d, ok := catalog.Lookup(v, name, index); ok {
		return d.MeterBody
	}
	return kind.MeterBody{Name: name, Aggregation: kind.Sum}
}

// unsupported returns why Stripe cannot compute a meter by adding up lines, or "" if it can.
func unsupported(b *kind.MeterBody) string {
	switch {
	case b.Aggregation != kind.Sum && b.Aggregation != kind.Count:
		return "aggregates by " + b.Aggregation.String()
	case b.Kind == kind.ImportUsage: // another system has billed it
		return "is made of imported usage"
	case b.Recurring: // Stripe starts every period at zero
		return "is recurring"
	case b.Negative: // Stripe bills a negative total as zero
		return "allows negative amounts"
	}
	return ""
}

// sameValue reports whether two definitions give the same value for the same events. Every field
// counts unless it is known not to. Rounding happens before an event is recorded.
func sameValue(a, b kind.MeterBody) bool {
	encode := func(m kind.MeterBody) []byte {
		m.Version, m.Unit, m.GroupBy, m.Description, m.Rounding = 0, "", nil, "", kind.RoundNone
		if m.Aggregation == kind.Sum && m.Kind == "" && m.Property == m.Name {
			m.Property = ""
		}
		return canon.MustMarshal(m)
	}
	return bytes.Equal(encode(a), encode(b))
}

// checkMappings returns why Stripe would not get the meters' values, or "" if it would.
func checkMappings(v ledger.View, meters []kind.StripeMeter) string {
	scales := make([]uint8, len(meters))
	for i, m := range meters {
		d := definition(v, m.Meter, versions.Latest)
		if why := unsupported(&d); why != "" {
			return fmt.Sprintf("meter %s %s, which Stripe cannot reproduce: map a plain sum or count instead", m.Meter, why)
		}
		scales[i] = d.Scale
		for j, other := range meters[:i] {
			if other.Event == m.Event && scales[j] != d.Scale {
				return fmt.Sprintf("meters %s and %s have different scales, so Stripe cannot add them up: give each its own event name", other.Meter, m.Meter)
			}
		}
	}
	return ""
}

// GuardMeters wraps the catalog's kinds so that they refuse to change the value of a meter that is
// mapped to Stripe. Creto applies a new definition to the whole period, but cannot recompute what
// Stripe has already received.
func GuardMeters(kinds []ledger.Kind) []ledger.Kind {
	kinds = slices.Clone(kinds)
	for i := range kinds {
		kinds[i].Handler = meterGuard{kinds[i].Handler}
	}
	return kinds
}

type meterGuard struct{ ledger.Handler }

// Decide returns the catalog's decision unless it changes a mapped meter.
func (g meterGuard) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	d := g.Handler.Decide(v, ev, at)
	if d.Outcome != verify.OutcomeAccepted || v.Active() < level.StripeMappings {
		return d
	}
	next, ok := nextDefinition(ev.Kind, ev.Body)
	if !ok {
		return d
	}
	conn, _, connected := LookupConnection(v, versions.Latest)
	if !connected || eventOf(conn, next.Name) == "" || sameValue(definition(v, next.Name, versions.Latest), next) {
		return d
	}
	return meter.Refuse(verify.OutcomeConflict, fmt.Sprintf(
		"meter %s is mapped to Stripe, and this would change its value: define a new meter and map that instead, or remove the mapping first", next.Name))
}

// nextDefinition returns the definition that an accepted catalog event puts in force, if any.
// Retiring a meter changes its definition only if a standard meter has the same name.
func nextDefinition(name string, body []byte) (kind.MeterBody, bool) {
	switch name {
	case kind.MeterDefine:
		b, err := kind.DecodeMeterBody(body)
		return *b, err == nil
	case kind.MeterRetire:
		b, err := kind.DecodeRetireBody(body)
		for _, standard := range kind.Standard() {
			if err == nil && standard.Name == b.Name {
				return standard, true
			}
		}
	}
	return kind.MeterBody{}, false
}
