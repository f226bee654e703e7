package invoiceapi

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// span is the index of one period.
type span struct {
	from, to   int64  // commit times
	first, end uint64 // the leaves between them
	began      int64  // commit time of the first leaf, if there is one
	lost       gap

	shapes    map[invoice.Origin]map[shape]extent
	reversals map[invoice.Origin][]reversal
	late      map[key][]arrival // the period's usage that was committed after it, in log order

	origins map[nhi.ID][]invoice.Origin // by the customers who pay for them; set by assign
	nobody  int                         // origins with usage and no payer
}

// extent is the first and last leaf of a key.
type extent struct {
	first, last uint64
	earliest    int64 // time of its first usage in the period; MaxInt64 if all is from before
}

// span returns the index of a period. It fails if retention may have pruned a customer's usage in it.
func (s *session) span(ctx context.Context, from, to int64) (*span, error) {
	if from < s.settled {
		if first, err := s.snap.IndexAt(s.tenant.Slot, from); err != nil {
			return nil, err
		} else if first < s.wholeFrom {
			return nil, problem(invoicing.Pruned, "retention has removed events of the period that starts at %s", formatTime(from))
		}
	}
	return s.remains(ctx, from, to)
}

// remains returns the index of a period's leaves that are not pruned.
func (s *session) remains(ctx context.Context, from, to int64) (*span, error) {
	if p := s.spans[[2]int64{from, to}]; p != nil {
		return p, nil
	}
	p := &span{from: from, to: to, shapes: make(map[invoice.Origin]map[shape]extent), reversals: make(map[invoice.Origin][]reversal)}
	var err error
	if p.first, err = s.snap.IndexAt(s.tenant.Slot, from); err != nil {
		return nil, err
	}
	if p.end, err = s.snap.IndexAt(s.tenant.Slot, to); err != nil {
		return nil, err
	}
	if p.first < p.end {
		if e, err := s.eventIfKept(p.first); err != nil {
			return nil, err
		} else if e != nil {
			p.began = e.Leaf.Time
		}
	}
	for start := p.first - p.first%blockSize; start < p.end; start += blockSize {
		b, err := s.block(ctx, start)
		if err != nil {
			return nil, err
		}
		p.add(b)
	}
	late, err := s.arrivalsAfter(ctx, to)
	if err != nil {
		return nil, err
	}
	p.late = make(map[key][]arrival)
	for _, a := range late.all {
		if a.used >= from {
			p.late[a.key] = append(p.late[a.key], a)
			p.extend(a.key, extent{a.index, a.index, a.used})
		}
	}
	p.lost = s.lostBetween(from, to)
	s.spans[[2]int64{from, to}] = p
	return p, nil
}

func formatTime(ns int64) string { return time.Unix(0, ns).UTC().Format(time.RFC3339Nano) }

// extend adds later leaves of a key.
func (p *span) extend(k key, more extent) {
	if p.shapes[k.origin] == nil {
		p.shapes[k.origin] = make(map[shape]extent, 1)
	}
	if e, seen := p.shapes[k.origin][k.shape]; seen {
		more.first, more.earliest = e.first, min(e.earliest, more.earliest)
	}
	p.shapes[k.origin][k.shape] = more
}

func (p *span) add(b *block) {
	for k := range b.leaves {
		leaves := b.between(k, p.first, p.end)
		if len(leaves) == 0 {
			continue
		}
		e := extent{leaves[0].index, leaves[len(leaves)-1].index, math.MaxInt64}
		for _, l := range leaves {
			if l.used >= p.from {
				e.earliest = min(e.earliest, l.used)
			}
		}
		p.extend(k, e)
	}
	for _, r := range b.reversals {
		if p.first <= r.index && r.index < p.end {
			p.reversals[r.origin] = append(p.reversals[r.origin], r)
		}
	}
}

// filter selects leaves by their kind and the names of their quantities.
type filter func(*verify.Leaf) bool

// keys returns the keys of some origins that pass a filter.
func (p *span) keys(origins []invoice.Origin, wants filter) (keys []key) {
	for _, o := range origins {
		for s := range p.shapes[o] {
			if wants(s.example()) {
				keys = append(keys, key{o, s})
			}
		}
	}
	return keys
}

// newSources returns an empty list of the period's sources.
func (p *span) newSources() *invoice.Sources {
	return &invoice.Sources{First: make(map[invoice.Origin]uint64), Last: make(map[invoice.Origin]uint64), End: max(p.end, 1) - 1, Began: p.began}
}

// addSources notes the first and last leaves of some origins that pass a filter.
func (p *span) addSources(used *invoice.Sources, origins []invoice.Origin, wants filter) {
	for _, k := range p.keys(origins, wants) {
		e := p.shapes[k.origin][k.shape]
		if first, seen := used.First[k.origin]; !seen || e.first < first {
			used.First[k.origin] = e.first
		}
		used.Last[k.origin], used.End = max(used.Last[k.origin], e.last), max(used.End, e.last)
		if late := p.late[k]; len(late) > 0 {
			used.Arrived = max(used.Arrived, late[len(late)-1].committed+1)
		}
	}
}

