package ledger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// Archive is the bucket from which snapshots read the events that have left the nodes.
type Archive interface {
	// Read returns an object. It must not block for long. The error of a missing one matches fs.ErrNotExist.
	Read(name string) ([]byte, error)
	// LockDays returns the period of the bucket's Object Lock, or 0.
	LockDays(ctx context.Context) (uint64, error)
}

// ErrArchive means that an archived event cannot be read now. The node's own state is intact.
var ErrArchive = errors.New("cannot read the archive")

const (
	archiveLockTimeout = 5 * time.Second
	partCacheBytes     = 96 << 20
	decodedEventBytes  = 512 // memory of a decoded event beyond its bytes
)

// partCache keeps the most recently used parts, decoded.
type partCache struct {
	loads singleflight.Group

	mu    sync.Mutex
	parts []cachedPart // least recently used first
	size  int
}

type cachedPart struct {
	digest nhi.Digest
	events []segment.Event
	size   int
}

func (c *partCache) get(digest nhi.Digest) ([]segment.Event, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, p := range slices.Backward(c.parts) {
		if p.digest == digest {
			c.parts = append(slices.Delete(c.parts, i, i+1), p)
			return p.events, true
		}
	}
	return nil, false
}

func (c *partCache) put(p cachedPart) {
	const maxParts = 256
	c.mu.Lock()
	defer c.mu.Unlock()
	c.parts, c.size = append(c.parts, p), c.size+p.size
	for len(c.parts) > maxParts || len(c.parts) > 1 && c.size > partCacheBytes {
		c.size -= c.parts[0].size
		c.parts = slices.Delete(c.parts, 0, 1)
	}
}

