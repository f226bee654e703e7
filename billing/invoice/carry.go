package invoice

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/big"
	"reflect"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// maxChanges is how many changes of recurring meters one Carry keeps.
const maxChanges = 1 << 21

// ErrLongHistory means that recurring meters have more changes than a Carry keeps.
var ErrLongHistory = fmt.Errorf("recurring meters have more than %d changes before the period", maxChanges)

// Recurring reports whether the book prices a recurring meter. A draft of that book then needs an
// Opening.
func Recurring(b *price.Book, meters []aggregate.Meter) bool {
	return slices.ContainsFunc(meters, func(m aggregate.Meter) bool {
		return m.Recurring && slices.ContainsFunc(b.Charges, func(c price.Charge) bool { return c.Meter == m.Name })
	})
}

// Carry computes the Opening of a period in one pass. It is not safe for concurrent use.
type Carry struct {
	draft      *Draft // has the definitions and terms, and counts nothing
	start      int64
	skipOthers bool
	holders    map[holderKey]*holder
	changes    []change
	void       map[uint64]int64 // commit time of the leaf that takes each one back
	lastImport uint64
}

type holderKey struct {
	meter, dims string
	from        Origin
	trialEnd    int64 // 0 unless the period starts in a trial
}

// holder is what a Level is kept for.
type holder struct {
	holderKey
	of map[string]string
}

type change struct {
	aggregate.Sample
	holder    *holder
	committed int64
}

// NewCarry returns a Carry for the period whose log begins at start. book, meters and terms are
// those of the period's draft. With nil terms, the usage of the whole tenant counts.
//
// terms.Usage must list the sources of earlier usage, too, even if they report nothing in the
// period. To find them, pass the earlier leaves to Sources.Add as well. terms.Billed must be set
// before this call.
func NewCarry(book *price.Book, meters []aggregate.Meter, terms *Terms, start time.Time) (*Carry, error) {
	c := &Carry{draft: NewDraft(book), start: start.UnixNano(), holders: make(map[holderKey]*holder), void: make(map[uint64]int64)}
	if err := c.draft.Define(meters); err != nil || terms == nil {
		return c, err
	}
	t := *terms
	t.Opening = nil
	for _, index := range t.Without {
		c.Omit(index)
	}
	return c, c.draft.Bill(&t)
}

// SkipOthers makes Add ignore the usage of sources that the terms do not list, for a caller that
// passes the leaves of all customers. By default such usage is an error.
func (c *Carry) SkipOthers() { c.skipOthers = true }

// Meters returns the names of the recurring meters.
func (c *Carry) Meters() (names []string) {
	for _, m := range c.draft.recurring {
		names = append(names, m.def.Name)
	}
	return names
}

// Omit leaves out a leaf that is known to be taken back.
func (c *Carry) Omit(index uint64) { c.void[index] = 0 }

// Reads reports whether Add needs the event of a leaf.
func (c *Carry) Reads(leaf *verify.Leaf) bool {
	recurring := c.draft.recurring
	if !leaf.Outcome.Code.Accepted() || len(recurring) == 0 {
		return false
	}
	return leaf.Kind == kind.ImportUsage || leaf.Time < c.start && slices.ContainsFunc(recurring, func(m *meterOf) bool {
		_, ok := m.sample(leaf)
		return ok
	})
}

// Add takes the leaves from the beginning of the log to the end of the period, in order. Of the
// period's own leaves it needs only reversals, disputes, imports and late usage, which can change the past.
func (c *Carry) Add(leaf *verify.Leaf, payload []byte) error {
	if index, ok := takenBack(leaf); ok {
		if _, known := c.void[index]; !known && c.has(index) {
			c.void[index] = leaf.Time
		}
		return nil
	}
	leaf, err := c.draft.atOwnTime(aggregate.Billable(leaf), payload)
	if err != nil || !c.Reads(leaf) {
		return err
	}
	uses, dims, err := c.draft.levelChanges(leaf, payload)
	if err != nil || len(uses) == 0 || uses[0].Time >= c.start {
		return err
	}
	if leaf.Kind == kind.ImportUsage && leaf.Time >= c.start {
		c.lastImport = leaf.Index
	}
	from, err := originOf(leaf, payload)
	if err != nil {
		return err
	}
	var trialEnd int64
	if d := c.draft; d.terms != nil {
		if d.paid[from] == nil && !c.skipOthers {
			return fmt.Errorf("leaf %d changes recurring meter %s, but the terms do not list its source", leaf.Index, uses[0].meter)
		}
		s, ok := d.stretchOf(from, leaf.Index)
		if !ok {
			return nil
		}
		from, trialEnd = Origin{Account: cmp.Or(s.at, leaf.Account)}, s.trialEnd(c.start)
	}
	for _, u := range uses {
		if len(c.changes) == maxChanges {
			return ErrLongHistory
		}
		of, key := u.of.pricedDims(dims)
		k := holderKey{u.meter, key, from, trialEnd}
		if c.holders[k] == nil {
			c.holders[k] = &holder{k, of}
		}
		c.changes = append(c.changes, change{u.Sample, c.holders[k], leaf.Time})
	}
	return nil
}

