package stripe

import (
	"cmp"
	"fmt"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
)

// mapping is a mapped meter as of one leaf.
type mapping struct {
	kind.StripeMeter
	rule  aggregate.Rule
	set   uint64 // leaf of stripe.set
	scale uint8  // of the meter at that leaf, which the price at Stripe assumes
	fault string // why its usage is withheld; empty if it is sent
}

// amount is what one event adds to one mapped meter.
type amount struct {
	*mapping
	n uint64
}

// mappingsAt returns the mapped meters as of an index. Those of the leaf being read are cached.
func (t *Tally) mappingsAt(index uint64) []mapping {
	current := index == t.body.To
	if current && t.mappings != nil {
		return t.mappings
	}
	list := []mapping{}
	if conn, set, ok := LookupConnection(t.view, index); ok {
		for _, m := range conn.Meters {
			d, scale := definition(t.view, m.Meter, index), definition(t.view, m.Meter, set).Scale
			fault := unsupported(&d)
			if fault == "" && d.Scale != scale {
				fault = scaleChanged
			}
			for _, other := range list {
				if other.Event == m.Event && other.fault == "" && other.scale != scale {
					fault = cmp.Or(fault, "shares its event name with another scale")
				}
			}
			rule := aggregate.NewRule(&d, d.Kind != "" && !t.snap.Knows(d.Kind))
			list = append(list, mapping{StripeMeter: m, rule: rule, set: set, scale: scale, fault: fault})
		}
	}
	if current {
		t.mappings = list
	}
	return list
}

const scaleChanged = "has changed its scale"

// measure returns what a leaf adds to the meters that were mapped as of an index, by the rules
// that meter queries use.
func (t *Tally) measure(use *verify.Leaf, index uint64) (amounts []amount, err error) {
	var event *ledger.StoredEvent
	use = aggregate.Billable(use)
	mappings := t.mappingsAt(index)
	for i := range mappings {
		m := &mappings[i]
		s, ok := m.rule.Sample(use)
		if !ok || !m.rule.Takes(use.Kind) {
			continue
		}
		if m.rule.Reads() {
			if event == nil {
				if event, err = t.snap.Event(t.tenant.Slot, use.Index); err != nil {
					return nil, err
				}
			}
			parts, err := catalog.Parts(&ledger.StoredEvent{Index: event.Index, Leaf: use, Payload: event.Payload}, &m.rule)
			if err != nil {
				return nil, err
			}
			if len(parts) == 0 {
				continue
			}
			s.N = 0
			for _, p := range parts {
				s.N += p.N
			}
		}
		if m.rule.Aggregation == kind.Count {
			s.N = 1
		}
		// Usage of an unknown ID counts at its assignment, and may predate a change of scale.
		if m.fault == "" && use.Index < index && definition(t.view, m.Meter, use.Index).Scale != m.scale {
			stale := *m
			stale.fault, m = scaleChanged, &stale
		}
		if s.N != 0 || m.fault != "" {
			amounts = append(amounts, amount{m, s.N})
		}
	}
	return amounts, nil
}

// withhold reports usage that a faulty mapping keeps from Stripe, once a day for each mapping.
func (t *Tally) withhold(m *mapping, at int64) {
	t.report(fmt.Sprint("withheld ", m.set, m.Meter, m.fault, at/int64(24*time.Hour)),
		kind.StripeProblem{Reason: fmt.Sprintf("usage not sent: meter %s %s; fix the mapping", m.Meter, m.fault)})
}

// redefined reports a change to the value of a mapped meter, which clusters below
// level.StripeMappings accept. What Stripe already has was computed by the old definition.
func (t *Tally) redefined(leaf *verify.Leaf) {
	for _, m := range t.mappingsAt(leaf.Index) {
		if m.fault == "" && !sameValue(definition(t.view, m.Meter, leaf.Index-1), definition(t.view, m.Meter, leaf.Index)) {
			t.report(fmt.Sprint("redefined ", leaf.Index), kind.StripeProblem{
				Reason: fmt.Sprintf("meter %s was redefined at leaf %d: Stripe has earlier usage by the old definition", m.Meter, leaf.Index),
			})
		}
	}
}
