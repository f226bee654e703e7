package invoice

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// Opening is the state of a book's recurring meters at the start of a period. With it, an invoice
// can be computed again without earlier leaves. A Carry computes it. Its JSON names are a contract.
type Opening struct {
	At     string        `json:"at"` // start of the period's log
	Meters []MeterLevels `json:"meters"`
	// Billed is the state with which an earlier invoice of the same month began, if it differs.
	Billed []MeterLevels `json:"billed,omitempty"`
	// LastImport is the period's last leaf that imports a change from before At.
	LastImport uint64 `json:"last_import,omitempty,string"`
}

// MeterLevels is the opening state of one recurring meter.
type MeterLevels struct {
	Meter  string   `json:"meter"`
	Dims   []string `json:"dims,omitempty"` // by which the levels are kept apart: those that prices use
	Levels []Level  `json:"levels,omitempty"`
}

// Level is what one source of usage carries into a period.
type Level struct {
	Account  string            `json:"account,omitempty"`
	External string            `json:"external_digest,omitempty"`
	Lease    string            `json:"lease,omitempty"`
	Of       map[string]string `json:"of,omitempty"`
	TrialEnd string            `json:"trial_end,omitempty"` // the level is free until then
	Units    string            `json:"units,omitempty"`     // of a sum or weighted sum, in the meter's unit
	Values   []string          `json:"values,omitempty"`    // of a unique count
}

// Open gives a draft without terms its opening state; Bill takes it from Terms.Opening. It comes
// after Define and before the first leaf. o may be nil if no priced meter is recurring.
func (d *Draft) Open(o *Opening) error {
	if o == nil {
		return nil
	}
	at, err := time.Parse(time.RFC3339Nano, o.At)
	if err != nil {
		return fmt.Errorf("read opening state: %w", err)
	}
	d.opening, d.start = o, at.UnixNano()
	return nil
}

// billedPart returns the opening state of the part of the month that is already billed.
func (o *Opening) billedPart() *Opening {
	if o == nil || o.Billed == nil {
		return o
	}
	return &Opening{At: o.At, Meters: o.Billed, LastImport: o.LastImport}
}

// addOpening adds the opening state to the groups, once.
func (d *Draft) addOpening(p Period) error {
	if d.opened {
		return nil
	}
	d.opened = true
	for _, m := range d.recurring {
		name, i := m.def.Name, -1
		if d.opening != nil {
			i = slices.IndexFunc(d.opening.Meters, func(l MeterLevels) bool { return l.Meter == name })
		}
		switch {
		case i < 0:
			return &MeterError{name, "it is recurring, and its state at the start of the period was not supplied"}
		case d.start != p.From.UnixNano():
			return &MeterError{name, fmt.Sprintf("its opening state is for %s, but the period starts at %s", d.opening.At, formatTime(p.From.UnixNano()))}
		case !slices.Equal(d.opening.Meters[i].Dims, m.dims):
			return &MeterError{name, fmt.Sprintf("its opening state is grouped by %q, but the book prices it by %q", d.opening.Meters[i].Dims, m.dims)}
		}
		for _, l := range d.opening.Meters[i].Levels {
			if err := d.addLevel(m, l); err != nil {
				return fmt.Errorf("read opening state of %s: %w", name, err)
			}
		}
	}
	return nil
}

func (d *Draft) addLevel(m *meterOf, l Level) error {
	from, err := (&Source{Account: l.Account, External: l.External, Lease: l.Lease}).Origin()
	if err != nil {
		return err
	}
	c := levelChange{at: d.start, values: l.Values}
	if l.TrialEnd != "" {
		end, err := time.Parse(time.RFC3339Nano, l.TrialEnd)
		if err != nil {
			return err
		}
		c.at = max(c.at, end.UnixNano())
	}
	switch {
	case m.counts() != (l.Units == "") || m.counts() != (len(l.Values) > 0):
		return errors.New("a level must have values for a unique count, and units otherwise")
	case !m.counts():
		units, err := price.Parse(l.Units)
		var ok bool
		if c.units, ok = new(big.Int).SetString(units.Mul(price.MustParse("1e"+strconv.Itoa(int(m.scale)))).String(), 10); err != nil || !ok {
			return fmt.Errorf("units %q are not a number with at most %d decimal places", l.Units, m.scale)
		}
	}
	of, dims := m.pricedDims(dimList(l.Of))
	g, err := d.group(groupKey{meter: m.def.Name, dims: dims, from: from}, of, m)
	if err != nil {
		return err
	}
	return d.keep(g, c)
}

