package invoice

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"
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

// said is what only an event says, and its leaf does not.
type said struct {
	dims     []kind.Dim
	external nhi.Digest // id of another system, instead of an account
	time     int64      // by the sender's clock
	items    []kind.CallItem
}

// readEvent reads an event that reports usage. Those of other kinds say nothing more than their leaves.
func readEvent(leaf *verify.Leaf, payload []byte) (out said, err error) {
	if !hasDims(leaf.Kind) {
		return out, nil
	}
	if payload == nil {
		return out, ErrNoPayload
	}
	if kind.IsCallUsage(leaf.Kind) {
		b, err := kind.ReadCallUsage(leaf, payload)
		if err != nil {
			return out, err
		}
		return said{dims: dimList(b.Dims), items: b.Items}, nil
	}
	ev, err := nhi.DecodeEvent(payload)
	if err != nil {
		return out, fmt.Errorf("read event %d: %w", leaf.Index, err)
	}
	if leaf.Kind == kind.Usage {
		b, err := kind.DecodeUsageBody(ev.Body)
		if err != nil {
			return out, fmt.Errorf("read event %d: %w", leaf.Index, err)
		}
		return said{dims: b.Dims, time: ev.ClientTime}, nil
	}
	b, err := kind.DecodeExternalUsageBody(ev.Body)
	if err != nil {
		return out, fmt.Errorf("read event %d: %w", leaf.Index, err)
	}
	return said{dims: dimList(b.Dims), external: b.External, time: ev.ClientTime}, nil
}

