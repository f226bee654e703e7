package ingest

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/dimension"
	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
)

const (
	// spanType is the type of events whose properties are OpenTelemetry GenAI span attributes.
	spanType = "gen_ai"
	// responseProperty holds a provider's response, in place of a span's usage attributes.
	responseProperty = "gen_ai.response"
	// defaultProperty holds an event's amount if no meter names another property.
	defaultProperty = "value"
)

// Config is what a tenant has declared about its events.
type Config struct {
	// Sources lists meters by the event type that feeds them, as catalog.Sources returns them.
	Sources map[string][]catalog.Definition
	// Priced lists, by meter name, the dimensions that the tenant's prices select or group by.
	Priced map[string][]string
	// Policy lists the dimensions that policies read.
	Policy []string
}

// Usage is what an event adds to the permanent log.
type Usage struct {
	Quantities []verify.Quantity // sorted by meter
	Dims       map[string]string
	// Warnings are for the sender, such as a meter that skipped the event for lack of its property.
	Warnings []string
	// Missing maps each meter that skipped the event to the property that the event lacks.
	Missing map[string]string
}

// Mapper converts events to usage. It is safe for concurrent use.
type Mapper struct {
	cfg Config
	// readers lists the meters that aggregate recorded usage of any event type, by the quantity
	// that they read. Meters that read every event are under "".
	readers map[string][]*catalog.Definition
	// external has the meters of an event type, by name.
	external map[string]*catalog.Definition
}

// NewMapper returns a Mapper for one tenant. It keeps cfg's maps and does not modify them.
func NewMapper(cfg Config) *Mapper {
	m := &Mapper{cfg: cfg, readers: make(map[string][]*catalog.Definition), external: make(map[string]*catalog.Definition)}
	for _, meters := range cfg.Sources {
		for i := range meters {
			if d := &meters[i]; d.Kind == "" {
				quantity := aggregate.NewRule(&d.MeterBody, false).Quantity
				m.readers[quantity] = append(m.readers[quantity], d)
			} else {
				m.external[d.Name] = d
			}
		}
	}
	return m
}

// Map returns the usage that an event reports. It reads only e's Type and Properties. An
// error names the property and the meter that caused it.
func (m *Mapper) Map(e *Event) (*Usage, error) {
	r := &reading{
		event: e, quantities: make(map[string]uint64), amounts: make(map[string]bool),
		dims: make(map[string]string), declared: make(map[string]string),
	}
	meters := m.cfg.Sources[e.Type]
	var err error
	switch {
	case len(meters) == 0 && e.Type == spanType:
		err = r.readSpan()
	case len(meters) == 0:
		err = r.readUndefined()
	default:
		err = r.readMeters(meters)
	}
	if err != nil {
		return nil, err
	}
	if n := len(r.quantities); n > kind.MaxQuantities {
		return nil, fmt.Errorf("event type %.64q feeds %d meters; the limit is %d", e.Type, n, kind.MaxQuantities)
	}
	u := &Usage{Dims: r.dims}
	for _, name := range slices.Sorted(maps.Keys(r.quantities)) {
		u.Quantities = append(u.Quantities, verify.Quantity{Meter: name, N: r.quantities[name]})
		m.declare(r, name)
	}
	m.declare(r, dimension.EveryEvent)
	if err := r.chooseDims(); err != nil {
		return nil, err
	}
	u.Warnings, u.Missing = r.warnings, r.missing
	return u, nil
}

// reading is the state of mapping one event.
type reading struct {
	event      *Event
	quantities map[string]uint64
	amounts    map[string]bool // properties that were read as amounts
	dims       map[string]string
	// declared maps each declared dimension to the meter or price that needs it. The value is
	// empty if leaving out an unusable value cannot change an amount.
	declared map[string]string
	warnings []string
	missing  map[string]string
}

// readUndefined records an event whose type has no meter under the type's own name.
func (r *reading) readUndefined() error {
	name := r.event.Type
	if kind.CheckMeter(name) != nil {
		return fmt.Errorf("no meter reads event type %.64q, and it is not a valid meter name; define a meter with this type as its kind", name)
	}
	value, given := r.event.Properties[defaultProperty]
	if !given {
		return r.add(name, 1)
	}
	return r.addAmount(&kind.MeterBody{Name: name, Aggregation: kind.Sum}, name, defaultProperty, value)
}

