package ledger

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// Bounds of one step of pruning.
const (
	MaxPruneLooks = 2048 // leaves that a step looks at
	MaxPruneOpen  = 256  // leaves noted as open that it looks at again
)

// PruneResult is the result of one step of pruning.
type PruneResult struct {
	Held      *HoldRefusal // a legal hold forbids it; nothing was done
	Uncertain bool         // nobody vouches for the time, and what is gone is gone; nothing was done
	Pruned    uint64       // leaves
	Point     uint64       // where the class stands now
	More      bool         // there is more to do at the same time: propose the next step
}

// prune applies a command of pruning. It is without effect before its level and where there is nothing to do.
func (a *apply) prune(c *Command) (PruneResult, error) {
	slot, known, err := a.slotOf(c.Tenant)
	if err != nil || !known || a.meta.Active < level.Retention {
		return PruneResult{}, err
	}
	ts, err := a.tenant(slot)
	if err != nil {
		return PruneResult{}, err
	}
	return a.pruneStep(ts, c.Class, c.Hold)
}

// pruneStep prunes the next leaves of one class of a tenant's log that are older than the tenant keeps them. It stands in a
// store batch of its own, because it reads rows back that other commands only write.
func (a *apply) pruneStep(ts *tenantState, class RetentionClass, hold *BillingHold) (PruneResult, error) {
	v := ts.view
	days, act, ok := keptDays(v, class)
	if !ok || ts.Slot == SystemSlot {
		return PruneResult{}, nil
	}
	if h := held(v); h != nil {
		return PruneResult{Held: h}, nil
	}
	at := a.now()
	if !certain(a.genesis, at.Quality) {
		return PruneResult{Uncertain: true}, nil
	}
	row := pruneRow{V: rowVersion}
	if r, ok := getRow[pruneRow](v, store.TableRetention, classKey(class)); ok {
		row = *r
	}
	if class == RetainArguments {
		return a.expireAddenda(ts, &row, at.Time-int64(days)*day, act)
	}
	due := at.Time - int64(days)*day
	p := a.newPruning(ts, class, due)
	p.from = row.Point
	p.obey(&row, hold, at.Time)
	more, err := p.collect(&row)
	if err != nil {
		return PruneResult{}, err
	}
	behind := len(p.gone) // those that the point has passed
	for _, g := range p.gone {
		row.Whole = max(row.Whole, g.index+1)
	}
	if p.cutoff < due && !more && behind == 0 {
		if more, err = p.collectAhead(&row, due); err != nil {
			return PruneResult{}, err
		}
	}
	for i := range p.gone {
		if err := p.notifyPruned(p.gone[i].leaf); err != nil {
			return PruneResult{}, err
		}
		if err := p.remove(&p.gone[i]); err != nil {
			return PruneResult{}, err
		}
	}
	p.settleSignatures()
	if err := p.unpost(); err != nil {
		return PruneResult{}, err
	}
	a.keepPartialTile(ts, p.gone)
	var expired bool
	if !more && a.meta.Active >= level.Archive {
		if expired, more, err = p.expireParts(&row); err != nil {
			return PruneResult{}, err
		}
		dropped, err := p.dropKeptIDs()
		if err != nil {
			return PruneResult{}, err
		}
		more = more || dropped
	}
	if p.cutoff < due { // the leader proposes no further step for an hour
		more = more || behind > 0 || row.Open != 0
	}
	if row.Ahead != 0 && (behind > 0 || expired) {
		row.Settled = max(row.Settled, p.cutoff)
	}
	pruned := uint64(len(p.gone)) + p.archived
	row.Pruned += pruned
	if pruned > 0 || expired {
		to, before := row.Point, p.cutoff
		if len(p.gone) > behind {
			to, before = max(to, row.Ahead), due
		}
		row.Before, row.Leaf = max(row.Before, before), ts.tree.Size()
		body := canon.MustMarshal(PrunedBody{
			Class: class, From: p.from, To: to, Pruned: pruned, Kept: p.kept, Before: before, Policy: act,
		})
		leaf := SystemLeaf{Kind: KindPruned, Body: body}
		if err := a.systemLeaf(ts, &leaf, &verify.Cause{Kind: verify.CauseCommand}, nhi.ID{}); err != nil {
			return PruneResult{}, err
		}
		a.pruned = append(a.pruned, ts.Slot)
	}
	a.x.Set(store.RowKey(nil, store.TableRetention, ts.Slot, classKey(class)), canon.MustMarshal(row))
	return PruneResult{Pruned: pruned, Point: row.Point, More: more}, nil
}

