package ledger

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// KindArchived is the kind of the leaf that records a segment of the archive.
const KindArchived = segment.Kind

// ArchiveOp is what an ArchiveStep does.
type ArchiveOp uint8

// The steps of archiving. Each has no effect if it does not follow from the tenant's state.
const (
	// ArchivePlan fixes the end of the next segment, so that every leader uploads the same objects.
	ArchivePlan ArchiveOp = 1
	// ArchiveRecord records the planned segment, whose parts the leader has read back.
	ArchiveRecord ArchiveOp = 2
	// ArchiveEvict removes archived events before To from the nodes if they are older than Days.
	ArchiveEvict ArchiveOp = 3
	// ArchiveDeleted records that the expired parts of Class before To are deleted from the bucket.
	ArchiveDeleted ArchiveOp = 4
	// ArchiveEvictSignatures is ArchiveEvict for only the signatures of usage and approvals. It needs
	// level.EarlyEviction.
	ArchiveEvictSignatures ArchiveOp = 5
	// ArchiveEvictFinished is ArchiveEvict for the events that Kind.Finished selects, a day after
	// their addenda have expired. It ignores Days, and needs level.EarlyEviction.
	ArchiveEvictFinished ArchiveOp = 6
)

// ArchiveStep is the content of a CommandArchive.
type ArchiveStep struct {
	Op      ArchiveOp        `cbor:"1,keyasint"`
	To      uint64           `cbor:"2,keyasint,omitzero"`
	Segment *segment.Segment `cbor:"3,keyasint,omitempty"`
	Filter  []byte           `cbor:"4,keyasint,omitempty"` // Bloom filter of the segment's search terms
	Days    uint64           `cbor:"5,keyasint,omitzero"`
	Class   RetentionClass   `cbor:"6,keyasint,omitzero"`
}

func decodeArchiveStep(b []byte) (*ArchiveStep, error) {
	step := new(ArchiveStep)
	if err := canon.Unmarshal(b, step); err != nil {
		return nil, err
	}
	valid := step.Op == ArchivePlan || step.Op == ArchiveEvictFinished ||
		step.Op == ArchiveRecord && step.Segment != nil && step.Segment.Valid() && len(step.Filter) > 0 && len(step.Filter) <= maxFilterBytes ||
		(step.Op == ArchiveEvict || step.Op == ArchiveEvictSignatures) && step.Days >= MinRetentionDays && step.Days <= MaxRetentionDays ||
		step.Op == ArchiveDeleted && step.Class < retentionClasses
	if !valid {
		return nil, fmt.Errorf("invalid archive step %d", step.Op)
	}
	return step, nil
}

// ArchiveResult is the result of an ArchiveStep.
type ArchiveResult struct {
	Applied bool // false if the step had no effect
}

// ArchiveState is the progress of a tenant's archive. All positions are log indexes.
type ArchiveState struct {
	To      uint64 `cbor:"1,keyasint"` // the archive has the leaves before it
	Planned uint64 `cbor:"2,keyasint"` // end of the segment that is being uploaded, or 0
	Bytes   uint64 `cbor:"3,keyasint"` // of all parts that retention has not expired

	// Retention has expired a class's parts before Expired, as the leaf at ExpiredBy last said.
	// Those before Deleted are gone from the bucket.
	Expired   [retentionClasses]uint64 `cbor:"4,keyasint"`
	ExpiredBy [retentionClasses]uint64 `cbor:"5,keyasint"`
	Deleted   [retentionClasses]uint64 `cbor:"6,keyasint"`
}

// ArchivedSegment is a segment that the log has recorded.
type ArchivedSegment struct {
	Segment segment.Segment          `cbor:"1,keyasint"`
	Leaf    uint64                   `cbor:"2,keyasint"` // of kind KindArchived
	Evicted [retentionClasses]uint64 `cbor:"3,keyasint"` // events of each class that have left the nodes
	// Kinds lists the kinds of those events, sorted. It is empty if the first of them left below
	// level.EarlyEviction.
	Kinds []string `cbor:"4,keyasint,omitempty"`
}

func segmentKey(kind byte, from uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{kind}, from)
}

func readRetentionRow[R any](st store.State, slot uint32, key []byte) (row R) {
	if b, ok := st.Get(store.RowKey(nil, store.TableRetention, slot, key)); ok {
		if err := canon.Unmarshal(b, &row); err != nil {
			store.Must(store.Corrupt("retention row %q of slot %d: %v", key[0], slot, err))
		}
	}
	return row
}

func (a *apply) setRetentionRow(slot uint32, key []byte, row any) {
	a.x.Set(store.RowKey(nil, store.TableRetention, slot, key), canon.MustMarshal(row))
}

func archiveState(st store.State, slot uint32) ArchiveState {
	return readRetentionRow[ArchiveState](st, slot, []byte{retainArchive})
}

// segmentAt returns the segment that contains an index, or nil.
func segmentAt(st store.State, slot uint32, index uint64) (found *ArchivedSegment) {
	from := store.RowKey(nil, store.TableRetention, slot, segmentKey(retainSegment, index))
	st.Scan(from[:store.RowPrefix+1], from, true, func(_, value []byte) bool {
		found = new(ArchivedSegment)
		if err := canon.Unmarshal(value, found); err != nil {
			store.Must(store.Corrupt("archive segment of slot %d: %v", slot, err))
		}
		return false
	})
	if found == nil || index >= found.Segment.To {
		return nil
	}
	return found
}

