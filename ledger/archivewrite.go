package ledger

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/canon"
)

// ArchiveStatus is the state of a tenant's archive, and what waits for it.
type ArchiveStatus struct {
	ArchiveState
	Size      uint64 // of the log
	Waiting   int64  // commit time of the oldest event that is not archived, or 0
	EvictedTo uint64 // events before it have left the nodes, with the exceptions of an ArchiveEvict
	Evicted   uint64 // how many

	SignaturesTo uint64 // events before it can lack their signatures on the nodes
	FinishedTo   uint64 // the position of ArchiveEvictFinished
}

// ArchiveStatus returns the state of a tenant's archive. Leaves that record segments do not count as
// waiting, or an idle tenant would get new segments forever.
func (s *Snapshot) ArchiveStatus(slot uint32) (st ArchiveStatus, err error) {
	defer store.Recover(&err)
	head, err := s.Head(slot)
	if err != nil {
		return st, err
	}
	local := readRetentionRow[pruneRow](s.rows, slot, classKey(retainLocal))
	st = ArchiveStatus{ArchiveState: archiveState(s.rows, slot), Size: head.Size, EvictedTo: local.Point, Evicted: local.Pruned}
	finished := readRetentionRow[pruneRow](s.rows, slot, classKey(retainFinished))
	st.Evicted += finished.Pruned
	st.FinishedTo = finished.Point
	st.SignaturesTo = evictionStart(s.rows, slot, retainSignatures)
	s.localLeaves(slot, st.To, head.Size, func(leaf *verify.Leaf, _ []byte) bool {
		if leaf.Kind != KindArchived {
			st.Waiting = leaf.Time
		}
		return st.Waiting == 0
	})
	return st, nil
}

// localLeaves calls fn with the leaves of [from, to) that are on the node, until it returns false.
func (s *Snapshot) localLeaves(slot uint32, from, to uint64, fn func(leaf *verify.Leaf, raw []byte) bool) {
	start := store.IndexKey(nil, store.TableLeaves, slot, from)
	s.rows.Scan(start[:store.RowPrefix], start, false, func(key, raw []byte) bool {
		raw = bytes.Clone(raw)
		leaf, err := verify.DecodeLeaf(raw)
		if err != nil {
			store.Must(store.Corrupt("leaf %d of slot %d: %v", binary.BigEndian.Uint64(key[store.RowPrefix:]), slot, err))
		}
		return leaf.Index < to && fn(leaf, raw)
	})
}

// ArchivedSegment returns the segment that contains an index. The error matches ErrNotFound.
func (s *Snapshot) ArchivedSegment(slot uint32, index uint64) (found *ArchivedSegment, err error) {
	defer store.Recover(&err)
	if found = segmentAt(s.rows, slot, index); found == nil {
		return nil, fmt.Errorf("archive segment of leaf %d: %w", index, ErrNotFound)
	}
	return found, nil
}

// SegmentDraft is a segment that is ready to upload. Its Segment has no Parts yet.
type SegmentDraft struct {
	Segment segment.Segment
	Parts   [retentionClasses]segment.PartWriter
	Filter  []byte
}

