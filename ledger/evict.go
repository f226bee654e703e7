package ledger

import (
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// The classes under which the three kinds of eviction keep their positions. No event has them.
const (
	retainLocal      RetentionClass = 5 // ArchiveEvict, which also keeps its open leaves under it
	retainSignatures RetentionClass = 6 // ArchiveEvictSignatures
	retainFinished   RetentionClass = 7 // ArchiveEvictFinished
)

// finishedMarginDays keeps finished events a little longer than their addenda, so that a search of
// the addenda's whole period needs no archive.
const finishedMarginDays = 1

// evictionScope says what one kind of eviction may remove now.
type evictionScope struct {
	class RetentionClass
	to    uint64 // leaves before this index
	days  uint64 // that are older than this
}

// scopeOf returns the scope of an eviction step, or false if the step can have no effect.
func scopeOf(v View, st store.State, step *ArchiveStep) (evictionScope, bool) {
	slot := v.Tenant().Slot
	scope := evictionScope{class: retainLocal, to: min(step.To, archiveState(st, slot).To), days: step.Days}
	switch {
	case step.Op == ArchiveEvict:
		return scope, true
	case v.Active() < level.EarlyEviction:
		return scope, false
	case step.Op == ArchiveEvictSignatures:
		scope.class = retainSignatures
		return scope, true
	}
	days, _, expires := keptDays(v, RetainArguments)
	scope.class = retainFinished
	scope.days = days + finishedMarginDays
	scope.to = min(scope.to, evictedTo(st, slot), evictionPoint(st, slot, RetainArguments))
	return scope, expires
}

// eviction is a step of pruning that removes archived events from the nodes.
type eviction struct {
	*pruning
	points   [retentionClasses]uint64    // of retention, which handles the leaves before them
	segments map[uint64]*ArchivedSegment // whose counts changed, by From
	last     *ArchivedSegment
}

// evict removes archived events, or their signatures, from the nodes. Permanent, kept and open events stay.
func (a *apply) evict(ts *tenantState, step *ArchiveStep) (ArchiveResult, error) {
	scope, ok := scopeOf(ts.view, a.x, step)
	if !ok {
		return ArchiveResult{}, nil
	}
	at := a.now()
	if !certain(a.genesis, at.Quality) { // a wrong cutoff would reject new events as replays
		return ArchiveResult{}, nil
	}
	row := readRetentionRow[pruneRow](a.x, ts.Slot, classKey(scope.class))
	start := row
	row.Point = evictionStart(a.x, ts.Slot, scope.class)
	e := &eviction{
		pruning:  a.newPruning(ts, scope.class, at.Time-int64(scope.days)*day),
		segments: make(map[uint64]*ArchivedSegment),
	}
	for _, class := range RetentionClasses() {
		e.points[class] = readRetentionRow[pruneRow](a.x, ts.Slot, classKey(class)).Point
	}
	leaves, err := e.candidates(&row, scope.to)
	if err != nil {
		return ArchiveResult{}, err
	}
	if err := e.take(leaves); err != nil {
		return ArchiveResult{}, err
	}
	e.settleSignatures()
	e.listKeptIDs()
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
	a.setRetentionRow(ts.Slot, classKey(scope.class), row)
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
		case ClassOf(leaf.Kind) == Permanent || e.keeps.match(e.x, leaf):
		case e.isOpen(leaf):
			if e.class == retainLocal { // which also takes the signatures that were skipped here
				open = append(open, index)
			}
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

// take removes what the nodes no longer need of some archived leaves.
func (e *eviction) take(leaves []*verify.Leaf) error {
	// A leaf that was open when retention passed it stays, because its part may have expired.
	leaves = slices.DeleteFunc(slices.Clone(leaves), func(leaf *verify.Leaf) bool { return leaf.Index < e.points[ClassOf(leaf.Kind)] })
	// So does a leaf whose part is lost, because the nodes now have its only copy.
	if losses := archiveLosses(e.x, e.ts.Slot); len(losses) > 0 {
		leaves = slices.DeleteFunc(leaves, func(leaf *verify.Leaf) bool {
			return losses.Has(uint8(ClassOf(leaf.Kind)), segmentAt(e.x, e.ts.Slot, leaf.Index).Segment.From)
		})
	}
	if e.class == retainFinished {
		var err error
		if leaves, err = e.finish(leaves); err != nil {
			return err
		}
	}
	for _, leaf := range leaves {
		var err error
		switch {
		case e.class == retainSignatures && ClassOf(leaf.Kind) == RetainActivity: // recipients check a message's signature
		case e.class == retainSignatures:
			err = e.takeSignature(leaf)
		case e.class == retainFinished || !e.stays(leaf):
			err = e.takeLeaf(leaf)
		case leaf.Signature != nhi.Digest{}:
			if err = e.takeSignature(leaf); err == nil && !e.keepsID(leaf) {
				err = e.dropRequest(leaf)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// finish returns those leaves whose handlers let them go, and applies the handlers' writes.
func (e *eviction) finish(leaves []*verify.Leaf) (finished []*verify.Leaf, err error) {
	for _, leaf := range leaves {
		k := e.kinds[leaf.Kind]
		if k == nil || k.Finished == nil || !leaf.Outcome.Code.Accepted() || !AddendaErased(e.ts.view, leaf.Index) {
			continue
		}
		writes, ok := k.Finished(e.ts.view, leaf)
		if !ok {
			continue
		}
		if err := e.perform(e.ts, k.handler, &Decision{Writes: writes}); err != nil {
			return nil, err
		}
		finished = append(finished, leaf)
	}
	return finished, nil
}

// takeSignature notes that a leaf can read its signature from the archive.
func (e *eviction) takeSignature(leaf *verify.Leaf) error {
	if leaf.Signature == (nhi.Digest{}) {
		return nil
	}
	c, err := e.cite(leaf.Signature)
	if err != nil {
		return err
	}
	c.archived++
	return nil
}

// takeLeaf removes a leaf, and counts it in its segment.
func (e *eviction) takeLeaf(leaf *verify.Leaf) error {
	if s := e.last; s == nil || leaf.Index < s.Segment.From || leaf.Index >= s.Segment.To {
		s = segmentAt(e.x, e.ts.Slot, leaf.Index)
		if e.segments[s.Segment.From] == nil {
			e.segments[s.Segment.From] = s
		}
		e.last = e.segments[s.Segment.From]
	}
	if at, listed := slices.BinarySearch(e.last.Kinds, leaf.Kind); !listed && e.last.listsKinds() && e.meta.Active >= level.EarlyEviction {
		e.last.Kinds = slices.Insert(e.last.Kinds, at, leaf.Kind)
	}
	e.last.Evicted[ClassOf(leaf.Kind)]++
	e.gone = append(e.gone, pruned{leaf.Index, leaf})
	return e.remove(&e.gone[len(e.gone)-1])
}

// listsKinds reports whether Kinds covers all evicted events.
func (s *ArchivedSegment) listsKinds() bool {
	return len(s.Kinds) > 0 || s.Evicted == [retentionClasses]uint64{}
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
	return evictionPoint(st, slot, retainLocal)
}

func evictionPoint(st store.State, slot uint32, class RetentionClass) uint64 {
	return readRetentionRow[pruneRow](st, slot, classKey(class)).Point
}

// evictionStart returns the index at which a kind of eviction continues. ArchiveEvict leaves no
// signatures behind, so ArchiveEvictSignatures skips what that has passed.
func evictionStart(st store.State, slot uint32, class RetentionClass) uint64 {
	if class == retainSignatures {
		return max(evictionPoint(st, slot, class), evictedTo(st, slot))
	}
	return evictionPoint(st, slot, class)
}