// archive applies a CommandArchive. It never reads the bucket.
func (a *apply) archive(c *Command) (ArchiveResult, error) {
	slot, known, err := a.slotOf(c.Tenant)
	if err != nil || !known || slot == SystemSlot || a.meta.Active < level.Archive {
		return ArchiveResult{}, err
	}
	ts, err := a.tenant(slot)
	if err != nil {
		return ArchiveResult{}, err
	}
	state, step := archiveState(a.x, slot), c.Archive
	switch {
	case step.Op == ArchiveEvict || step.Op == ArchiveEvictSignatures || step.Op == ArchiveEvictFinished:
		return a.evict(ts, step)
	case step.Op == ArchivePlan && state.Planned == 0 && state.To < step.To && step.To <= min(ts.tree.Size(), state.To+segment.MaxLeaves):
		state.Planned = step.To
	case step.Op == ArchiveRecord && step.Segment.From == state.To && step.Segment.To == state.Planned:
		err = a.recordSegment(ts, &state, step)
	case step.Op == ArchiveDeleted && state.Deleted[step.Class] < step.To && step.To <= state.Expired[step.Class]:
		state.Deleted[step.Class] = step.To
	default:
		return ArchiveResult{}, nil
	}
	a.setRetentionRow(slot, []byte{retainArchive}, state)
	return ArchiveResult{Applied: true}, err
}

func (a *apply) recordSegment(ts *tenantState, state *ArchiveState, step *ArchiveStep) error {
	s := step.Segment
	a.setRetentionRow(ts.Slot, segmentKey(retainSegment, s.From), ArchivedSegment{Segment: *s, Leaf: ts.tree.Size()})
	a.x.Set(store.RowKey(nil, store.TableRetention, ts.Slot, segmentKey(retainFilter, s.From)), step.Filter)
	state.To, state.Planned = s.To, 0
	for _, p := range s.Parts {
		state.Bytes += p.Size
	}
	leaf := SystemLeaf{Kind: KindArchived, Body: canon.MustMarshal(s)}
	return a.systemLeaf(ts, &leaf, &verify.Cause{Kind: verify.CauseCommand}, nhi.ID{})
}

// maxExpiredSegments limits the segments that one step of pruning expires.
const maxExpiredSegments = 256

// expireParts expires the archived parts of the step's class that are older than its cutoff. The
// step must have passed all older local leaves. It returns whether any part expired.
func (p *pruning) expireParts(row *pruneRow) (expired, more bool, err error) {
	slot := p.ts.Slot
	state := archiveState(p.x, slot)
	for n := 0; !more; n++ {
		s := segmentAt(p.x, slot, state.Expired[p.class])
		if s == nil || s.Segment.Last >= p.cutoff {
			if n == 0 {
				return false, false, nil
			}
			break
		}
		if part := s.Segment.Part(uint8(p.class)); part != nil {
			expired, p.from = true, min(p.from, s.Segment.From)
			state.Bytes -= part.Size
			state.ExpiredBy[p.class] = p.ts.tree.Size() // of the step's system.pruned
		}
		if s.Evicted[p.class] > 0 {
			p.archived += s.Evicted[p.class]
			row.Whole = max(row.Whole, s.Segment.To)
		}
		state.Expired[p.class], row.Point = s.Segment.To, max(row.Point, s.Segment.To)
		forgot, err := p.forgetFinished(s)
		if err != nil {
			return false, false, err
		}
		more = n+1 == maxExpiredSegments || forgot // one segment's rows are enough for a step
	}
	p.setRetentionRow(slot, []byte{retainArchive}, state)
	return expired, more, nil
}

// forgetFinished applies Kind.Forget to a segment whose part has expired, and reports whether that
// wrote anything.
func (p *pruning) forgetFinished(s *ArchivedSegment) (wrote bool, err error) {
	if s.Segment.From >= evictionPoint(p.x, p.ts.Slot, retainFinished) {
		return false, nil
	}
	for _, k := range p.finishing {
		if ClassOf(k.Name) != p.class {
			continue
		}
		writes := k.Forget(p.ts.view, s.Segment.From, s.Segment.To)
		if err := p.perform(p.ts, k.handler, &Decision{Writes: writes}); err != nil {
			return false, err
		}
		wrote = wrote || len(writes) > 0
	}
	return wrote, nil
}

// ErrLockTooLong means that the bucket's Object Lock would keep events longer than retention allows.
var ErrLockTooLong = errors.New("shorten the bucket's default retention, or keep the class longer")

// CheckArchiveLock returns an error that matches ErrLockTooLong if a lock outlasts a retention period.
func CheckArchiveLock(lockDays uint64, keep ClassDays) error {
	if keep.Class == RetainArguments || keep.Days == 0 || lockDays <= keep.Days {
		return nil
	}
	if lockDays == math.MaxInt32 { // bucket.EventHold
		return fmt.Errorf("the archive's Object Lock has a default event hold, which outlasts retention class %s; %w", keep.Class, ErrLockTooLong)
	}
	return fmt.Errorf("the archive's Object Lock of %d days is longer than the %d days of retention class %s; %w", lockDays, keep.Days, keep.Class, ErrLockTooLong)
}
