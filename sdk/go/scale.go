package creto

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/creto-systems/creto/meter/enforce"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/nhi"
)

const (
	// definitionAge is how long a meter's definition is used without another request.
	definitionAge = time.Minute
	// definitionWait limits the wait for a definition if an earlier one can take its place.
	definitionWait = time.Second
	// maxDefinitions bounds the cache, which starts again when it is full.
	maxDefinitions = 4096
)

// ScaleError means that an amount was refused before it was sent, because the meter's scale is not
// the one in [Options.Scales].
type ScaleError struct {
	Meter    string
	Scale    int // of the meter
	Declared int // by the program; 0 if Options.Scales lacks the meter

	one, thousand string // what these integers would record
}

func (e *ScaleError) Error() string {
	return fmt.Sprintf("meter %s has scale %d, not %d: the amount 1 records %s, and 1000 records %s; "+
		"convert your amounts, and set Options.Scales[%q] to %d", e.Meter, e.Scale, e.Declared, e.one, e.thousand, e.Meter, e.Scale)
}

// scales checks a program's integers against the definitions of their meters.
type scales struct {
	declared map[string]int
	skip     bool

	mu    sync.Mutex
	known map[meterKey]definition // guarded by mu
}

type meterKey struct {
	tenant nhi.ID
	name   string
}

type definition struct {
	limits.Meter
	until time.Time
}

func newScales(o *Options) *scales {
	return &scales{declared: maps.Clone(o.Scales), skip: o.SkipScaleCheck, known: make(map[meterKey]definition)}
}

func (s *scales) store(key meterKey, m limits.Meter) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.known) >= maxDefinitions {
		clear(s.known)
	}
	s.known[key] = definition{m, time.Now().Add(definitionAge)}
}

func (s *scales) current(key meterKey) (limits.Meter, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	last := s.known[key]
	return last.Meter, time.Now().Before(last.until)
}

// readMeter returns a meter's definition or, in an outage, the last one that it read. A caller who may
// not read it gets the standard meter of that name, or else the error.
func (c *Client) readMeter(ctx context.Context, key meterKey) (limits.Meter, error) {
	c.scales.mu.Lock()
	last, isKnown := c.scales.known[key]
	c.scales.mu.Unlock()
	if isKnown && time.Now().Before(last.until) {
		return last.Meter, nil
	}
	wait := declaredTimeout
	if isKnown {
		wait = definitionWait
		c.scales.store(key, last.Meter) // other calls do not wait for this request
	}
	if isKnown || ctx.Done() == nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, wait)
		defer cancel()
	}
	m, err := limits.ReadMeter(ctx, c, key.tenant, key.name)
	switch {
	case err != nil && isKnown:
		return last.Meter, nil
	case err != nil && !limits.Denied(err):
		return m, err
	case m.Definition == nil:
		m, _ = limits.StandardMeters(key.name)
		if _, isDeclared := c.scales.declared[key.name]; err != nil && m.Definition == nil && !isDeclared {
			return m, fmt.Errorf("the scale of meter %[1]s is unknown; give the client a token, or declare it in Options.Scales[%[1]q]: %w", key.name, err)
		}
	}
	c.scales.store(key, m)
	return m, nil
}

// checkScale returns a *ScaleError unless the program has declared the scale that a meter has. c can
// be nil, and then knows only the standard meters.
func (c *Client) checkScale(ctx context.Context, tenant nhi.ID, meter string) error {
	if c == nil {
		standard, _ := limits.StandardMeters(meter)
		return compareScale(standard, 0)
	}
	if c.scales.skip || kind.CheckMeter(meter) != nil { // the event's encoder reports the name
		return nil
	}
	m, err := c.readMeter(ctx, meterKey{tenant, meter})
	if err != nil {
		return err
	}
	return c.scales.check(m)
}

func (s *scales) check(m limits.Meter) error {
	declared, ok := s.declared[m.Name]
	if ok && m.Definition == nil { // there is nothing to compare it with
		return nil
	}
	return compareScale(m, declared)
}

func compareScale(m limits.Meter, declared int) error {
	if scale := int(m.Definition.GetScale()); scale != declared {
		return &ScaleError{Meter: m.Name, Scale: scale, Declared: declared, one: m.InUnit(1), thousand: m.InUnit(1000)}
	}
	return nil
}

func (a *Agent) checkScales(ctx context.Context, quantities []Quantity) error {
	for _, q := range quantities {
		if err := a.c.Client.checkScale(ctx, a.c.Tenant, q.Meter); err != nil {
			return err
		}
	}
	return nil
}

func (r *Request) checkScales(ctx context.Context, c *Client, tenant nhi.ID) error {
	for _, q := range r.Reserve {
		if err := c.checkScale(ctx, tenant, q.Meter); err != nil {
			return fmt.Errorf("request approval: %w", err)
		}
	}
	return nil
}

// meter is readMeter for an enforcer, which must keep reports during an outage. If no node answers, it
// uses the units that it read last.
func (f enforced) meter(name string) (limits.Meter, error) {
	c, key := f.a.c.Client, meterKey{f.a.c.Tenant, name}
	if m, isCurrent := c.scales.current(key); isCurrent {
		return m, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), declarationsPause)
	defer cancel()
	m, err := c.readMeter(ctx, key)
	if err == nil || limits.Denied(err) {
		return m, err
	}
	m, isKnown := f.declarations.meter(name)
	if _, isDeclared := c.scales.declared[name]; !isKnown && !isDeclared {
		return m, fmt.Errorf("%w: the enforcer has never read the scales of the meters: %w", enforce.ErrAway, err)
	}
	c.scales.store(key, m)
	return m, nil
}

// CheckMeter implements enforce.Meters.
func (f enforced) CheckMeter(name string) error {
	if c := f.a.c.Client; c == nil || c.scales.skip || kind.CheckMeter(name) != nil {
		return c.checkScale(context.Background(), f.a.c.Tenant, name)
	}
	m, err := f.meter(name)
	if err != nil {
		return err
	}
	return f.a.c.Client.scales.check(m)
}

// ParseAmount implements enforce.Meters.
func (f enforced) ParseAmount(name, text string) (uint64, error) {
	a, err := limits.ParseAmount("amount", text)
	if err != nil {
		return 0, err
	}
	m, err := f.meter(name)
	if err != nil {
		return 0, err
	}
	return a.Stored(m)
}

// FormatAmount implements enforce.Meters.
func (f enforced) FormatAmount(name string, n uint64) string {
	m, _ := f.meter(name) // it was read for the amount that is answered
	return m.Spell(n)
}

// spell writes a program's integer for the APIs that take an amount in its meter's unit.
func (c *Client) spell(ctx context.Context, tenant nhi.ID, meter string, n uint64) (string, error) {
	m, err := c.readMeter(ctx, meterKey{tenant, meter})
	return m.Spell(n), err
}

// FormatAmount returns an integer of a result in its meter's unit, such as "3.6 s" for 3600 of
// gpu_seconds.
func (c *Client) FormatAmount(ctx context.Context, tenant nhi.ID, meter string, n uint64) (string, error) {
	m, err := c.readMeter(ctx, meterKey{tenant, meter})
	if err != nil {
		return "", err
	}
	return m.InUnit(n), nil
}