// levelChange is a change of a recurring meter that is not an event of the invoice: an opening
// level, an imported change, or a change during a trial. It has either a sample, units or values.
type levelChange struct {
	at     int64 // from when on it is billed
	sample *aggregate.Sample
	units  *big.Int
	values []string
}

func (d *Draft) keep(g *group, c levelChange) error {
	if g.all == nil {
		g.all = g.meter.newAggregate()
	}
	g.changes = append(g.changes, c)
	if d.single += max(1, len(c.values)); d.single > maxSingle {
		return ErrTooMany
	}
	return nil
}

// mergeInto adds a group's events and those of its other changes that are billed in the period.
func (g *group) mergeInto(a *aggregate.Aggregate, p Period) {
	a.Merge(g.all)
	g.addChanges(a, p, func(ns int64) int64 { return ns })
}

// addChanges adds the latter, at their times on a clock.
func (g *group) addChanges(a *aggregate.Aggregate, p Period, clock func(ns int64) int64) {
	for _, c := range g.changes {
		switch {
		case c.at >= p.To.UnixNano():
		case c.sample != nil:
			s := *c.sample
			s.Time = clock(c.at)
			a.Add(s)
		case c.units != nil:
			a.AddLevel(c.units, clock(c.at))
		default:
			for _, value := range c.values {
				a.AddValue(value)
			}
		}
	}
}

// levelChanges returns what an accepted leaf adds to recurring meters, and the event's dimensions.
func (d *Draft) levelChanges(leaf *verify.Leaf, payload []byte) (uses []use, dims []kind.Dim, err error) {
	if leaf.Kind != kind.ImportUsage {
		e, err := readEvent(leaf, payload)
		if err != nil {
			return nil, nil, err
		}
		uses, _, err = ruledUses(nil, d.recurring, leaf, e)
		return slices.DeleteFunc(d.keepOrder(uses), func(u use) bool { return u.of == nil }), e.dims, err
	}
	if payload == nil {
		return nil, nil, ErrNoPayload
	}
	b, err := kind.ReadImport(leaf.Index, payload)
	if err != nil {
		return nil, nil, err
	}
	for _, m := range d.recurring {
		if s, ok := m.rule.Imported(leaf.Index, b); ok {
			if err := m.rescale(&s); err != nil {
				return nil, nil, err
			}
			uses = append(uses, use{m.def.Name, m, s})
		}
	}
	return uses, dimList(b.Dims), nil
}

// addUnbilled takes a leaf that is not billed as usage. If it was imported or reported during a
// trial, it still changes the level of recurring meters.
func (d *Draft) addUnbilled(leaf *verify.Leaf, payload []byte) error {
	if len(d.recurring) == 0 {
		return nil
	}
	from, err := originOf(leaf, payload)
	if err != nil {
		return err
	}
	s, paid := d.stretchOf(from, leaf.Index)
	if d.terms != nil && !paid {
		return nil
	}
	if d.costs == nil {
		from = Origin{Account: cmp.Or(s.at, leaf.Account)}
	}
	uses, list, err := d.levelChanges(leaf, payload)
	if err != nil {
		return err
	}
	for _, u := range uses {
		if u.Time < d.start {
			if leaf.Index > d.opening.LastImport {
				return &MeterError{u.meter, fmt.Sprintf("its opening state lacks the change that leaf %d imports", leaf.Index)}
			}
			continue
		}
		of, dims := u.of.pricedDims(list)
		g, err := d.group(groupKey{meter: u.meter, dims: dims, from: from}, of, u.of)
		if err != nil {
			return err
		}
		if err := d.keep(g, levelChange{at: max(u.Time, s.trialEnd(u.Time)), sample: &u.Sample}); err != nil {
			return err
		}
	}
	return nil
}

// stretchOf returns the terms under which the customer pays for an origin's leaf.
func (d *Draft) stretchOf(from Origin, index uint64) (stretch, bool) {
	for _, s := range d.paid[from] {
		if s.covers(index) {
			return s, true
		}
	}
	return stretch{}, false
}

// trialEnd returns the end of the trial that is running at a time, or 0.
func (s stretch) trialEnd(at int64) int64 {
	if at >= s.trial[0] && at < s.trial[1] {
		return s.trial[1]
	}
	return 0
}

func dimList(dims map[string]string) (list []kind.Dim) {
	for _, name := range slices.Sorted(maps.Keys(dims)) {
		list = append(list, kind.Dim{Name: name, Value: dims[name]})
	}
	return list
}
