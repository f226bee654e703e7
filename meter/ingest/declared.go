package ingest

import (
	"maps"
	"slices"

	"github.com/creto-systems/creto/meter/dimension"
)

// Declared returns the dimensions that the tenant's meters, prices and policies declare. Map logs
// the same ones.
func (m *Mapper) Declared() dimension.Declared {
	all := make(dimension.Declared)
	for _, quantity := range slices.Concat(
		[]string{dimension.EveryEvent}, slices.Collect(maps.Keys(m.readers)),
		slices.Collect(maps.Keys(m.external)), slices.Collect(maps.Keys(m.cfg.Priced)),
	) {
		r := &reading{declared: make(map[string]string)}
		if m.declare(r, quantity); len(r.declared) > 0 {
			all[quantity] = slices.Sorted(maps.Keys(r.declared))
		}
	}
	return all
}

// declare declares the dimensions that are logged with a quantity, or with dimension.EveryEvent.
func (m *Mapper) declare(r *reading, quantity string) {
	r.declarePriced(quantity, m.cfg.Priced[quantity])
	m.declareReaders(r, quantity)
	if d := m.external[quantity]; d != nil {
		r.declareMeter(d, true)
	}
	optional := dimension.Standard[quantity]
	if quantity == dimension.EveryEvent {
		optional = m.cfg.Policy
	}
	for _, name := range optional {
		r.declare(name, "")
	}
}

func (m *Mapper) declareReaders(r *reading, quantity string) {
	for _, d := range m.readers[quantity] {
		r.declareMeter(d, quantity != dimension.EveryEvent)
		r.declarePriced(d.Name, m.cfg.Priced[d.Name])
	}
}

// FromAddendum returns properties in an addendum of a usage event as dimensions: the named ones
// and, with all, every top-level one. It leaves out what cannot be a dimension.
func FromAddendum(addendum []byte, names []string, all bool) map[string]string {
	properties := make(map[string]any)
	if s := DecodeStored(addendum); s != nil {
		properties = s.Event.Properties
	} else {
		for name, value := range dimension.FromAddendum(addendum) {
			properties[name] = value
		}
	}
	if all {
		names = slices.AppendSeq(slices.Clone(names), maps.Keys(properties))
	}
	dims := make(map[string]string)
	for _, name := range names {
		value, _ := lookup(properties, name) // an invalid path has no value
		if text, ok := scalarText(value); ok && usableDim(name, text) {
			dims[name] = text
		}
	}
	return dims
}
