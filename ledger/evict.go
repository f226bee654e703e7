package ledger

import (
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// retainLocal is the class under which eviction keeps its position and its open leaves. No kind has it.
const retainLocal RetentionClass = 5

// eviction is a step of pruning that removes archived events from the nodes.
type eviction struct {
	*pruning
	points   [retentionClasses]uint64    // of retention, which handles the leaves before them
	segments map[uint64]*ArchivedSegment // whose counts changed, by From
	last     *ArchivedSegment
}

// evict removes archived events before an index that are older than some days. Permanent and open
// events stay. Only the signature goes of an event that erasure or its handler still needs.
func (a *apply) evict(ts *tenantState, to, days uint64) (ArchiveResult, error) {
	at := a.now()
	if !certain(a.genesis, at.Quality) { // a wrong cutoff would reject new events as replays
		return ArchiveResult{}, nil
	}
	row := readRetentionRow[pruneRow](a.x, ts.Slot, classKey(retainLocal))
	start := row
	e := &eviction{
		pruning:  &pruning{apply: a, ts: ts, class: retainLocal, cutoff: at.Time - int64(days)*day, cites: make(map[nhi.Digest]*citation)},
		segments: make(map[uint64]*ArchivedSegment),
	}
	for _, class := range RetentionClasses() {
		e.points[class] = readRetentionRow[pruneRow](a.x, ts.Slot, classKey(class)).Point
	}
	leaves, err := e.candidates(&row, to)
	if err != nil {
		return ArchiveResult{}, err
	}
	for _, leaf := range leaves {
		if err := e.take(leaf); err != nil {
			return ArchiveResult{}, err
		}
	}
	e.settleSignatures()
	if err := e.unpost(); err != nil {
		return ArchiveResult{}, err
	}
	a.keepPartialTile(ts, e.gone)
	for _, from := range slices.Sorted(maps.Keys(e.segments)) {
		a.setRetentionRow(ts.Slot, segmentKey(retainSegment, from), e.segments[from])
	}
	if len(leaves) > 0 {
		row.Pruned, row.Before = row.Pruned+uint64(len(e.gone)), max(row.Before, e.cutoff)
		a.pruned = append(a.pruned, ts.Slot)
	}
	a.setRetentionRow(ts.Slot, classKey(retainLocal), row)
	return ArchiveResult{Applied: row != start || len(leaves) > 0}, nil
}

// candidates returns the formerly open leaves that have closed, and the next leaves of the segment at
// the eviction's position if that segment is due. It moves the position.
func (e *eviction) candidates(row *pruneRow, to uint64) (leaves []*verify.Leaf, err error) {
	slot := e.ts.Slot
	if err := e.reopen(row); err != nil {
		return nil, err
	}
	for _, g := range e.gone {
		leaves = append(leaves, g.leaf)
	}
	e.gone = nil
	s := segmentAt(e.x, slot, row.Point)
	if s == nil || s.Segment.To > to || s.Segment.Last >= e.cutoff {
		return leaves, nil
	}
	from := store.IndexKey(nil, store.TableLeaves, slot, row.Point)
	row.Point = s.Segment.To
	var open []uint64
	looks := 0
	e.x.Scan(from[:store.RowPrefix], from, false, func(raw, value []byte) bool {
		index := binary.BigEndian.Uint64(raw[store.RowPrefix:])
		if looks++; index >= s.Segment.To || looks > MaxPruneLooks {
			row.Point = min(row.Point, index)
			return false
		}
		leaf, decodeErr := verify.DecodeLeaf(slices.Clone(value))
		switch {
		case decodeErr != nil:
			err = store.Corrupt("leaf %d of slot %d: %v", index, slot, decodeErr)
		case ClassOf(leaf.Kind) == Permanent:
		case e.isOpen(leaf):
			open = append(open, index)
		default:
			leaves = append(leaves, leaf)
		}
		return err == nil
	})
	for _, index := range open {
		e.x.Set(store.RowKey(nil, store.TableRetention, slot, openKey(retainLocal, index)), []byte{rowVersion})
	}
	return leaves, err
}

// take removes what the nodes no longer need of an archived leaf.
func (e *eviction) take(leaf *verify.Leaf) error {
	class := ClassOf(leaf.Kind)
	if leaf.Index < e.points[class] { // it was open when retention passed it, so its part may have expired
		return nil
	}
	if e.stays(leaf) {
		if leaf.Signature == (nhi.Digest{}) {
			return nil
		}
		c, err := e.cite(leaf.Signature)
		if err != nil {
			return err
		}
		c.archived++
		return e.dropRequest(leaf)
	}
	if s := e.last; s == nil || leaf.Index < s.Segment.From || leaf.Index >= s.Segment.To {
		s = segmentAt(e.x, e.ts.Slot, leaf.Index)
		if e.segments[s.Segment.From] == nil {
			e.segments[s.Segment.From] = s
		}
		e.last = e.segments[s.Segment.From]
	}
	e.last.Evicted[class]++
	e.gone = append(e.gone, pruned{leaf.Index, leaf})
	return e.remove(&e.gone[len(e.gone)-1])
}

// stays reports whether Apply can still need a leaf and its body: to erase its addenda or their
// copies, or because its handler keeps rows about it until retention prunes it.
func (e *eviction) stays(leaf *verify.Leaf) bool {
	if len(leaf.Addenda) > 0 && !AddendaErased(e.ts.view, leaf.Index) {
		return true
	}
	k := e.kinds[leaf.Kind]
	return k != nil && leaf.Outcome.Code.Accepted() && (k.Copies != nil || k.Erased != nil || k.Pruned != nil)
}

// dropSignatureBytes keeps a signature's record without the signature, which only the archive then has.
func (p *pruning) dropSignatureBytes(digest nhi.Digest, r *SignatureRecord) {
	key := store.RowKey(nil, store.TableSigs, p.ts.Slot, digest[:])
	row := appendSignature(nil, &nhi.Envelope{KeyID: r.Key, Batch: r.Batch}, r.Digests)
	p.x.Blind(key, row)
	p.x.FeedDigests(key, sha256.Sum256(row))
}

// Recall returns what a handler needs of an evicted leaf, for the Quotes of a verdict. It returns
// nothing if the nodes have the leaf, or nobody does. v must be the view of a snapshot.
func Recall(v View, index uint64) (quotes string, err error) {
	defer store.Recover(&err)
	w, ok := v.(*view)
	if !ok || w.snap == nil || index >= w.next {
		return "", nil
	}
	if _, local := w.st.Get(store.IndexKey(nil, store.TableLeaves, w.tenant.Slot, index)); local {
		return "", nil
	}
	e, err := w.snap.evicted(w.tenant.Slot, index)
	if e == nil {
		return "", err
	}
	return string(appendPayload(nil, 0, e.Detail, e.Raw)), nil
}

// Recalled is View.Leaf for a handler whose verdict has the result of Recall. It checks an evicted
// leaf against the log's hashes, and returns it without its Event.
func Recalled(v View, index uint64, quotes string) (Recorded, bool) {
	w, ok := v.(*view)
	if r, local := v.Leaf(index); local || !ok || quotes == "" || index >= evictedTo(w.st, w.tenant.Slot) {
		return r, local
	}
	_, detail, raw, err := decodePayload([]byte(quotes))
	if err != nil {
		return Recorded{}, false
	}
	tile, _ := w.st.Get(store.TileKey(nil, w.tenant.Slot, 0, index/store.TileWidth))
	offset := int(index%store.TileWidth) * sha256.Size
	if len(tile) < offset+sha256.Size || nhi.Digest(tile[offset:]) != verify.LeafHash(raw) {
		return Recorded{}, false
	}
	leaf, err := verify.DecodeLeaf(raw)
	if err != nil || leaf.Outcome.Detail != (nhi.Digest{}) && leaf.Outcome.Detail != DetailDigest(detail) {
		return Recorded{}, false
	}
	return Recorded{Leaf: leaf, Detail: detail, TakenBackBy: takenBackBy(w.st, w.tenant.Slot, index)}, true
}

// evictedTo returns the index before which leaves can have left the nodes for the archive.
func evictedTo(st store.State, slot uint32) uint64 {
	if slot == SystemSlot || slot >= store.MaxSlot {
		return 0
	}
	return readRetentionRow[pruneRow](st, slot, classKey(retainLocal)).Point
}