// modelCall reads a span's usage attributes or, if it has none, the provider's response.
func modelCall(properties map[string]any) (*genai.Call, error) {
	call, err := genai.FromAttributes(properties)
	response, ok := properties[responseProperty].(map[string]any)
	if !ok || !errors.Is(err, genai.ErrUnknown) {
		return call, err
	}
	model, _ := properties["gen_ai.request.model"].(string)
	if call, err = genai.ParseResponseFor(encode(response), model); err != nil {
		return nil, fmt.Errorf("property %s: %w", responseProperty, err)
	}
	provider, ok := properties["gen_ai.provider.name"].(string)
	if !ok || provider == "" || len(provider) > kind.MaxDimSize {
		return nil, fmt.Errorf("property %s requires gen_ai.provider.name, a string of 1 to %d bytes", responseProperty, kind.MaxDimSize)
	}
	call.Provider = provider
	return call, nil
}

// readSpan records a model call in the standard token meters.
func (r *reading) readSpan() error {
	call, err := modelCall(r.event.Properties)
	if err != nil {
		return err
	}
	for _, d := range call.Dims() {
		r.dims[d.Name] = d.Value
	}
	for _, q := range call.Quantities() {
		r.quantities[q.Meter] = q.N
	}
	if len(r.quantities) == 0 { // a call without tokens is still an event
		r.quantities[kind.TokensInput] = 0
	}
	return nil
}

// missingError reports an event that lacks the property that a meter reads.
type missingError struct{ property, meter string }

func (e *missingError) Error() string {
	return fmt.Sprintf("property %q is missing: meter %s requires it", e.property, e.meter)
}

// readMeters records an event in each meter of its type. A meter whose property is missing is
// skipped, unless no other meter counts the event.
func (r *reading) readMeters(meters []catalog.Definition) error {
	var firstMissing error
	for i := range meters {
		d := &meters[i]
		counted, err := r.readMeter(d)
		if missing, ok := errors.AsType[*missingError](err); ok {
			firstMissing = cmp.Or(firstMissing, err)
			if r.missing == nil {
				r.missing = make(map[string]string)
			}
			r.missing[d.Name] = missing.property
			r.warnings = append(r.warnings, fmt.Sprintf("meter %s did not count the event: property %q is missing", d.Name, missing.property))
		} else if err != nil {
			return err
		}
		if counted {
			r.declareMeter(d, true)
		}
	}
	if len(r.quantities) == 0 {
		r.quantities[catalog.Unmetered] = 0
		return firstMissing
	}
	return nil
}

// readMeter adds the event to one meter and reports whether the meter counts it.
func (r *reading) readMeter(d *catalog.Definition) (counted bool, err error) {
	// The filters of a meter without an event type apply later, to the recorded dimensions.
	external := d.Kind != ""
	if external {
		if ok, err := r.matches(d); !ok {
			return false, err
		}
	}
	property := d.Property
	if property == "" {
		if d.Aggregation == kind.Count {
			return true, r.add(d.Name, 1)
		}
		if property = d.Name; r.event.Properties[property] == nil {
			property = defaultProperty
		}
	}
	value, err := lookup(r.event.Properties, property)
	switch {
	case err != nil:
		return false, fmt.Errorf("meter %s: %w", d.Name, err)
	case d.Aggregation == kind.Count && external:
		if value == nil { // it counts the events that have the property
			return false, nil
		}
		return true, r.add(d.Name, 1)
	case value == nil, d.Aggregation == kind.UniqueCount && value == "":
		return false, &missingError{property, d.Name}
	case d.Aggregation == kind.UniqueCount:
		return true, r.add(d.Name, 1)
	}
	quantity := aggregate.NewRule(&d.MeterBody, external).Quantity
	return true, r.addAmount(&d.MeterBody, quantity, property, value)
}

// matches reports whether the event passes all of a meter's filters.
func (r *reading) matches(d *catalog.Definition) (bool, error) {
	for _, f := range d.Filters {
		value, err := lookup(r.event.Properties, f.Dimension)
		if err != nil {
			return false, fmt.Errorf("meter %s: %w", d.Name, err)
		}
		text, ok := scalarText(value)
		if !ok && value != nil {
			r.warnings = append(r.warnings, fmt.Sprintf("meter %s did not count the event: its filter cannot match property %q, which is an object or array", d.Name, f.Dimension))
		}
		if !slices.Contains(f.Values, text) {
			return false, nil
		}
	}
	return true, nil
}

func (r *reading) add(quantity string, n uint64) error {
	if earlier, twice := r.quantities[quantity]; twice && earlier != n {
		return fmt.Errorf("quantity %s is ambiguous: one meter computes %d and another computes %d", quantity, earlier, n)
	}
	r.quantities[quantity] = n
	return nil
}
