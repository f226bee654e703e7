package ingest

import (
	"maps"
	"slices"

	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
)

// Properties returns, by event type, the sorted names of the properties that meters and prices can
// use. Nested properties are named with dots.
func (m *Mapper) Properties() map[string][]string {
	byType := make(map[string][]string)
	var standard []catalog.Definition
	for eventType, meters := range m.cfg.Sources {
		r := &reading{declared: make(map[string]string)}
		for i := range meters {
			d := &meters[i]
			r.declareMeter(d, false)
			switch {
			case d.Property != "":
				r.declare(d.Property, "")
			case d.Aggregation != kind.Count:
				r.declare(d.Name, "")
				r.declare(defaultProperty, "")
			}
			if d.Standard {
				standard = append(standard, *d)
			}
		}
		byType[eventType] = m.withReaders(r, meters)
	}
	if byType[spanType] == nil {
		byType[spanType] = m.withReaders(&reading{declared: make(map[string]string)}, standard)
	}
	return byType
}

// withReaders returns r's declared names and those used by whatever reads the meters' quantities.
func (m *Mapper) withReaders(r *reading, meters []catalog.Definition) []string {
	for i := range meters {
		d := &meters[i]
		for _, quantity := range []string{d.Name, aggregate.NewRule(&d.MeterBody, d.Kind != "").Quantity, ""} {
			r.declarePriced(quantity, m.cfg.Priced[quantity])
			m.declareReaders(r, quantity)
		}
	}
	names := make(map[string]bool)
	for name := range r.declared {
		names[dotted(name)] = true
	}
	return slices.Sorted(maps.Keys(names))
}

// dotted converts a JSONPath to dots, and returns any other name as it is.
func dotted(name string) string {
	if path, err := kind.PropertyPath(name); err == nil {
		return path
	}
	return name
}

// Amounts returns, by property, the meters that read it as the event's amount. The amounts need not
// be parsed yet, so a filter on one of them is assumed to match.
func (m *Mapper) Amounts(e *Event) map[string][]catalog.Definition {
	amounts := make(map[string][]catalog.Definition)
	for _, d := range m.cfg.Sources[e.Type] {
		if d.Aggregation == kind.Count || d.Aggregation == kind.UniqueCount {
			continue
		}
		property := dotted(d.Property)
		if property == "" {
			if property = d.Name; e.Properties[property] == nil {
				property = defaultProperty
			}
		}
		amounts[property] = append(amounts[property], d)
	}
	r := &reading{event: e}
	isAmount := func(f kind.Filter) bool {
		_, ok := amounts[dotted(f.Dimension)]
		return ok
	}
	for property, meters := range amounts {
		amounts[property] = slices.DeleteFunc(meters, func(d catalog.Definition) bool {
			d.Filters = slices.DeleteFunc(slices.Clone(d.Filters), isAmount)
			matches, _ := r.matches(&d) // Map reports the error
			return d.Kind != "" && !matches
		})
	}
	return amounts
}

// Counting returns the meters that count u, which Map returned for e.
func (m *Mapper) Counting(e *Event, u *Usage) []*catalog.Definition {
	var counting []*catalog.Definition
	addReaders := func(quantity string) {
		for _, d := range m.readers[quantity] {
			if rule := aggregate.NewRule(&d.MeterBody, false); rule.Read(new(aggregate.Sample), u.Dims) {
				counting = append(counting, d)
			}
		}
	}
	meters := m.cfg.Sources[e.Type]
	for _, q := range u.Quantities {
		for i := range meters {
			if d := &meters[i]; d.Kind != "" && d.Name == q.Meter {
				counting = append(counting, d)
			}
		}
		addReaders(q.Meter)
	}
	addReaders("")
	return counting
}

// Has reports whether the event has a value for a property, which can be nested.
func (e *Event) Has(property string) bool {
	value, _ := lookup(e.Properties, property) // an invalid path has no value
	return value != nil
}