func (c *Carry) has(index uint64) bool {
	_, ok := slices.BinarySearchFunc(c.changes, index, func(x change, index uint64) int { return cmp.Compare(x.Index, index) })
	return ok
}

// Opening returns the state at the start of the period, for Terms.Opening or Draft.Open. It is nil
// if the book prices no recurring meter.
func (c *Carry) Opening() *Opening {
	d := c.draft
	if len(d.recurring) == 0 {
		return nil
	}
	o := &Opening{At: formatTime(c.start), Meters: c.levels(math.MaxInt64), LastImport: c.lastImport}
	if d.before != nil {
		if billed := c.levels(d.until); !reflect.DeepEqual(billed, o.Meters) {
			o.Billed = billed
		}
	}
	return o
}

// levels returns the opening state according to the leaves that were committed before a time.
func (c *Carry) levels(known int64) []MeterLevels {
	// A value counts once for each group that a charge prices on its own, whoever reports it.
	type seat struct {
		charge             *price.Charge
		meter, part, value string
	}
	d := c.draft
	sums, seats := make(map[*holder]*big.Int), make(map[seat]*change)
	for i := range c.changes {
		x := &c.changes[i]
		if at, void := c.void[x.Index]; void && at < known || x.committed >= known {
			continue
		}
		h := x.holder
		m := d.meters[h.meter]
		if !m.counts() {
			sum := cmp.Or(sums[h], new(big.Int))
			sums[h] = sum.Add(sum, x.Amount(m.rule.Aggregation))
			continue
		}
		s := seat{d.find(groupKey{meter: h.meter, dims: h.dims}, &group{of: h.of, meter: m}), h.meter, h.dims, x.Key}
		if s.charge != nil {
			s.part = s.charge.Group(h.of)
		}
		if last := seats[s]; last == nil || last.Occurred <= x.Occurred {
			seats[s] = x
		}
	}
	values := make(map[*holder][]string)
	for _, x := range seats {
		if !x.Remove {
			values[x.holder] = append(values[x.holder], x.Key)
		}
	}
	holders := slices.SortedFunc(maps.Values(c.holders), func(a, b *holder) int {
		return cmp.Or(cmp.Compare(a.dims, b.dims), a.from.Compare(b.from), cmp.Compare(a.trialEnd, b.trialEnd))
	})
	var out []MeterLevels
	for _, m := range d.recurring {
		levels := MeterLevels{Meter: m.def.Name, Dims: m.dims}
		for _, h := range holders {
			if h.meter != m.def.Name {
				continue
			}
			s := SourceOf(h.from)
			l := Level{Account: s.Account, External: s.External, Lease: s.Lease, Values: slices.Sorted(slices.Values(values[h]))}
			if sum := sums[h]; sum != nil && sum.Sign() != 0 {
				l.Units = shift(price.BigInt(sum), m.scale).String()
			}
			if len(h.of) > 0 {
				l.Of = h.of
			}
			if h.trialEnd != 0 {
				l.TrialEnd = formatTime(h.trialEnd)
			}
			if l.Units != "" || len(l.Values) > 0 {
				levels.Levels = append(levels.Levels, l)
			}
		}
		out = append(out, levels)
	}
	return out
}

func formatTime(ns int64) string { return time.Unix(0, ns).UTC().Format(time.RFC3339Nano) }
