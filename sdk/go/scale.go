package creto

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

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

// readMeter returns a meter's definition or, in an outage, the last one that it read. A caller who may
// not read it gets the standard meter of that name, if there is one.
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
	declared, ok := c.scales.declared[meter]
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

// checkEnforcedScale is checkScale for an enforcer, which must keep reports during an outage. If no node
// answers, it checks only the standard meters until the next attempt.
func (a *Agent) checkEnforcedScale(meter string) error {
	c := a.c.Client
	ctx, cancel := context.WithTimeout(context.Background(), declarationsPause)
	defer cancel()
	err := c.checkScale(ctx, a.c.Tenant, meter)
	if _, refused := errors.AsType[*ScaleError](err); err == nil || refused {
		return err
	}
	standard, _ := limits.StandardMeters(meter)
	c.scales.store(meterKey{a.c.Tenant, meter}, standard)
	return c.checkScale(ctx, a.c.Tenant, meter)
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
