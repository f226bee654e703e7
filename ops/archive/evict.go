package archive

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"github.com/creto-systems/creto/ledger"
)

const defaultKeepSignatures = 2 * day

// SignaturesKept returns how long the nodes keep signatures, or zero if they keep everything.
func (a *Archiver) SignaturesKept() time.Duration {
	if a.KeepLocal == 0 {
		return 0
	}
	return cmp.Or(a.KeepSignatures, defaultKeepSignatures)
}

// evict takes each kind of eviction one segment further.
func (a *Archiver) evict(ctx context.Context, t ledger.Tenant) (worked bool, err error) {
	if a.KeepLocal == 0 {
		return false, nil
	}
	steps := []ledger.ArchiveStep{
		{Op: ledger.ArchiveEvict, Days: wholeDays(a.KeepLocal)},
		{Op: ledger.ArchiveEvictSignatures, Days: wholeDays(a.SignaturesKept())},
		{Op: ledger.ArchiveEvictFinished},
	}
	var failed error
	for _, step := range steps {
		did, err := a.evictSegment(ctx, t, step)
		worked = worked || did
		failed = cmp.Or(failed, err)
	}
	return worked, failed
}

func wholeDays(d time.Duration) uint64 { return min(uint64((d+day-1)/day), ledger.MaxRetentionDays) }

// evictSegment applies a step to its next segment if that is due, after verifying the bucket's copy.
func (a *Archiver) evictSegment(ctx context.Context, t ledger.Tenant, step ledger.ArchiveStep) (worked bool, err error) {
	next, due, err := a.stepDue(t, step)
	if err != nil || !due {
		return false, err
	}
	if next != nil {
		step.To = next.Segment.To
		if step.Op == ledger.ArchiveEvictSignatures {
			if audited, err := a.audited(ctx, t, step.To); err != nil || !audited {
				return false, err
			}
		}
		if err := a.verify(ctx, t, next); err != nil {
			return false, err
		}
	}
	// A segment can take several commands.
	for {
		applied, err := a.propose(ctx, t, step)
		if err != nil || !applied {
			return worked, err
		}
		worked = true
		if next, _, err = a.stepDue(t, step); err != nil || next == nil || next.Segment.To != step.To {
			return true, err
		}
	}
}

// stepDue is ledger.Snapshot.StepDue for all archived events.
func (a *Archiver) stepDue(t ledger.Tenant, step ledger.ArchiveStep) (next *ledger.ArchivedSegment, due bool, err error) {
	step.To = math.MaxUint64
	err = a.read(func(snap *ledger.Snapshot) error {
		next, due, err = snap.StepDue(t, a.Cluster.Now(), step)
		return err
	})
	return next, due, err
}

// audited reports whether the signature audit has passed a tenant's events before an index. A forged
// event can be voided only while the nodes have its signature.
func (a *Archiver) audited(ctx context.Context, t ledger.Tenant, to uint64) (passed bool, err error) {
	audited := a.Cluster.Audited(ctx)
	err = a.read(func(snap *ledger.Snapshot) error {
		sealed, _, err := snap.SealedSize(t.Slot, to)
		if errors.Is(err, ledger.ErrNotFound) {
			return nil
		}
		passed = err == nil && sealed <= audited
		return err
	})
	return passed, err
}
