package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/segment"
)

// maxDeletes limits the segments of one class that a step deletes parts of.
const maxDeletes = 64

// AcceptLossHint ends the advice about a missing object.
const AcceptLossHint = "if no copy exists, a tenant admin runs `creto ledger archive --accept-loss`"

var errCannotRebuild = errors.New("it is missing, and this node cannot rebuild it; restore it from a copy; " + AcceptLossHint)

// verify reads back all objects of a segment that retention has not expired. It uploads missing ones
// again. It passes over an accepted loss, because eviction then leaves that part's events alone.
func (a *Archiver) verify(ctx context.Context, t ledger.Tenant, s *ledger.ArchivedSegment) error {
	st, err := a.statusOf(t)
	if err != nil {
		return err
	}
	losses, err := a.lossesOf(t)
	if err != nil {
		return err
	}
	m, err := a.manifest(ctx, t, s)
	if err != nil {
		return err
	}
	for _, part := range m.Parts {
		if m.From < st.Expired[part.Class] {
			continue
		}
		name := m.PartName(part.Class)
		object, err := a.get(ctx, t, name)
		if errors.Is(err, fs.ErrNotExist) {
			object, err = a.replacePart(ctx, t, m.Segment, &part)
		}
		if errors.Is(err, errCannotRebuild) && losses.Has(part.Class, m.From) {
			continue
		}
		if err != nil {
			return err
		}
		if _, err := m.ReadPart(&part, object); err != nil {
			return a.objectError(t, name, fmt.Errorf("%w; delete it, and the leader writes it again", err))
		}
	}
	return nil
}

// replacePart uploads a missing part from the events on this node.
func (a *Archiver) replacePart(ctx context.Context, t ledger.Tenant, s *segment.Segment, part *segment.Part) ([]byte, error) {
	draft, err := a.draft(t, s.From, s.To, 0)
	if err != nil && !errors.Is(err, ledger.ErrArchive) { // only that part may have had the signatures
		return nil, err
	}
	name := s.PartName(part.Class)
	var object []byte
	if err == nil {
		object, err = draft.Parts[part.Class].Encode()
	}
	if err != nil || part.Check(object) != nil {
		return nil, a.objectError(t, name, errCannotRebuild)
	}
	a.Logger.WarnContext(ctx, "uploading a missing archive object again", "object", segment.Object(t.ID, name))
	return a.store(ctx, t, s, name, object)
}

// deleteExpired deletes the parts that retention has expired, unless a legal hold came since.
func (a *Archiver) deleteExpired(ctx context.Context, t ledger.Tenant) (worked bool, err error) {
	var st ledger.ArchiveStatus
	var holds []ledger.Hold
	err = a.read(func(snap *ledger.Snapshot) error {
		if st, err = snap.ArchiveStatus(t.Slot); err == nil {
			holds, err = snap.Holds(t)
		}
		return err
	})
	if err != nil || len(holds) > 0 || st.Deleted == st.Expired {
		return false, err
	}
	if err := a.checkLast(ctx, t, &st); err != nil {
		return false, err
	}
	for _, class := range ledger.RetentionClasses() {
		if st.Deleted[class] == st.Expired[class] || st.ExpiredBy[class] >= st.To {
			continue
		}
		to, err := a.deleteParts(ctx, t, uint8(class), st.Deleted[class], st.Expired[class])
		if err != nil {
			return worked, err
		}
		applied, err := a.propose(ctx, t, ledger.ArchiveStep{Op: ledger.ArchiveDeleted, Class: class, To: to})
		if worked = worked || applied; err != nil {
			return worked, err
		}
	}
	return worked, nil
}

// deleteParts deletes a class's parts in [from, to), and returns how far it came.
func (a *Archiver) deleteParts(ctx context.Context, t ledger.Tenant, class uint8, from, to uint64) (uint64, error) {
	for n := 0; from < to && n < maxDeletes; n++ {
		s, err := a.segmentAt(t, from)
		if err != nil {
			return 0, err
		}
		if s.Segment.Part(class) != nil {
			if err := a.Bucket.Delete(ctx, segment.Object(t.ID, s.Segment.PartName(class))); err != nil {
				return 0, err
			}
		}
		from = s.Segment.To
	}
	return from, nil
}
