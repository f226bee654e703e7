package ledger

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// An evicted event has no postings. A query finds it through its segment's Bloom filter, which stays
// on the nodes, and then derives each event's terms again.
const (
	filterBitsPerTerm = 16
	filterProbes      = 8
	minFilterBytes    = 16
	maxFilterBytes    = 64 << 10

	// partSteps is what reading a part costs of a page's MaxPageSteps.
	partSteps = 1000
)

// termFilter is a Bloom filter of postings.
type termFilter []byte

func newTermFilter(terms map[store.Posting]bool) termFilter {
	f := make(termFilter, min(max(len(terms)*filterBitsPerTerm/8, minFilterBytes), maxFilterBytes))
	for term := range terms {
		for _, bit := range f.bits(term) {
			f[bit/8] |= 1 << (bit % 8)
		}
	}
	return f
}

func (f termFilter) bits(p store.Posting) (bits [filterProbes]uint32) {
	h := sha256.Sum256(append([]byte{byte(p.Dim)}, p.Term[:]...))
	for i := range bits {
		bits[i] = binary.BigEndian.Uint32(h[4*i:]) % uint32(8*len(f))
	}
	return bits
}

func (f termFilter) mayContain(p store.Posting) bool {
	for _, bit := range f.bits(p) {
		if f[bit/8]&(1<<(bit%8)) == 0 {
			return false
		}
	}
	return true
}

// termSource derives the terms under which Apply indexed the events of one log.
type termSource struct {
	log    *Log
	view   View
	humans map[actor]nhi.ID
}

type actor struct {
	agent nhi.ID
	link  nhi.LinkID
}

func (s *Snapshot) termSource(slot uint32) (*termSource, error) {
	t, err := s.TenantAt(slot)
	if err != nil {
		return nil, err
	}
	v, err := s.View(t)
	return &termSource{log: s.log, view: v, humans: make(map[actor]nhi.ID)}, err
}

// terms returns an event's terms in one dimension.
func (t *termSource) terms(e *segment.Event, dim store.Dimension) (terms []store.Term) {
	var term store.Term
	switch l := e.Leaf; dim {
	case store.ByKind:
		term = store.TextTerm(l.Kind)
	case store.ByOutcome:
		return []store.Term{{byte(l.Outcome.Code)}}
	case store.ByAgent:
		term = store.Term(l.Agent)
	case store.ByHuman:
		term = store.Term(t.human(actor{l.Agent, l.Link}))
	case store.ByLink:
		term = store.LinkTerm(l.Link)
	case store.ByAccount:
		term = store.Term(l.Account)
	case store.ByKey:
		if e.Signature != nil {
			term = store.KeyTerm(e.Signature.Key)
		}
	case store.ByTopic:
		if k := t.log.kinds[l.Kind]; k != nil && k.Topics != nil && e.Signature != nil {
			if ev, err := nhi.DecodeEvent(e.Payload); err == nil {
				for _, topic := range k.Topics(ev, l.Outcome.Code.Accepted()) {
					terms = append(terms, store.Term(topic))
				}
			}
		}
	}
	if term != (store.Term{}) {
		terms = append(terms, term)
	}
	return terms
}

// human returns the root of the actor's own chain, the actor if it is a person, or zero.
func (t *termSource) human(a actor) nhi.ID {
	id, ok := t.humans[a]
	if ok {
		return id
	}
	v, now := RegistryView(t.view), t.view.NextIndex()
	if chain, err := registry.Walk(v, a.link, now); err == nil && len(chain) > 0 && chain[len(chain)-1].Link.Subject == a.agent {
		id = chain[0].Link.Issuer
	} else if identity, err := registry.ResolveIdentity(v, a.agent, now); err == nil && identity.Type == registry.Human {
		id = a.agent
	}
	t.humans[a] = id
	return id
}

// archiveSearch finds the evicted events that a query selects, in one direction.
type archiveSearch struct {
	snap   *Snapshot
	slot   uint32
	query  *Query
	fields [][]store.Posting // an event needs one posting of each
	end    uint64            // no leaf from here on is evicted
	source *termSource

	current *openSegment
	parts   []partCursor // of current
}