// DraftSegment collects the events from an index on, up to the size limits, the end of the UTC day or
// the index to. It gives the same result on every node, unless retention prunes events meanwhile.
func (s *Snapshot) DraftSegment(slot uint32, from, to uint64) (d *SegmentDraft, err error) {
	defer store.Recover(&err)
	source, err := s.termSource(slot)
	if err != nil {
		return nil, err
	}
	d = &SegmentDraft{Segment: segment.Segment{From: from, To: min(to, from+segment.MaxLeaves)}}
	seg := &d.Segment
	if from > 0 { // a segment whose events are all pruned keeps these times
		previous := &segmentAt(s.rows, slot, from-1).Segment
		seg.Previous, seg.First, seg.Last = previous.Name, previous.Last, previous.Last
	}
	terms, known, size := make(map[store.Posting]bool), make(signatures), 0
	s.localLeaves(slot, from, seg.To, func(leaf *verify.Leaf, raw []byte) bool {
		if size == 0 {
			seg.First = leaf.Time
		} else if size >= segment.TargetBytes || leaf.Time/day != seg.First/day {
			seg.To = leaf.Index
			return false
		}
		stored, err := s.event(s.rows.Row, slot, leaf.Index, raw, known)
		store.Must(err)
		store.Must(s.LoadSignature(stored))
		e := &segment.Event{Raw: raw, Leaf: leaf, Payload: stored.Payload, Detail: stored.Detail}
		if r := stored.Signature; r != nil {
			e.Signature = &segment.Signature{Key: r.Key, Batch: r.Batch, Bytes: r.Signature, Digests: r.Digests}
		}
		class := ClassOf(leaf.Kind)
		size, seg.Last = size+d.Parts[class].Add(e), leaf.Time
		for dim := store.ByKind; dim <= store.ByTopic && class != Permanent; dim++ {
			for _, term := range source.terms(e, dim) {
				terms[store.Posting{Dim: dim, Term: term}] = true
			}
		}
		return true
	})
	if seg.Root, err = s.RootAt(slot, seg.To); err != nil {
		return nil, err
	}
	// After a restore, the bucket can have objects of the abandoned history under the same range.
	restore, _ := LastRestore(source.view)
	suffix := sha256.Sum256(binary.BigEndian.AppendUint64(bytes.Clone(seg.Root[:]), uint64(restore.Time)))
	seg.Name = fmt.Sprintf("%s/%016d-%016d-%x", time.Unix(0, seg.First).UTC().Format(time.DateOnly), seg.From, seg.To, suffix[:4])
	d.Filter = newTermFilter(terms)
	return d, nil
}

// SegmentManifest returns a segment's manifest. The error matches ErrNotFound while the anchor does
// not cover the leaf that records the segment.
func (s *Snapshot) SegmentManifest(t Tenant, archived *ArchivedSegment, at Anchor) ([]byte, error) {
	proof, err := s.EventProof(t, archived.Leaf, at)
	if err != nil {
		return nil, err
	}
	head, err := verify.DecodeHeadLeaf(proof.Head)
	if err != nil {
		return nil, err
	}
	seg := &archived.Segment
	start, err := s.RangeAt(t.Slot, seg.From)
	if err != nil {
		return nil, err
	}
	f := segment.ManifestFile{Body: canon.MustMarshal(seg), Range: start.Hashes}
	if f.Proof, err = proof.Encode(); err != nil {
		return nil, err
	}
	if f.Path, err = s.Consistency(t.Slot, seg.To, head.Size); err != nil {
		return nil, err
	}
	for tile := seg.From / store.TileWidth; tile*store.TileWidth < seg.To; tile++ {
		hashes, err := s.Tile(t.Slot, seg.To, 0, tile, 0)
		if err != nil {
			return nil, err
		}
		f.Hashes = append(f.Hashes, hashes...)
	}
	f.Hashes = f.Hashes[seg.From%store.TileWidth*sha256.Size:]
	return f.Encode()
}

// StepDue reports whether a step of eviction has work at a time, and returns the next segment if that
// is due. Otherwise only leaves that were open earlier are due.
func (s *Snapshot) StepDue(t Tenant, at int64, step ArchiveStep) (next *ArchivedSegment, due bool, err error) {
	defer store.Recover(&err)
	quality, err := s.Quality()
	if err != nil || !certain(s.ident.genesis, quality) {
		return nil, false, err
	}
	v, err := s.View(t)
	if err != nil {
		return nil, false, err
	}
	scope, ok := scopeOf(v, s.rows, &step)
	if !ok {
		return nil, false, nil
	}
	cutoff := at - at%pruneLag - int64(scope.days)*day // once an hour, because a compaction follows
	next = segmentAt(s.rows, t.Slot, evictionStart(s.rows, t.Slot, scope.class))
	if next != nil && next.Segment.To <= scope.to && next.Segment.Last < cutoff {
		return next, true, nil
	}
	due, err = s.openHasClosed(v, t.Slot, scope.class, cutoff)
	return nil, due, err
}