// certain says whether a stamp is good enough to let leaves go by, or to hold a client's time against: one clock that is a year ahead must not take a year with it. The
// clock of a test ledger is moved by hand.
func certain(g *Genesis, q verify.Quality) bool {
	return g.Test || (q.Code == verify.QualityGood || q.Code == verify.QualitySingle) && q.Flags&verify.FlagCeil == 0
}

// pruning is one step.
type pruning struct {
	*apply
	ts       *tenantState
	class    RetentionClass
	cutoff   int64
	keeps    filters // of Kind.Keeps
	from     uint64
	kept     uint64
	archived uint64 // evicted leaves whose parts expired
	gone     []pruned
	keptIDs  []*verify.Leaf // evicted leaves whose request rows stay
	cites    map[nhi.Digest]*citation
	lists    map[store.Posting][]uint64
	roots    map[nhi.LinkID]nhi.ID
}

func (a *apply) newPruning(ts *tenantState, class RetentionClass, cutoff int64) *pruning {
	return &pruning{apply: a, ts: ts, class: class, cutoff: cutoff, keeps: newFilters(ts.view, a.keeping), cites: make(map[nhi.Digest]*citation)}
}

// pruned is a leaf that goes.
type pruned struct {
	index uint64
	leaf  *verify.Leaf
}

// citation counts how many leaves that go cite one signature.
type citation struct {
	n        uint32
	archived uint32 // leaves that stay, and read the signature from the archive
	record   *SignatureRecord
}

// collect finds what goes, moves the class's point and notes what is open. more says that the bound ended it.
func (p *pruning) collect(row *pruneRow) (more bool, err error) {
	if err := p.reopen(row); err != nil {
		return false, err
	}
	var bad error
	looks := 0
	var open []uint64
	limit := p.ts.tree.Size()
	p.x.Scan(store.RowKey(nil, store.TableLeaves, p.ts.Slot, nil), store.IndexKey(nil, store.TableLeaves, p.ts.Slot, row.Point), false, func(raw, value []byte) bool {
		index := binary.BigEndian.Uint64(raw[store.RowPrefix:])
		leaf, err := verify.DecodeLeaf(value)
		if err != nil {
			bad = store.Corrupt("leaf %d of slot %d: %v", index, p.ts.Slot, err)
			return false
		}
		if leaf.Time >= p.cutoff || index >= limit {
			return false
		}
		if looks++; looks > MaxPruneLooks {
			more = true
			return false
		}
		row.Point = index + 1
		switch {
		case ClassOf(leaf.Kind) != p.class:
		case p.keeps.match(p.x, leaf):
			p.kept++
		case p.isOpen(leaf):
			open = append(open, index)
			p.kept++
		default:
			p.gone = append(p.gone, pruned{index, leaf})
		}
		return true
	})
	for _, i := range open {
		p.x.Set(store.RowKey(nil, store.TableRetention, p.ts.Slot, openKey(p.class, i)), []byte{rowVersion})
	}
	return more, bad
}

// reopen looks again at leaves that were open when the point passed them: what is closed by now goes.
func (p *pruning) reopen(row *pruneRow) error {
	indices := openLeaves(p.x, p.ts.Slot, p.class, row.Open)
	row.Open = 0
	if len(indices) == MaxPruneOpen {
		row.Open = indices[len(indices)-1] + 1
	}
	for _, i := range indices {
		raw, ok := p.x.Get(store.IndexKey(nil, store.TableLeaves, p.ts.Slot, i))
		if !ok {
			return store.Corrupt("open leaf %d of slot %d is missing", i, p.ts.Slot)
		}
		leaf, err := verify.DecodeLeaf(raw)
		if err != nil {
			return store.Corrupt("leaf %d of slot %d: %v", i, p.ts.Slot, err)
		}
		// A retention that was made longer meanwhile holds for it as well.
		if leaf.Time >= p.cutoff || p.isOpen(leaf) {
			continue
		}
		if !p.keeps.match(p.x, leaf) {
			p.gone = append(p.gone, pruned{i, leaf})
		}
		p.x.Del(store.RowKey(nil, store.TableRetention, p.ts.Slot, openKey(p.class, i)))
	}
	return nil
}

