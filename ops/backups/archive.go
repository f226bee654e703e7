package backups

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/segment"
)

// archiveSample is how many parts CheckArchive downloads. An archive can have terabytes.
const archiveSample = 32

// ArchiveReport says whether the archive has the objects that a backup refers to.
type ArchiveReport struct {
	Objects int      // that the backup refers to
	Read    int      // of these, downloaded and checked against the backup's digests
	Lost    int      // of these, absent ones whose loss an admin has accepted
	Bad     []string // a description of each missing, changed or unreadable object
}

// archivedObject is a part, or a manifest if part is nil.
type archivedObject struct {
	name string
	part *segment.Part
	lost bool // an admin has accepted its loss
}

// CheckArchive looks up every object that a restored backup refers to, and reads a random sample.
// An error means that the archive could not be checked.
func CheckArchive(ctx context.Context, snap *ledger.Snapshot, url string) (r ArchiveReport, _ error) {
	needed, err := archivedObjects(snap, time.Now())
	if err != nil {
		return r, err
	}
	r.Objects = len(needed)
	store, err := bucket.Open(url)
	if err != nil {
		return r, err
	}
	listed, err := store.List(ctx, "")
	if err != nil {
		return r, err
	}
	if dir := bucket.Dir(url); dir != "" && len(listed) == 0 && len(needed) > 0 {
		return r, fmt.Errorf("%s is empty on this machine; mount it", dir)
	}
	byName := make(map[string]bucket.Object, len(listed))
	for _, o := range listed {
		byName[o.Name] = o
	}
	rand.Shuffle(len(needed), func(i, j int) { needed[i], needed[j] = needed[j], needed[i] })
	for _, o := range needed {
		switch stored, ok := byName[o.name]; {
		case !ok && o.lost:
			r.Lost++
		case !ok:
			r.Bad = append(r.Bad, o.name+" is missing")
		case stored.Cold:
			r.Bad = append(r.Bad, o.name+" is in a storage class that needs a restore before a read")
		case o.part == nil:
		case uint64(stored.Size) != o.part.Size:
			r.Bad = append(r.Bad, o.name+" has the wrong size")
		case r.Read < archiveSample:
			object, err := store.Get(ctx, o.name, segment.MaxObjectBytes)
			if err != nil {
				return r, err
			}
			if r.Read++; errors.Is(o.part.Check(object), segment.ErrChanged) {
				r.Bad = append(r.Bad, o.name+" was changed")
			}
		}
	}
	return r, nil
}

// archivedObjects omits the parts that retention may have deleted by now, and each tenant's last
// manifest, which is written after the log records its segment.
func archivedObjects(snap *ledger.Snapshot, now time.Time) (objects []archivedObject, _ error) {
	tenants, err := snap.Tenants(ledger.SystemSlot, math.MaxInt)
	if err != nil {
		return nil, err
	}
	for _, t := range tenants {
		st, err1 := snap.ArchiveStatus(t.Slot)
		classes, err2 := snap.Retention(t)
		losses, err3 := snap.ArchiveLosses(t.Slot)
		if err := errors.Join(err1, err2, err3); err != nil {
			return nil, err
		}
		cutoffs := map[uint8]int64{}
		for _, c := range classes {
			if c.Days > 0 {
				cutoffs[uint8(c.Class)] = now.AddDate(0, 0, -int(c.Days)).UnixNano()
			}
		}
		for from := uint64(0); from < st.To; {
			archived, err := snap.ArchivedSegment(t.Slot, from)
			if err != nil {
				return nil, err
			}
			s := &archived.Segment
			if from = s.To; s.To < st.To {
				objects = append(objects, archivedObject{segment.Object(t.ID, s.ManifestName()), nil, losses.Has(segment.ManifestClass, s.From)})
			}
			for _, part := range s.Parts {
				if s.From >= st.Expired[part.Class] && s.Last >= cutoffs[part.Class] {
					objects = append(objects, archivedObject{segment.Object(t.ID, s.PartName(part.Class)), &part, losses.Has(part.Class, s.From)})
				}
			}
		}
	}
	return objects, nil
}
