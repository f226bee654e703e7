package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/segment"
)

// write uploads a tenant's next segment if it is due or begins before flushTo. It reports whether it
// did. The steps are: plan the range, upload and read back the parts, record them, write the manifest.
func (a *Archiver) write(ctx context.Context, t ledger.Tenant, flushTo uint64) (bool, error) {
	st, err := a.statusOf(t)
	if err != nil {
		return false, err
	}
	if err := a.checkLast(ctx, t, &st); err != nil {
		return false, err
	}
	if st.Planned == 0 && !a.due(&st, flushTo) {
		return false, nil
	}
	lock, err := a.Bucket.LockDays(ctx)
	if err != nil {
		return false, err
	}
	to := st.Planned
	if to == 0 {
		to = st.Size
	}
	draft, err := a.draft(t, st.To, to, lock)
	if err != nil {
		return false, err
	}
	s := &draft.Segment
	if st.Planned == 0 {
		if planned, err := a.propose(ctx, t, ledger.ArchiveStep{Op: ledger.ArchivePlan, To: s.To}); err != nil || !planned {
			return err == nil, err // the state was outdated; try again
		}
	}
	for class := range draft.Parts {
		if draft.Parts[class].Events() == 0 {
			continue
		}
		part, err := a.uploadPart(ctx, t, draft, uint8(class))
		if err != nil {
			return false, err
		}
		s.Parts = append(s.Parts, part)
	}
	if _, err := a.propose(ctx, t, ledger.ArchiveStep{Op: ledger.ArchiveRecord, Segment: s, Filter: draft.Filter}); err != nil {
		return false, err
	}
	if st, err = a.statusOf(t); err != nil {
		return false, err
	}
	if st.To < s.To {
		return false, fmt.Errorf("the ledger did not record segment %s", s.Name)
	}
	return true, a.checkLast(ctx, t, &st)
}

func (a *Archiver) due(st *ledger.ArchiveStatus, flushTo uint64) bool {
	// Expired parts are deleted only once the archive has the leaf that explains their absence.
	unexplained := slices.Max(st.ExpiredBy[:]) >= st.To
	return st.Waiting != 0 && (st.To < flushTo || unexplained && st.To > 0 ||
		st.Size-st.To >= segment.MaxLeaves || a.Cluster.Now()-st.Waiting >= int64(MaxWait))
}

// draft collects a segment. It fails if a lock of that many days would outlast the tenant's retention.
func (a *Archiver) draft(t ledger.Tenant, from, to, lockDays uint64) (d *ledger.SegmentDraft, err error) {
	err = a.read(func(snap *ledger.Snapshot) error {
		if err := checkLock(snap, t, lockDays); err != nil {
			return err
		}
		d, err = snap.DraftSegment(t.Slot, from, to)
		return err
	})
	return d, err
}

// uploadPart stores a part unless an earlier attempt did, and describes what it reads back.
func (a *Archiver) uploadPart(ctx context.Context, t ledger.Tenant, d *ledger.SegmentDraft, class uint8) (segment.Part, error) {
	name := d.Segment.PartName(class)
	object, err := d.Parts[class].Encode()
	if err != nil {
		return segment.Part{}, err
	}
	stored, err := a.store(ctx, t, &d.Segment, name, object)
	if err != nil {
		return segment.Part{}, err
	}
	part, err := d.Parts[class].Describe(class, stored)
	if err == nil {
		return part, nil
	}
	// The upload was damaged, or retention has pruned some of its events since. Unless another leader
	// has recorded it meanwhile, make room for the next attempt.
	if st, stErr := a.statusOf(t); stErr == nil && st.To == d.Segment.From && a.Cluster.Leading() {
		err = errors.Join(errors.New("it did not read back as written"), a.Bucket.Delete(ctx, segment.Object(t.ID, name)))
	}
	return segment.Part{}, a.objectError(t, name, err)
}

// store creates an object if its name is free, and returns what the bucket then has under the name.
func (a *Archiver) store(ctx context.Context, t ledger.Tenant, s *segment.Segment, name string, object []byte) ([]byte, error) {
	if err := a.Bucket.Create(ctx, segment.Object(t.ID, name), object, time.Unix(0, s.Last)); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	return a.get(ctx, t, name)
}

func (a *Archiver) get(ctx context.Context, t ledger.Tenant, name string) ([]byte, error) {
	return a.Bucket.Get(ctx, segment.Object(t.ID, name), segment.MaxObjectBytes)
}

// checkLast makes sure that the last segment has its manifest.
func (a *Archiver) checkLast(ctx context.Context, t ledger.Tenant, st *ledger.ArchiveStatus) error {
	if st.To == 0 {
		return nil
	}
	last, err := a.segmentAt(t, st.To-1)
	if err != nil || a.checked[t.ID] == last.Segment.Name {
		return err
	}
	if _, err := a.manifest(ctx, t, last); err != nil {
		return err
	}
	a.checked[t.ID] = last.Segment.Name
	return nil
}

// manifest reads a segment's manifest from the bucket. It writes a missing one first.
func (a *Archiver) manifest(ctx context.Context, t ledger.Tenant, s *ledger.ArchivedSegment) (*segment.Manifest, error) {
	name := s.Segment.ManifestName()
	object, err := a.get(ctx, t, name)
	if errors.Is(err, fs.ErrNotExist) {
		object, err = a.writeManifest(ctx, t, s)
	}
	if err != nil {
		return nil, err
	}
	m, err := segment.DecodeManifest(object)
	if err == nil && (m.Tenant != t.ID || m.Name != s.Segment.Name || m.Root != s.Segment.Root || !slices.Equal(m.Parts, s.Segment.Parts)) {
		err = segment.ErrChanged
	}
	if err != nil {
		return nil, a.objectError(t, name, fmt.Errorf("%w; delete it, and the leader writes it again", err))
	}
	return m, nil
}

// writeManifest requires the previous manifest, so that a wrong or unshared bucket is an error
// instead of the start of an archive without its history. An accepted loss lifts that.
func (a *Archiver) writeManifest(ctx context.Context, t ledger.Tenant, s *ledger.ArchivedSegment) (object []byte, err error) {
	losses, err := a.lossesOf(t)
	if err != nil {
		return nil, err
	}
	if s.Segment.Previous != "" {
		from, _ := segment.RangeOf(s.Segment.Previous)
		name := s.Segment.Previous + segment.ManifestSuffix
		switch _, err := a.get(ctx, t, name); {
		case errors.Is(err, fs.ErrNotExist) && losses.Has(segment.ManifestClass, from):
		case errors.Is(err, fs.ErrNotExist):
			return nil, a.objectError(t, name, errors.New("it is missing; check that all nodes use the same archive, or copy the earlier objects there; "+AcceptLossHint))
		case err != nil:
			return nil, err
		}
	}
	anchor, err := a.Cluster.Anchor(ctx, t.ID, s.Leaf)
	if err != nil {
		return nil, fmt.Errorf("wait for a checkpoint: %w", err)
	}
	err = a.read(func(snap *ledger.Snapshot) error {
		object, err = snap.SegmentManifest(t, s, anchor)
		return err
	})
	if err != nil {
		return nil, err
	}
	return a.store(ctx, t, &s.Segment, s.Segment.ManifestName(), object)
}