// openLeaves returns leaves that are noted as open, at most MaxPruneOpen.
func openLeaves(st store.State, slot uint32, class RetentionClass, from uint64) (out []uint64) {
	prefix := store.RowKey(nil, store.TableRetention, slot, []byte{retainOpen, byte(class)})
	st.Scan(prefix, store.RowKey(nil, store.TableRetention, slot, openKey(class, from)), false, func(raw, _ []byte) bool {
		if len(raw) != len(prefix)+8 {
			store.Must(store.Corrupt("note of an open leaf of slot %d", slot))
		}
		out = append(out, binary.BigEndian.Uint64(raw[len(prefix):]))
		return len(out) < MaxPruneOpen
	})
	return out
}

func (p *pruning) isOpen(leaf *verify.Leaf) bool {
	return isOpen(p.Log, p.ts.view, p.x, leaf)
}

func isOpen(l *Log, v View, st store.State, leaf *verify.Leaf) bool {
	k := l.kinds[leaf.Kind]
	if k == nil || k.Open == nil || !leaf.Outcome.Code.Accepted() {
		return false
	}
	return k.Open(v, leaf, payloadOf(st, leaf.Slot, leaf.Index))
}

func payloadOf(st store.State, slot uint32, index uint64) []byte {
	b, ok := st.Get(store.IndexKey(nil, store.TablePayloads, slot, index))
	if !ok {
		store.Must(store.Corrupt("payload of leaf %d of slot %d is missing", index, slot))
	}
	_, _, payload, err := decodePayload(b)
	store.Must(err)
	return payload
}

// clientTime is when an event was signed, by its client's clock.
func (p *pruning) clientTime(index uint64) int64 {
	ev, err := nhi.DecodeEvent(payloadOf(p.x, p.ts.Slot, index))
	if err != nil {
		store.Must(store.Corrupt("payload of leaf %d of slot %d: %v", index, p.ts.Slot, err))
	}
	return ev.ClientTime
}

// notifyPruned applies the result of Kind.Pruned.
func (p *pruning) notifyPruned(leaf *verify.Leaf) error {
	k := p.kinds[leaf.Kind]
	if k == nil || k.Pruned == nil || !leaf.Outcome.Code.Accepted() || p.meta.Active < level.ToolControl {
		return nil
	}
	return p.perform(p.ts, k.handler, &Decision{Writes: k.Pruned(p.ts.view, leaf)})
}

// remove deletes the rows of a leaf. Its hash stays in the tiles.
func (p *pruning) remove(g *pruned) error {
	slot, x := p.ts.Slot, p.x
	signed := g.leaf.Signature != (nhi.Digest{})
	var topics []Topic
	if signed && p.topicFunc(g.leaf.Kind) != nil {
		if ev, err := nhi.DecodeEvent(payloadOf(x, slot, g.index)); err == nil {
			topics = p.topicsOf(g.leaf, ev)
		}
	}
	x.Drop(store.IndexKey(nil, store.TableLeaves, slot, g.index))
	x.Drop(store.IndexKey(nil, store.TablePayloads, slot, g.index))
	var key nhi.KeyID
	if signed {
		c, err := p.cite(g.leaf.Signature)
		if err != nil {
			return err
		}
		c.n++
		key = c.record.Key
		if err := p.dropRequest(g.leaf); err != nil {
			return err
		}
	}
	if p.class != retainLocal && p.meta.Active >= level.Archive {
		note := store.RowKey(nil, store.TableRetention, slot, openKey(retainLocal, g.index))
		if _, ok := x.Get(note); ok {
			x.Del(note)
		}
	}
	if len(g.leaf.Addenda) > 0 {
		p.dropAddenda(slot, g.index)
	}
	p.list(g, key, topics)
	return nil
}

