package ledger

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"time"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// KindArchiveLoss records that objects of a tenant's archive are lost for good. The tenant's authority
// or a tenant admin signs it. It deletes nothing, and an object that comes back is read again.
const KindArchiveLoss = segment.LossKind

// ErrLost means that an event was in an object whose loss an admin has accepted. Such an error also
// matches ErrArchive, but a retry does not help.
var ErrLost = errors.New("archived events are lost")

func archiveLossKind(h *retentionHandler) Kind {
	check := func(ev *nhi.Event) error {
		_, err := segment.DecodeLoss(ev.Body)
		return err
	}
	return Kind{Name: KindArchiveLoss, Class: Ask, Handler: h, InApply: true, Check: check, Since: level.ArchiveLosses}
}

func acceptArchiveLoss(v View, ev *Event) Decision {
	if !ByTenantAdmin(v, ev) {
		return refusal(verify.OutcomeUnauthorized)
	}
	loss, err := segment.DecodeLoss(ev.Body)
	if err != nil {
		return refusal(verify.OutcomeInvalid)
	}
	state, archived := getRow[ArchiveState](v, store.TableRetention, []byte{retainArchive})
	for _, r := range loss.Ranges {
		if !archived || r.To > state.To { // nobody can excuse a loss in advance
			return refusal(verify.OutcomeNotFound)
		}
	}
	return Decision{Writes: []Write{{Table: store.TableRetention, Key: segmentKey(retainLoss, v.NextIndex()), Value: ev.Body}}}
}

func archiveLosses(st store.State, slot uint32) (losses segment.Losses) {
	prefix := store.RowKey(nil, store.TableRetention, slot, []byte{retainLoss})
	st.Scan(prefix, prefix, false, func(key, value []byte) bool {
		loss, err := segment.DecodeLoss(value)
		if err != nil {
			store.Must(store.Corrupt("archive loss of slot %d: %v", slot, err))
		}
		losses = append(losses, segment.AcceptedLoss{Loss: loss, Leaf: binary.BigEndian.Uint64(key[len(prefix):])})
		return true
	})
	return losses
}

// ArchiveLosses returns the losses that a tenant's admins have accepted.
func (s *Snapshot) ArchiveLosses(slot uint32) (_ segment.Losses, err error) {
	defer store.Recover(&err)
	return archiveLosses(s.rows, slot), nil
}

// LostPart is an object whose loss an admin has accepted, and that a snapshot has not found.
type LostPart struct {
	Class       RetentionClass
	First, Last int64 // commit times of its segment

	err error
}

// lostParts holds the objects that a snapshot has passed over, by their digests.
type lostParts map[nhi.Digest]LostPart

// missed returns nil without SkipLost.
func (s *Snapshot) missed() lostParts {
	if s.lost == nil {
		return nil
	}
	return *s.lost
}

// SkipLost makes Leaves, Walk and IndexAt pass over the events in lost objects. The caller must
// report the LostParts. The snapshot is then no longer safe for concurrent use.
func (s *Snapshot) SkipLost() { s.lost = &lostParts{} }

// LostParts returns the objects that were missed since SkipLost, in no order.
func (s *Snapshot) LostParts() iter.Seq[LostPart] { return maps.Values(s.missed()) }

func (s *Snapshot) skips(err error) bool { return s.lost != nil && errors.Is(err, ErrLost) }

// lostError describes a missing part. It returns nil unless an admin has accepted its loss.
func (s *Snapshot) lostError(slot uint32, seg *segment.Segment, class RetentionClass) error {
	losses, err := s.ArchiveLosses(slot)
	leaf, lost := losses.Find(uint8(class), seg.From)
	if !lost {
		return err
	}
	utc := func(ns int64) string { return time.Unix(0, ns).UTC().Format(time.RFC3339) }
	return fmt.Errorf("%w: %w: class %s, from %s to %s; an admin accepted the loss in event %d", ErrArchive, ErrLost, class, utc(seg.First), utc(seg.Last), leaf)
}

// NeedsArchive reports whether the archive can have the only copy of an event or a signature that
// retention has not expired, in any tenant.
func (s *Snapshot) NeedsArchive() (needed bool, err error) {
	defer store.Recover(&err)
	tenants, err := s.Tenants(SystemSlot, math.MaxInt)
	for _, t := range tenants {
		end := evictionStart(s.rows, t.Slot, retainSignatures)
		expired := archiveState(s.rows, t.Slot).Expired
		for _, class := range RetentionClasses() {
			for from := expired[class]; from < end; {
				seg := &segmentAt(s.rows, t.Slot, from).Segment
				if seg.Part(uint8(class)) != nil {
					return true, nil
				}
				from = seg.To
			}
		}
	}
	return false, err
}