// hasDims reports whether events of a kind can have dimensions.
func hasDims(name string) bool {
	return name == kind.Usage || name == kind.ExternalUsage || kind.IsCallUsage(name)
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

// charged is the usage that one charge covers.
type charged struct {
	charge *price.Charge
	parts  []price.Part
	place  map[string]int // of the charge's groups in parts
	shares map[groupKey]*share
	groups map[groupKey]price.Decimal // the units of each

	included price.Decimal // units that were taken off because they cost nothing
	when     weights
	moment   price.Moment // at which it is priced
}

type share struct {
	units  price.Decimal
	events uint64
}

// Finish prices what was added.
func (d *Draft) Finish(p Period, taxes []price.Tax) (*Invoice, error) {
	if d.needsAgain() {
		return nil, ErrAgain
	}
	if err := cmp.Or(d.checkUnits(), d.checkEventTime(p)); err != nil {
		return nil, err
	}
	b := d.book
	inv := &Invoice{
		Version: Version, Tenant: p.Tenant, From: p.From.UTC().Format(time.RFC3339Nano), To: p.To.UTC().Format(time.RFC3339Nano), Log: p.Log,
		Book: RefOf(b), Currency: b.Currency, Meters: d.defined, Items: []Item{},
	}
	if len(d.versions) > 0 && d.terms.Prices[len(d.terms.Prices)-1].Book != inv.Book {
		return nil, errors.New("read terms: the prices do not end with the invoice's book")
	}
	lots, err := d.lots(inv, p)
	if err != nil {
		return nil, err
	}
	var net price.Decimal
	if d.terms != nil {
		t := *d.terms
		if t.Fees, net, err = t.fees(b); err != nil {
			return nil, err
		}
		t.Allowances, inv.Terms = d.Allowances(), &t
	}
	costs := d.spread("", net, nil, p)
	if d.before != nil {
		if lots, err = d.goOn(inv, p, lots); err != nil {
			return nil, err
		}
	}
	if d.terms != nil {
		if err := inv.OmitCosts(d.terms.SellerCosts); err != nil {
			return nil, err
		}
	}
	for _, l := range lots {
		item, exact := l.item(d.costs), l.bill.Exact
		if item.Events == 0 && exact.IsZero() && (item.Units == "0" || !l.recurring) {
			continue
		}
		net = net.Add(exact)
		inv.Items, costs = append(inv.Items, item), append(costs, d.spread(item.Meter, exact, l.when, p)...)
	}
	if net, err = d.settle(inv, p, costs, net); err != nil {
		return nil, err
	}
	if net, err = d.adjust(inv.Terms, net); err != nil {
		return nil, err
	}
	if net, err = d.addRestated(inv, net); err != nil {
		return nil, err
	}
	inv.Net = b.Text(net)
	return inv, inv.Tax(b, taxes)
}

// moment says whether the billing period has ended with the draft's time.
func (d *Draft) moment() price.Moment {
	if d.terms != nil && d.terms.Interim {
		return price.Running
	}
	return price.Ended
}

// due returns what charges are owed for: their usage, without what is included, and those that cost something in any case.
func (d *Draft) due(by map[*price.Charge]*charged) (map[*price.Charge]*charged, error) {
	var free map[string]price.Decimal
	var unlimited map[string]bool
	if d.terms != nil {
		var err error
		if free, unlimited, err = d.terms.allowances(d.meters); err != nil {
			return nil, err
		}
	}
	for i := range d.book.Charges {
		charge := &d.book.Charges[i]
		c := by[charge]
		if c == nil {
			if charge.Idle() && (d.terms == nil || d.terms.Subscribed) {
				by[charge] = &charged{charge: charge, moment: d.moment()}
			}
			continue
		}
		signed := d.meters[charge.Meter].signed()
		if signed && !charge.Ordered() {
			c.net()
		}
		if unlimited[charge.Meter] {
			c.included = c.includeAll()
		} else if taken := c.include(free[charge.Meter], signed); !taken.IsZero() {
			c.included, free[charge.Meter] = taken, free[charge.Meter].Sub(taken)
		}
	}
	return by, nil
}

// sort gives each group of some eras to the charge that covers it, in an order that does not depend on anything but what was used.
func (d *Draft) sort(inv *Invoice, p Period, eras []era) (map[*price.Charge]*charged, error) {
	if err := d.addOpening(p); err != nil {
		return nil, err
	}
	order := slices.SortedFunc(maps.Keys(d.groups), compareGroups)
	d.allocate(order)
	order = slices.DeleteFunc(order, func(k groupKey) bool { return !slices.Contains(eras, k.era) || d.schedule.isOthers(k, d.groups[k], p) })
	by := make(map[*price.Charge]*charged)
	unknown := make(map[string]int)
	all, err := d.units(order, p)
	if err != nil {
		return nil, err
	}
	for _, k := range order {
		g, units := d.groups[k], all[k]
		if g.events == 0 && units.IsZero() { // of a recurring meter, with nothing to bill
			continue
		}
		c := d.find(k, g)
		if c == nil {
			what := k.meter + "\x00" + k.dims
			i, ok := unknown[what]
			if !ok {
				i = len(inv.Unpriced)
				unknown[what] = i
				inv.Unpriced = append(inv.Unpriced, Unknown{Meter: k.meter, Of: g.of, Units: "0"})
			}
			u := &inv.Unpriced[i]
			u.Units, u.Events = price.MustParse(u.Units).Add(units).String(), u.Events+g.events
			if d.costs != nil {
				d.costs(d.unpricedCost(k, g, units))
			}
			continue
		}
		x := by[c]
		if x == nil {
			x = &charged{charge: c, moment: d.moment(), place: make(map[string]int), shares: make(map[groupKey]*share), groups: make(map[groupKey]price.Decimal)}
			by[c] = x
		}
		x.add(k, g, units)
	}
	for _, x := range by { // the first events are the first in time, whoever's they are
		for _, part := range x.parts {
			slices.SortStableFunc(part.Events, func(a, b price.Event) int { return cmp.Compare(a.Order, b.Order) })
		}
	}
	return by, nil
}

// find returns the charge that covers a group, nil if none does. A book of thousands of models takes a millisecond to search, and there are as many
// groups as models times who used them.
func (d *Draft) find(k groupKey, g *group) *price.Charge {
	what := [2]string{k.meter, k.dims}
	c, ok := d.found[what]
	if !ok && g.meter != nil && g.of[dimNotRecorded] == "" {
		c, _ = d.book.Find(k.meter, g.of) // its one error is that there is none
		d.found[what] = c
	}
	return c
}

func compareGroups(a, b groupKey) int {
	if c := strings.Compare(a.meter, b.meter); c != 0 {
		return c
	}
	if c := strings.Compare(a.dims, b.dims); c != 0 {
		return c
	}
	return cmp.Or(slices.Compare(who(a), who(b)), cmp.Compare(a.era, b.era), strings.Compare(a.plan, b.plan))
}

func who(k groupKey) []byte {
	lease := binary.BigEndian.AppendUint64(nil, k.from.Lease)
	return slices.Concat(k.from.Account[:], k.from.External[:], lease, k.agent[:], k.link[:], []byte(k.by))
}

func (c *charged) add(k groupKey, g *group, units price.Decimal) {
	c.groups[k] = units
	name := c.charge.Group(g.of)
	i, ok := c.place[name]
	if !ok {
		i = len(c.parts)
		c.place[name] = i
		c.parts = append(c.parts, price.Part{Name: name})
	}
	events, free, byKind := g.each, g.free(c.charge.Ordered()), c.charge.ByKind()
	if !c.charge.Ordered() || g.all != nil {
		events = []price.Event{{Units: units, Count: int(min(g.events, 1<<31-1))}}
	}
	for n, e := range events {
		if n < len(free) && !free[n].IsZero() {
			e.Units, c.included = e.Units.Sub(free[n]), c.included.Add(free[n])
			if e.Units.IsZero() && c.charge.Single() { // as in include
				continue
			}
		}
		if byKind {
			e.Kind = g.of[DimKind]
		}
		c.parts[i].Events = append(c.parts[i].Events, e)
	}
	for span, n := range g.when {
		c.when.add(span, n)
	}
	k.dims, k.plan = "", "" // a share is of the whole item
	s := c.shares[k]
	if s == nil {
		s = new(share)
		c.shares[k] = s
	}
	s.units, s.events = s.units.Add(units), s.events+g.events
}

// net replaces the events of each part by their sum, so that the price of a signed meter does not
// depend on who reported its negative amounts.
func (c *charged) net() {
	for i := range c.parts {
		var all price.Event
		for _, e := range c.parts[i].Events {
			all.Units, all.Count = all.Units.Add(e.Units), min(all.Count+e.Count, 1<<30)
		}
		c.parts[i].Events = []price.Event{all}
	}
}

// item describes a lot.
func (c *lot) item(costs func(Cost)) Item {
	bill := c.bill
	item := Item{Charge: c.charge.ID, Book: c.book.SHA256, Meter: c.charge.Meter, Unit: c.charge.Unit, Amount: bill.Exact.String(), Steps: []Step{}, Shares: []Share{}}
	for _, l := range bill.Lines {
		s := Step{Part: l.Part, Step: string(l.Step), Tier: l.Tier, Amount: l.Amount.String()}
		if l.Step == price.StepUnits {
			s.Kind, s.Units, s.Rate = l.Kind, l.Units.String(), rateOf(c.charge.Tiers[l.Tier-1], l.Kind)
		}
		item.Steps = append(item.Steps, s)
	}
	if !c.included.IsZero() {
		item.Included = c.included.String()
	}
	order := slices.SortedFunc(maps.Keys(c.shares), compareGroups)
	var total price.Decimal
	for _, k := range order {
		total = total.Add(c.shares[k].units)
		item.Events += c.shares[k].events
	}
	item.Units = total.String()
	parts := split(bill.Exact, total, order, c.shares)
	for i, k := range order {
		s := Share{Units: c.shares[k].units.String(), Events: c.shares[k].events, Amount: parts[i].String()}
		if costs != nil {
			costs(Cost{item.Charge, item.Meter, k.from, k.agent, k.link, c.shares[k].units, c.shares[k].events, parts[i], k.by})
		}
		if !k.from.Account.IsZero() {
			s.Account = k.from.Account.String()
		}
		if !k.agent.IsZero() {
			s.Agent = k.agent.String()
		}
		if !k.link.IsZero() {
			s.Link = k.link.String()
		}
		item.Shares = append(item.Shares, s)
	}
	if len(order) == 0 { // due without usage, by nobody in particular
		item.Shares = append(item.Shares, Share{Units: "0", Amount: item.Amount})
		if costs != nil {
			costs(Cost{Charge: item.Charge, Meter: item.Meter, Amount: bill.Exact})
		}
	}
	return item
}

// sharePlaces is to how many digits a share is rounded. What that leaves over is part of the largest share.
const sharePlaces = 12

// split divides an amount in proportion to units. The parts add up to it exactly.
func split(amount, total price.Decimal, order []groupKey, shares map[groupKey]*share) []price.Decimal {
	out := make([]price.Decimal, len(order))
	largest, left := 0, amount
	for i, k := range order {
		if !total.IsZero() {
			out[i] = amount.Mul(shares[k].units).QuoRound(total, sharePlaces, price.HalfUp)
		}
		left = left.Sub(out[i])
		if shares[order[largest]].units.Less(shares[k].units) {
			largest = i
		}
	}
	if len(out) > 0 {
		out[largest] = out[largest].Add(left)
	}
	return out
}