// dropRequest deletes the request row of a signed leaf. Before its level nothing bounded a client's time: what is too far ahead
// for a replay to be too old keeps its row.
func (p *pruning) dropRequest(leaf *verify.Leaf) error {
	key := store.RequestKey(nil, p.ts.Slot, leaf.Agent, leaf.ID)
	b, ok := p.x.Get(key)
	if !ok {
		return nil
	}
	r, err := readRequest(p.sequencedRow, p.ts.Slot, b)
	if err != nil || r.index != leaf.Index {
		return err
	}
	if p.clientTime(leaf.Index) < p.cutoff+replayMargin {
		if !p.keepsID(leaf) {
			p.x.Del(key)
			return nil
		}
		p.keptIDs = append(p.keptIDs, leaf)
	}
	if _, compact := compactRequestIndex(b); compact {
		p.setRequest(key, &r) // it outlives the leaf
	}
	return nil
}

func (p *pruning) cite(digest nhi.Digest) (*citation, error) {
	if c := p.cites[digest]; c != nil {
		return c, nil
	}
	b, ok := p.x.Get(store.RowKey(nil, store.TableSigs, p.ts.Slot, digest[:]))
	if !ok {
		return nil, store.Corrupt("signature %x of slot %d is missing", digest[:8], p.ts.Slot)
	}
	r, err := decodeSignature(b)
	if err != nil {
		return nil, err
	}
	c := &citation{record: r}
	p.cites[digest] = c
	return c, nil
}

// settleSignatures deletes the signatures that no leaf cites any more. A lone one has one leaf; those of batches are counted. A
// batch of before level 2 has no count, and its signature stays.
func (p *pruning) settleSignatures() {
	digests := make([]nhi.Digest, 0, len(p.cites))
	for d := range p.cites {
		digests = append(digests, d)
	}
	slices.SortFunc(digests, func(a, b nhi.Digest) int { return bytes.Compare(a[:], b[:]) })
	for _, d := range digests {
		c := p.cites[d]
		n := uint32(1)
		if c.record.Batch {
			key := store.RowKey(nil, store.TableCites, p.ts.Slot, d[:])
			var ok bool
			if n, ok = citesOf(p.x, key); !ok {
				continue
			}
			if n > c.n {
				p.x.Set(key, binary.BigEndian.AppendUint32(nil, n-c.n))
			} else {
				p.x.Del(key)
			}
		}
		switch {
		case n <= c.n:
			p.x.Drop(store.RowKey(nil, store.TableSigs, p.ts.Slot, d[:]))
		case n == c.n+c.archived:
			p.dropSignatureBytes(d, c.record)
		}
	}
}

func citesOf(st store.State, key []byte) (uint32, bool) {
	b, ok := st.Get(key)
	if !ok {
		return 0, false
	}
	if len(b) != 4 {
		store.Must(store.Corrupt("count of citations of %d bytes", len(b)))
	}
	return binary.BigEndian.Uint32(b), true
}

// countCites counts the leaves that a command has made under the signatures of batches, so that pruning knows when the last
// one goes.
func (a *apply) countCites(slot uint32, envelopes []envelope) {
	if a.meta.Active < level.Retention || slot == SystemSlot {
		return
	}
	for i := range envelopes {
		e := &envelopes[i]
		if e.cites == 0 || !e.Batch {
			continue
		}
		d := e.signature()
		key := store.RowKey(nil, store.TableCites, slot, d[:])
		n, _ := citesOf(a.x, key)
		a.x.Set(key, binary.BigEndian.AppendUint32(nil, n+e.cites))
		e.cites = 0
	}
}