// part returns the events of one class in a segment. It trusts no byte that the state's digest does
// not cover. The error matches ErrArchive and no other sentinel but ErrLost, so a missing object never
// reads as a missing event.
func (s *Snapshot) part(slot uint32, seg *segment.Segment, class RetentionClass) ([]segment.Event, error) {
	p, cache := seg.Part(uint8(class)), &s.log.parts
	if p == nil {
		return nil, nil
	}
	if known, ok := s.missed()[p.SHA256]; ok {
		return nil, known.err
	}
	if events, ok := cache.get(p.SHA256); ok {
		return events, nil
	}
	if s.log.cfg.Archive == nil {
		return nil, fmt.Errorf("%w: this node has no archive setting", ErrArchive)
	}
	t, err := s.TenantAt(slot)
	if err != nil {
		return nil, err
	}
	name := segment.Object(t.ID, seg.PartName(p.Class))
	events, err, _ := cache.loads.Do(name, func() (any, error) {
		object, err := s.log.cfg.Archive.Read(name)
		if err != nil {
			return nil, err
		}
		if err := p.Check(object); err != nil {
			return nil, fmt.Errorf("object %s: %w", name, err)
		}
		events, size, err := segment.DecodePart(object)
		if err != nil {
			return nil, fmt.Errorf("object %s: %w", name, err)
		}
		cache.put(cachedPart{p.SHA256, events, size + len(events)*decodedEventBytes})
		return events, nil
	})
	if errors.Is(err, fs.ErrNotExist) {
		if lost := s.lostError(slot, seg, class); lost != nil {
			if s.skips(lost) {
				s.missed()[p.SHA256] = LostPart{class, seg.First, seg.Last, lost}
			}
			return nil, lost
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %v", ErrArchive, err)
	}
	return events.([]segment.Event), nil
}

// openSegment is a segment with what retention has left of it.
type openSegment struct {
	*ArchivedSegment
	slot uint32
	kept [retentionClasses]uint64 // archived events of a class before this index count as pruned
}

// openSegment returns the segment that contains an index, or nil.
func (s *Snapshot) openSegment(slot uint32, index uint64) *openSegment {
	if o := s.segment.Load(); o != nil && o.slot == slot && o.Segment.From <= index && index < o.Segment.To {
		return o
	}
	o := &openSegment{ArchivedSegment: segmentAt(s.rows, slot, index), slot: slot}
	if o.ArchivedSegment == nil {
		return nil
	}
	state := archiveState(s.rows, slot)
	for _, class := range RetentionClasses() {
		o.kept[class] = max(state.Expired[class], readRetentionRow[pruneRow](s.rows, slot, classKey(class)).Whole)
	}
	s.segment.Store(o)
	return o
}

// evictedClasses returns the classes of which only the archive has some events, largest first.
func (o *openSegment) evictedClasses() []RetentionClass {
	classes := slices.DeleteFunc(RetentionClasses(), func(c RetentionClass) bool { return o.Evicted[c] == 0 || o.kept[c] >= o.Segment.To })
	slices.SortStableFunc(classes, func(a, b RetentionClass) int { return cmp.Compare(o.Evicted[b], o.Evicted[a]) })
	return classes
}

// classesOf is evictedClasses for events of some kinds. No kinds stand for all.
func (o *openSegment) classesOf(kinds []string) []RetentionClass {
	return slices.DeleteFunc(o.evictedClasses(), func(c RetentionClass) bool {
		return len(kinds) > 0 && !slices.ContainsFunc(kinds, func(kind string) bool {
			return ClassOf(kind) == c && (!o.listsKinds() || slices.Contains(o.Kinds, kind))
		})
	})
}

func searchEvents(events []segment.Event, index uint64) (int, bool) {
	return slices.BinarySearchFunc(events, index, func(e segment.Event, index uint64) int { return cmp.Compare(e.Leaf.Index, index) })
}

// archived returns an event from the part of its class, or nil if retention has removed it.
func (s *Snapshot) archived(slot uint32, index uint64, class RetentionClass) (_ *segment.Event, err error) {
	defer store.Recover(&err)
	o := s.openSegment(slot, index)
	if o == nil || class == Permanent || index < o.kept[class] {
		return nil, nil
	}
	events, err := s.part(slot, &o.Segment, class)
	if i, ok := searchEvents(events, index); ok {
		return &events[i], nil
	}
	return nil, err
}

// evicted returns an event whose leaf is not on the node, or nil. It reads at most three objects.
func (s *Snapshot) evicted(slot uint32, index uint64) (_ *segment.Event, err error) {
	defer store.Recover(&err)
	o := s.openSegment(slot, index)
	if o == nil {
		return nil, nil
	}
	var failed error
	for _, class := range o.evictedClasses() {
		e, err := s.archived(slot, index, class)
		if e != nil {
			return e, nil
		}
		if failed == nil || err != nil && errors.Is(failed, ErrLost) { // the event may be in a part that is not lost
			failed = err
		}
	}
	return nil, failed
}

// evictedLeaf returns the bytes of a leaf that has no row.
func (s *Snapshot) evictedLeaf(slot uint32, index uint64) ([]byte, error) {
	e, err := s.evicted(slot, index)
	switch {
	case err != nil:
		return nil, err
	case e == nil:
		return nil, s.missing(slot, index)
	}
	return e.Raw, nil
}

// archivedEvent returns the archive's copy of a leaf that lacks its payload or signature on the node.
func (s *Snapshot) archivedEvent(slot uint32, leaf *verify.Leaf) (e *segment.Event, err error) {
	defer store.Recover(&err)
	if e, err = s.archived(slot, leaf.Index, ClassOf(leaf.Kind)); e != nil || err != nil {
		return e, err
	}
	if err := s.missing(slot, leaf.Index); errors.Is(err, ErrPruned) && leaf.Index < evictedTo(s.rows, slot) {
		return nil, err
	}
	return nil, store.Corrupt("payload or signature of leaf %d of slot %d is missing", leaf.Index, slot)
}

// evictedIndexAt advances an index past the evicted leaves before time t. No leaf from index on that
// is on the node may be older than t. It reads the archive only if t is inside a segment.
// If there are kinds, the result is exact only for leaves of those.
func (s *Snapshot) evictedIndexAt(slot uint32, index uint64, t int64, kinds []string) (uint64, error) {
	for end := evictedTo(s.rows, slot); index < end; {
		o := s.openSegment(slot, index)
		if o.Segment.Last < t {
			index = o.Segment.To
			continue
		}
		if o.Segment.First >= t {
			break
		}
		for _, class := range o.classesOf(kinds) {
			events, err := s.part(slot, &o.Segment, class)
			if err != nil && !s.skips(err) {
				return 0, err
			}
			if n, _ := slices.BinarySearchFunc(events, t, func(e segment.Event, t int64) int { return cmp.Compare(e.Leaf.Time, t) }); n > 0 {
				index = max(index, events[n-1].Leaf.Index+1)
			}
		}
		break
	}
	return index, nil
}

// holdRetention is the edge's check of a retention setting.
func (l *Log) holdRetention(ctx context.Context, v View, ev *nhi.Event, _ *nhi.PublicKey) error {
	b := new(RetentionBody)
	if err := canon.Unmarshal(ev.Body, b); err != nil {
		return err
	}
	if err := checkRetentionLevel(v, b); err != nil || l.cfg.Archive == nil || len(b.Classes) == 0 {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, archiveLockTimeout)
	defer cancel()
	lock, err := l.cfg.Archive.LockDays(ctx)
	if err != nil {
		return fmt.Errorf("%w to compare its Object Lock with the retention periods: %v", ErrArchive, err)
	}
	for _, keep := range b.Classes {
		if err := CheckArchiveLock(lock, keep); err != nil {
			return err
		}
	}
	return nil
}
