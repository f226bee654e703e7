package invoice

import (
	"errors"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// Bounds of a draft: what it keeps grows with who used what, not with how many leaves there are.
const (
	maxGroups = 1 << 20 // of meter, dimensions, account, agent and chain
	maxSingle = 1 << 20 // events that a charge prices one by one, and different values that are counted
)

// DimKind is the dimension that chooses among the prices of a tier's by_kind.
const DimKind = "kind"

// Errors of a draft.
var (
	ErrTooMany = errors.New("too many distinct usage groups for one invoice")
	// ErrNoPayload means that the file has no events, and the invoice depends on what only they say.
	ErrNoPayload = errors.New("event payloads are required to itemize usage: export the log with --payloads")
	// ErrAgain means that Again was not asked.
	ErrAgain = errors.New("the log must be read again: it reverses usage that was already counted")
)

// Draft adds up the usage of a period. It is not safe for concurrent use.
type Draft struct {
	book   *price.Book
	meters map[string]*meterOf
	groups map[groupKey]*group
	single int

	stated  []aggregate.Meter           // as passed to Define
	defined []aggregate.Meter           // by the tenant
	ruled   []*meterOf                  // those of meters that are no plain sums
	found   map[[2]string]*price.Charge // by meter and dimensions; nil: none covers it
	scratch []use

	recurring []*meterOf // those of ruled that carry over
	opening   *Opening
	start     int64 // time of opening
	opened    bool  // groups hold the opening state

	begun bool
	first uint64          // leaf of the period
	void  map[uint64]bool // leaves of the period that later ones take back
	again bool            // some of them were counted

	earlier map[uint64]bool // leaves of earlier periods that are taken back in the time that is billed

	terms *Terms               // nil: all usage is billed
	paid  map[Origin][]stretch // of terms: whose usage counts
	cuts  []time.Time          // of terms: when funds start, renew or end

	windows []window                  // of terms: by position in Allowances
	covered map[segment]price.Decimal // by windows, in priced units
	waiting map[segment]demand        // see drawWaiting

	committed int64 // commit time of the current leaf, if it counts at another time

	costs   func(Cost) // see Split
	groupBy []string   // see GroupBy
	label   string     // see Label

	reported string                               // the money meter that counts as a cost; see CountReported
	inForce  func(ns int64) ([]*Estimator, error) // likewise

	before *Draft // nil, or the part of the month that is billed already: of the leaves before until
	until  int64

	versions []*Draft  // one for each book in Terms.Prices; they count in place of this draft
	schedule *schedule // nil unless this is one of those
}

type groupKey struct {
	meter, dims string // values of the meter's dims, joined
	from        Origin // whoever does not split knows the account only
	agent       nhi.ID
	link        nhi.LinkID
	by          string // see Draft.GroupBy
	era         era
	plan        string // see schedule.planOf
}

type group struct {
	of      map[string]string
	units   big.Int
	events  uint64
	each    []price.Event        // with single
	all     *aggregate.Aggregate // instead of units, if the meter is no sum
	changes []levelChange        // of a recurring meter, besides all
	claims  []claim              // of a meter with allowances
	when    weights
	meter   *meterOf // nil: it has no price

	inOwnTime *aggregate.Aggregate // see schedule.addInOwnTime
}

// NewDraft returns an empty draft.
func NewDraft(b *price.Book) *Draft {
	d := &Draft{book: b, meters: make(map[string]*meterOf), groups: make(map[groupKey]*group), void: make(map[uint64]bool), earlier: make(map[uint64]bool)}
	d.found = make(map[[2]string]*price.Charge)
	for i := range b.Charges {
		c := &b.Charges[i]
		// A model table has thousands of charges. Those of one meter read the same dimensions.
		if c.FromTable && i > 0 && b.Charges[i-1].FromTable && b.Charges[i-1].Meter == c.Meter {
			continue
		}
		m := d.meters[c.Meter]
		if m == nil {
			m = &meterOf{unit: c.Unit}
			d.meters[c.Meter] = m
		}
		m.dims = append(append(m.dims, slices.Sorted(maps.Keys(c.Where))...), c.GroupBy...)
		if m.single = m.single || c.Ordered(); c.ByKind() {
			m.dims = append(m.dims, DimKind)
		}
	}
	for _, m := range d.meters {
		slices.Sort(m.dims)
		m.dims = slices.Compact(m.dims)
	}
	d.defineStandard()
	return d
}

// Again says whether the draft has begun anew and needs all leaves once more. A leaf that takes back another one has its quantities, and
// neither its dimensions nor whose it was: so both are left out, and the first reading finds out which.
func (d *Draft) Again() bool {
	if !d.needsAgain() {
		return false
	}
	d.reset()
	return true
}

func (d *Draft) needsAgain() bool {
	return d.again || d.before != nil && d.before.needsAgain() || slices.ContainsFunc(d.versions, (*Draft).needsAgain)
}

func (d *Draft) reset() {
	if d.before != nil {
		d.before.reset()
	}
	for _, v := range d.versions {
		v.reset()
	}
	clear(d.groups)
	clear(d.covered)
	clear(d.waiting)
	for i := range d.windows {
		d.windows[i].net = price.Decimal{}
	}
	d.single, d.begun, d.again, d.opened = 0, false, false, false
}

// Add counts one leaf. payload is its event, nil if it is not known.
func (d *Draft) Add(leaf *verify.Leaf, payload []byte) error {
	if d.before != nil && (leaf.Time < d.until || d.byEventTime()) {
		if err := d.before.Add(leaf, payload); err != nil {
			return err
		}
	}
	for _, v := range d.versions {
		if err := v.Add(leaf, payload); err != nil {
			return err
		}
	}
	if len(d.versions) > 0 {
		return nil
	}
	if !d.begun {
		d.begun, d.first = true, leaf.Index
	}
	leaf, err := d.inPeriod(leaf, payload)
	if leaf == nil {
		return err
	}
	if r, ok := takenBack(leaf); ok && r >= d.first {
		if !d.void[r] {
			if d.void[r], d.again = true, true; len(d.void) > maxSingle {
				return ErrTooMany
			}
		}
		return nil
	}
	if leaf.Reverses != nil && (d.terms != nil || d.costs != nil) { // what it was worth, and whose it was, only its own period says
		if d.earlier[*leaf.Reverses] = leaf.Time >= d.until; len(d.earlier) > maxSingle {
			return ErrTooMany
		}
		return nil
	}
	leaf = aggregate.Billable(leaf)
	usage, reads := d.concerns(leaf)
	if !usage || d.void[leaf.Index] {
		return nil
	}
	account, ok, err := d.bills(leaf, payload)
	if err != nil {
		return err
	}
	if !ok || leaf.Kind == kind.ImportUsage {
		return d.addUnbilled(leaf, payload)
	}
	from := Origin{Account: account}
	if d.costs != nil {
		if from, err = originOf(leaf, payload); err != nil {
			return err
		}
	}
	var e said
	if reads {
		if e, err = readEvent(leaf, payload); err != nil {
			return err
		}
	}
	for _, item := range e.items {
		if err := d.countUses(aggregate.ItemLeaf(leaf, item), from, said{dims: dimList(item.Dims)}, use.itemized); err != nil {
			return err
		}
	}
	return d.countUses(leaf, from, e, func(u use) bool { return len(e.items) == 0 || !u.itemized() })
}

// itemized reports whether the meter takes the items of a model call in place of the whole call.
func (u use) itemized() bool { return u.of == nil || u.of.rule == nil || u.of.rule.Itemizes() }

// countUses counts the wanted uses of a leaf.
func (d *Draft) countUses(leaf *verify.Leaf, from Origin, e said, wanted func(use) bool) error {
	uses, err := d.uses(leaf, e)
	if err != nil {
		return err
	}
	for _, u := range uses {
		if !wanted(u) || u.of == nil && d.costs == nil && settlesBudget(leaf, u.meter) {
			continue
		}
		if u.meter == d.reported && d.ReportsMoneyWithUsage(leaf) {
			if u.N, err = d.beyondPrice(leaf, e.dims, u.N); err != nil {
				return err
			}
		}
		if err := d.count(leaf, from, e.dims, u); err != nil {
			return err
		}
	}
	return nil
}

// settlesBudget reports whether a quantity is money that a token's holder settled against a budget,
// which needs no price. Money in other leaves may be a meter that issued invoices list as unpriced.
func settlesBudget(leaf *verify.Leaf, meter string) bool {
	_, money := kind.MoneyCurrency(meter)
	return money && leaf.Lease != nil && leaf.Assurance == verify.AssuranceGateway
}

// takenBack is the leaf that a leaf makes void, whether that has quantities or not.
func takenBack(leaf *verify.Leaf) (uint64, bool) {
	switch {
	case leaf.Reverses != nil:
		return *leaf.Reverses, true
	case leaf.Cause != nil && leaf.Cause.Kind == verify.CauseDispute:
		return leaf.Cause.Index, true
	}
	return 0, false
}

// pricedDims returns those of an event's dimensions that prices use, and their text in a groupKey.
func (m *meterOf) pricedDims(dims []kind.Dim) (of map[string]string, key string) {
	of = map[string]string{}
	for _, x := range dims {
		if _, wanted := slices.BinarySearch(m.dims, x.Name); wanted {
			of[x.Name] = x.Value
		}
	}
	b := make([]byte, 0, 256)
	for _, name := range m.dims {
		v, ok := of[name]
		b = strconv.AppendInt(strconv.AppendBool(b, ok), int64(len(v)), 10)
		b = append(append(b, ':'), v...)
	}
	if name := m.omittedDim(dims); name != "" {
		of[dimNotRecorded] = name
		b = append(b, name...)
	}
	return of, string(b)
}

// group returns the group of a key, and creates it if there is none.
func (d *Draft) group(k groupKey, of map[string]string, m *meterOf) (*group, error) {
	g := d.groups[k]
	if g == nil {
		if len(d.groups) >= maxGroups {
			return nil, ErrTooMany
		}
		g = &group{of: of, meter: m}
		d.groups[k] = g
	}
	return g, nil
}

func (d *Draft) count(leaf *verify.Leaf, from Origin, dims []kind.Dim, u use) error {
	m, k := u.of, groupKey{meter: u.meter, from: from, agent: leaf.Agent, link: leaf.Link, by: d.groupOf(dims) + d.label}
	if d.schedule.isFree(k, m, leaf.Time) {
		return nil
	}
	k.era, k.plan = d.schedule.eraOf(k, m, leaf.Time), d.schedule.planOf(k, m, leaf.Time)
	of := map[string]string{}
	switch {
	case leaf.Reverses != nil:
		k.dims, m = "former", nil // takes back usage of an earlier period, which has no price in this one
	case m == nil:
		k.dims = "unpriced"
	default:
		of, k.dims = m.pricedDims(dims)
	}
	g, err := d.group(k, of, m)
	if err != nil {
		return err
	}
	if !u.Negative {
		d.weigh(g, leaf, u)
	}
	if g.events++; !m.additive() {
		d.schedule.addInOwnTime(k, g, u)
		return d.aggregate(g, u)
	}
	n := new(big.Int).SetUint64(u.N)
	if leaf.Reverses != nil || u.Negative {
		n.Neg(n)
	}
	g.units.Add(&g.units, n)
	if m != nil && m.windowed {
		d.cover(k, g, leaf, n)
	}
	if m != nil && m.single {
		if d.single++; d.single > maxSingle {
			return ErrTooMany
		}
		units, err := price.Parse(n.String())
		if err != nil {
			return err
		}
		g.each = append(g.each, price.Event{Units: m.priced(units), Order: leaf.Index})
	}
	return nil
}