// partCursor is a part's events that the search has not passed.
type partCursor struct {
	events  []segment.Event
	matched bool // the next event matches
}

// LocalFrom returns the index from which a query needs no archive.
func (s *Snapshot) LocalFrom(slot uint32) (index uint64, err error) {
	defer store.Recover(&err)
	return evictedTo(s.rows, slot), nil
}

// searchArchive returns nil if the query cannot select an evicted event.
func (s *Snapshot) searchArchive(slot uint32, q *Query) *archiveSearch {
	end := evictedTo(s.rows, slot)
	if end == 0 || q.Kind != "" && ClassOf(q.Kind) == Permanent {
		return nil
	}
	return &archiveSearch{snap: s, slot: slot, query: q, fields: q.postings(slot), end: end}
}

// next is nextMatch for evicted events. It also returns the event.
func (a *archiveSearch) next(lo, hi uint64, left *int) (uint64, *segment.Event, match, error) {
	newest := a.query.NewestFirst
	hi = min(hi, a.end)
	for first := true; lo < hi; first = false {
		at := lo
		if newest {
			at = hi - 1
		}
		if a.current == nil || at < a.current.Segment.From || at >= a.current.Segment.To {
			if *left <= 0 && !first {
				return at, nil, outOfSteps, nil
			}
			if err := a.open(at, left); err != nil {
				return 0, nil, endOfLists, err
			}
		}
		var best *segment.Event
		for i := range a.parts {
			if e := a.seek(&a.parts[i], at); e != nil && (best == nil || e.Leaf.Index > best.Leaf.Index == newest) {
				best = e
			}
		}
		switch {
		case best != nil && lo <= best.Leaf.Index && best.Leaf.Index < hi:
			return best.Leaf.Index, best, matched, nil
		case newest:
			hi = a.current.Segment.From
		default:
			lo = a.current.Segment.To
		}
	}
	return 0, nil, endOfLists, nil
}

// open moves to the segment of an index, and reads those of its parts that can have a match.
func (a *archiveSearch) open(index uint64, left *int) (err error) {
	s := a.snap
	a.current, a.parts = s.openSegment(a.slot, index), nil
	*left--
	classes := a.current.classesOf(a.query.kinds())
	if len(classes) == 0 {
		return nil
	}
	filter, _ := s.rows.Get(store.RowKey(nil, store.TableRetention, a.slot, segmentKey(retainFilter, a.current.Segment.From)))
	if len(filter) == 0 {
		return store.Corrupt("filter of archive segment %s is missing", a.current.Segment.Name)
	}
	if !a.selects(termFilter(filter).mayContain) {
		return nil
	}
	if a.source == nil {
		if a.source, err = s.termSource(a.slot); err != nil {
			return err
		}
	}
	for _, class := range classes {
		events, err := s.part(a.slot, &a.current.Segment, class)
		if err != nil {
			return err
		}
		kept, _ := searchEvents(events, a.current.kept[class])
		a.parts = append(a.parts, partCursor{events: events[kept:]})
		*left -= partSteps
	}
	return nil
}

func (a *archiveSearch) selects(has func(store.Posting) bool) bool {
	return !slices.ContainsFunc(a.fields, func(field []store.Posting) bool { return !slices.ContainsFunc(field, has) })
}

// seek returns a part's next match from an index on.
func (a *archiveSearch) seek(c *partCursor, at uint64) *segment.Event {
	for len(c.events) > 0 {
		e, rest := &c.events[0], c.events[1:]
		passed := e.Leaf.Index < at
		if a.query.NewestFirst {
			e, rest = &c.events[len(c.events)-1], c.events[:len(c.events)-1]
			passed = e.Leaf.Index > at
		}
		if !passed && (c.matched || a.matches(e)) {
			c.matched = true
			return e
		}
		c.events, c.matched = rest, false
	}
	return nil
}

func (a *archiveSearch) matches(e *segment.Event) bool {
	var terms [store.ByTopic + 1][]store.Term
	var derived [store.ByTopic + 1]bool
	return a.selects(func(p store.Posting) bool {
		if !derived[p.Dim] {
			terms[p.Dim], derived[p.Dim] = a.source.terms(e, p.Dim), true
		}
		return slices.Contains(terms[p.Dim], p.Term)
	})
}
