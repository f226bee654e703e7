package cost

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// maxNewLeaves is the most leaves that an update reads. Further behind, rollups are faster.
const maxNewLeaves = 20_000

// pricedRange is the cost of a whole tenant in the windows of a query.
type pricedRange struct {
	basis string // what the costs depend on, besides the leaves
	end   uint64
	rows  int

	sources map[sourceKey]*source
	byID    map[nhi.ID][]*source // by agent, by owner, and by each account that was above
	sums    map[trees]*totals    // of queries without filters
}

type sourceKey struct {
	window int
	callSource
}

// source has the costs that every filter treats alike.
type source struct {
	sourceKey
	lines []line
}

type line struct {
	charge, meter string
	units, amount price.Decimal
	events        uint64
}

// update returns p with the new leaves added, or else the windows priced again. p may be nil.
func (p *pricedRange) update(ctx context.Context, windows []*window, closed bool) (*pricedRange, error) {
	last, basis := windows[len(windows)-1], ""
	for _, w := range windows { // reversals are never undone, so their number identifies them
		basis += fmt.Sprintf(" %d %d %t", w.first, len(w.back), w.countsReported())
	}
	for _, s := range last.share.all {
		basis += fmt.Sprintf(" %#v", s.meters)
	}
	if p != nil && p.basis == basis && (p.end == last.end || !closed) {
		if ok, err := p.extend(ctx, windows); ok || err != nil {
			return p, err
		}
	}
	p = &pricedRange{
		basis: basis, end: last.end,
		sources: make(map[sourceKey]*source), byID: make(map[nhi.ID][]*source), sums: make(map[trees]*totals),
	}
	for i, w := range windows {
		if _, err := w.costs(ctx, func(c invoice.Cost) error { return p.add(i, w, c) }); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// extend adds the new leaves to the last window of each book. It returns false if earlier costs may
// have changed.
func (p *pricedRange) extend(ctx context.Context, windows []*window) (bool, error) {
	end := windows[len(windows)-1].end
	if end == p.end || end-p.end > maxNewLeaves {
		return end == p.end, nil
	}
	ctx = context.WithoutCancel(ctx) // giving up would discard the range
	for i, w := range windows {
		if i+1 < len(windows) && windows[i+1].q.Book.ID == w.q.Book.ID {
			continue
		}
		if ok, err := p.extendWindow(ctx, i, w); !ok {
			return false, err
		}
	}
	p.end = end
	return true, nil
}

func (p *pricedRange) extendWindow(ctx context.Context, index int, w *window) (bool, error) {
	all := *w
	all.q = Question{Account: w.tenant.ID, Book: w.q.Book, GroupBy: w.q.GroupBy, Options: w.q.Options}
	var costs []invoice.Cost
	d, err := all.draft(ctx, func(c invoice.Cost) { costs = append(costs, c) })
	if err != nil {
		return false, err
	}
	d.Begin(w.first)
	if err := (&roller{window: &all, draft: d}).scan(ctx, p.end, w.end); err != nil || !d.Proportional() {
		return false, err
	}
	if _, err := d.Finish(w.period(), nil); err != nil {
		return false, err
	}
	adders := []func(invoice.Cost) error{func(c invoice.Cost) error { return p.add(index, w, c) }}
	for _, sum := range p.sums {
		adders = append(adders, sum.adder(&all))
	}
	// Fees that are due without usage are already counted.
	for _, c := range slices.DeleteFunc(costs, func(c invoice.Cost) bool { return c.Events == 0 }) {
		for _, add := range adders {
			if err := w.pass(c, add); err != nil {
				return false, err
			}
		}
	}
	return true, nil
}

func (p *pricedRange) add(index int, w *window, c invoice.Cost) error {
	key := sourceKey{index, callSource{from: c.From, agent: c.Agent, link: c.Link, group: c.Group}}
	s := p.sources[key]
	if s == nil {
		s = &source{sourceKey: key}
		if err := p.insert(s, w, c); err != nil {
			return err
		}
	}
	i := slices.IndexFunc(s.lines, func(l line) bool { return l.charge == c.Charge && l.meter == c.Meter })
	if i < 0 {
		i, s.lines = len(s.lines), append(s.lines, line{charge: c.Charge, meter: c.Meter})
		p.rows++
	}
	l := &s.lines[i]
	l.units, l.amount, l.events = l.units.Add(c.Units), l.amount.Add(c.Amount), l.events+c.Events
	return nil
}

// insert lists the source of a cost under every ID by which a query can select it.
func (p *pricedRange) insert(s *source, w *window, c invoice.Cost) error {
	chain, err := w.chain(c.Link)
	if err != nil {
		return fmt.Errorf("find chain of %s: %w", c.Link, err)
	}
	ids := append([]nhi.ID{c.Agent}, w.takeUse(&c).path...)
	if len(chain) > 0 {
		ids = append(ids, chain[0].Link.Issuer)
	}
	slices.SortFunc(ids, func(a, b nhi.ID) int { return slices.Compare(a[:], b[:]) })
	for _, id := range slices.Compact(ids) {
		p.byID[id] = append(p.byID[id], s)
	}
	p.sources[s.sourceKey] = s
	return nil
}

// totals adds up the costs that the windows' query selects.
func (p *pricedRange) totals(windows []*window, closed bool) (*totals, error) {
	w := windows[0]
	sum, id := newTotals(&w.q), cmp.Or(w.q.Agent, w.q.Owner, w.q.Account)
	if chain := w.chains[w.q.Link]; len(chain) > 0 {
		id = chain[0].Link.Issuer
	}
	whole := w.q.Account == w.tenant.ID && w.q.Agent.IsZero() && w.q.Owner.IsZero() && w.q.Link.IsZero() && len(w.q.GroupValues) == 0
	if kept := p.sums[sum.trees]; whole && kept != nil {
		return kept, nil
	}
	var adders []func(invoice.Cost) error
	for _, w := range windows {
		adders = append(adders, sum.adder(w))
	}
	for _, s := range p.byID[id] {
		c := invoice.Cost{From: s.from, Agent: s.agent, Link: s.link, Group: s.group}
		for _, l := range s.lines {
			c.Charge, c.Meter, c.Units, c.Amount, c.Events = l.charge, l.meter, l.units, l.amount, l.events
			if err := adders[s.window](c); err != nil {
				return nil, err
			}
		}
	}
	if closed {
		sum.calls = nil // only further costs would need it
	}
	if whole {
		p.sums[sum.trees] = sum
		p.rows += len(sum.calls) + len(sum.groups) + len(sum.accounts.nodes) + len(sum.links.nodes)
	}
	return sum, nil
}