// hasUsage reports whether any of the origins has quantities in the period before a time.
func (p *span) hasUsage(origins []invoice.Origin, before int64) bool {
	for _, o := range origins {
		for s, e := range p.shapes[o] {
			if s.quantities != "" && e.earliest < before {
				return true
			}
		}
	}
	return false
}

// assign finds the customers who pay for each origin of a span.
func (s *session) assign(ctx context.Context, p *span) error {
	if p.origins != nil {
		return nil
	}
	all := p.newSources()
	p.addSources(all, slices.Collect(maps.Keys(p.shapes)), func(*verify.Leaf) bool { return true })
	p.origins = make(map[nhi.ID][]invoice.Origin)
	return invoicing.EachPayer(ctx, s.client, s.tenant.ID, all, func(o invoice.Origin, source invoice.Source, payer nhi.ID) {
		if payer.IsZero() && source.End == 0 && p.hasUsage([]invoice.Origin{o}, p.to) {
			p.nobody++
		}
		// An origin is reported again, with an end, for each earlier payer.
		if source.End == 0 || !slices.Contains(p.origins[payer], o) {
			p.origins[payer] = append(p.origins[payer], o)
		}
	})
}

// reader receives the leaves of one invoice during a walk.
type reader struct {
	ranges []keyRange
	extra  []uint64 // further leaves, ascending
	visit  func(leaf *verify.Leaf, raw, payload []byte) error
	err    error // the first error of visit, which then gets no more leaves
}

// keyRange selects the leaves of a key with indices in [first, end).
type keyRange struct {
	key
	first, end uint64
}

// reader selects the leaves that a draft's terms bill, with the reversals that affect them. It
// selects none from before or after the time that the customer paid for an origin.
func (p *span) reader(terms *invoice.Terms, wants filter) (*reader, error) {
	sources, err := terms.Origins()
	if err != nil {
		return nil, problem(invoicing.Invalid, "%w", err)
	}
	r := new(reader)
	for origin, list := range sources {
		for _, source := range list {
			first, end := max(p.first, source.First), min(p.end, cmp.Or(source.End, p.end))
			for _, k := range p.keys([]invoice.Origin{origin}, wants) {
				r.ranges = append(r.ranges, keyRange{k, first, end})
				for _, a := range p.late[k] {
					if paid := source.First <= a.index && (source.End == 0 || a.index < source.End); paid && a.committed < terms.CommittedBy(p.to) {
						r.extra = append(r.extra, a.index)
					}
				}
			}
			for _, x := range p.reversals[origin] {
				if first <= x.target && x.target < end {
					r.extra = append(r.extra, x.index)
				}
			}
		}
	}
	for _, fee := range terms.Fees {
		if fee.Adjusts == nil {
			continue
		}
		for _, list := range p.reversals {
			for _, x := range list {
				if slices.Contains(fee.Adjusts.Reversed, x.target) {
					r.extra = append(r.extra, x.index)
				}
			}
		}
	}
	slices.Sort(r.extra)
	return r, nil
}

// walk gives each reader its leaves in log order. All readers share one pass over the log.
func (s *session) walk(ctx context.Context, readers []*reader) error {
	type entry struct {
		index  uint64
		reader int
	}
	starts := make(map[uint64]bool)
	for _, r := range readers {
		for _, k := range r.ranges {
			for start := k.first - k.first%blockSize; start < k.end; start += blockSize {
				starts[start] = true
				s.total += uint64(len(s.blocks[start].between(k.key, k.first, k.end)))
			}
		}
		for _, index := range r.extra {
			starts[index-index%blockSize] = true
			s.total++
		}
	}
	var entries []entry
	var indices []uint64
	for _, start := range slices.Sorted(maps.Keys(starts)) {
		entries, indices = entries[:0], indices[:0]
		for i, r := range readers {
			for _, k := range r.ranges {
				if k.first < start+blockSize && start < k.end {
					for _, l := range s.blocks[start].between(k.key, k.first, k.end) {
						entries = append(entries, entry{l.index, i})
					}
				}
			}
			at, _ := slices.BinarySearch(r.extra, start)
			for ; at < len(r.extra) && r.extra[at] < start+blockSize; at++ {
				entries = append(entries, entry{r.extra[at], i})
			}
		}
		slices.SortFunc(entries, func(a, b entry) int { return cmp.Or(cmp.Compare(a.index, b.index), cmp.Compare(a.reader, b.reader)) })
		entries = slices.Compact(entries)
		for _, e := range entries {
			indices = append(indices, e.index)
		}
		wants := func(leaf *verify.Leaf) bool { return hasPayload(leaf) || invoicing.IsRecord(leaf.Kind) }
		err := s.snap.WalkIndices(s.tenant.Slot, indices, wants, func(i int, leaf *verify.Leaf, raw, payload []byte) error {
			if r := readers[entries[i].reader]; r.err == nil {
				r.err = r.visit(leaf, raw, payload)
			}
			return s.step(ctx)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