// list notes under which terms a leaf can be found. A human that nothing names any more, because the leaf that caused this one is
// gone, leaves an entry behind that finds nothing.
func (p *pruning) list(g *pruned, key nhi.KeyID, topics []Topic) {
	if p.lists == nil {
		p.lists, p.roots = make(map[store.Posting][]uint64), make(map[nhi.LinkID]nhi.ID)
	}
	add := func(d store.Dimension, t store.Term) {
		k := store.Posting{Slot: p.ts.Slot, Dim: d, Term: t}
		p.lists[k] = append(p.lists[k], g.index)
	}
	l := g.leaf
	add(store.ByKind, store.TextTerm(l.Kind))
	add(store.ByOutcome, store.Term{byte(l.Outcome.Code)})
	if !l.Agent.IsZero() {
		add(store.ByAgent, store.Term(l.Agent))
		add(store.ByHuman, store.Term(l.Agent))
	}
	if !l.Link.IsZero() {
		add(store.ByLink, store.LinkTerm(l.Link))
		if root := p.root(l.Link, g.index); !root.IsZero() && root != l.Agent {
			add(store.ByHuman, store.Term(root))
		}
	}
	if !l.Account.IsZero() {
		add(store.ByAccount, store.Term(l.Account))
	}
	if !key.IsZero() {
		add(store.ByKey, store.KeyTerm(key))
	}
	for _, topic := range topics {
		add(store.ByTopic, store.Term(topic))
	}
}

// root returns who stands at the root of a link's chain; zero if the link leads nowhere.
func (p *pruning) root(link nhi.LinkID, asOf uint64) nhi.ID {
	if id, ok := p.roots[link]; ok {
		return id
	}
	var id nhi.ID
	if records, err := registry.Walk(registryView{p.ts.view}, link, asOf); err == nil && len(records) > 0 {
		id = records[0].Link.Issuer
	}
	p.roots[link] = id
	return id
}

// unpost takes the leaves out of the lists by which they were found.
func (p *pruning) unpost() error {
	keys := make([]store.Posting, 0, len(p.lists))
	for k := range p.lists {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, func(a, b store.Posting) int {
		if a.Dim != b.Dim {
			return int(a.Dim) - int(b.Dim)
		}
		return bytes.Compare(a.Term[:], b.Term[:])
	})
	for _, k := range keys {
		indices := p.lists[k]
		slices.Sort(indices)
		if err := p.unpostList(k, indices); err != nil {
			return err
		}
	}
	return nil
}

// unpostList rewrites the rows of one list without some indices.
func (p *pruning) unpostList(k store.Posting, gone []uint64) error {
	prefix := store.PostingPrefix(nil, k)
	type rewrite struct {
		first uint64
		keep  []uint64
	}
	var rows []rewrite
	var bad error
	look := func(raw, value []byte) bool {
		if len(raw) != len(prefix)+8 {
			bad = store.Corrupt("posting key of %d bytes", len(raw))
			return false
		}
		first := binary.BigEndian.Uint64(raw[len(prefix):])
		for len(gone) > 0 && gone[0] < first {
			gone = gone[1:]
		}
		if len(gone) == 0 {
			return false
		}
		all, err := store.DecodePosting(first, value, nil)
		if err != nil {
			bad = err
			return false
		}
		keep := slices.DeleteFunc(slices.Clone(all), func(i uint64) bool {
			_, found := slices.BinarySearch(gone, i)
			return found
		})
		if len(keep) < len(all) {
			rows = append(rows, rewrite{first, keep})
		}
		return true
	}
	// The row that holds the first index begins at or before it.
	from := store.PostingKey(nil, k, gone[0])
	p.x.Scan(prefix, from, true, func(raw, _ []byte) bool {
		from = bytes.Clone(raw)
		return false
	})
	p.x.Scan(prefix, from, false, look)
	if bad != nil {
		return bad
	}
	for _, r := range rows {
		if len(r.keep) == 0 || r.keep[0] != r.first {
			p.x.BlindDel(store.PostingKey(nil, k, r.first))
		}
		if len(r.keep) == 0 {
			continue
		}
		var deltas []byte
		for i := 1; i < len(r.keep); i++ {
			deltas = binary.AppendUvarint(deltas, r.keep[i]-r.keep[i-1])
		}
		p.x.Blind(store.PostingKey(nil, k, r.keep[0]), deltas)
	}
	return nil
}

// keepPartialTile writes the tile of level 0 that is not full if leaves go whose hashes it would be derived from.
func (a *apply) keepPartialTile(ts *tenantState, gone []pruned) {
	tile, hashes := ts.tree.Partial()
	first := tile << store.TileHeight
	if !slices.ContainsFunc(gone, func(g pruned) bool { return g.index >= first }) {
		return
	}
	a.x.Blind(store.TileKey(nil, ts.Slot, 0, tile), bytes.Clone(hashes))
}
