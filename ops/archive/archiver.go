// Package archive copies each tenant's log to a bucket, removes archived events from the nodes, and
// deletes the objects that retention has expired. Only the leader does this. All progress is in the
// replicated state, so another leader continues where one stopped. The leader also checks that the
// objects still exist, and every node reports those that it cannot read.
package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/nhi"
)

const (
	// MaxWait is how long an event waits for others to fill its segment.
	MaxWait = time.Hour

	pollInterval  = 5 * time.Second
	warnInterval  = time.Minute
	probeInterval = 30 * time.Second
	day           = 24 * time.Hour
)

// Cluster is the node that an Archiver runs on.
type Cluster interface {
	Leading() bool
	Now() int64 // Unix nanoseconds
	Propose(ctx context.Context, c *ledger.Command) (any, error)
	// Anchor waits until a checkpoint covers a leaf, and returns the checkpoint.
	Anchor(ctx context.Context, tenant nhi.ID, index uint64) (ledger.Anchor, error)
	// Audited returns the last epoch whose signatures a node other than the leader has checked again.
	Audited(ctx context.Context) uint64
}

// Config configures an Archiver.
type Config struct {
	Log       *ledger.Log
	Cluster   Cluster
	Bucket    bucket.Bucket
	Reader    *Reader       // of Log
	KeepLocal time.Duration // rounded up to days; 0 keeps everything on the nodes
	Logger    *slog.Logger

	KeepSignatures time.Duration // rounded up to days; see SignaturesKept for 0
}

// Status is what the leader knows about the archive. Other nodes know only ReadErr.
type Status struct {
	Waiting int64     // commit time of the oldest event that is not archived, or 0
	Err     error     // why the last round or check failed
	Checked time.Time // when the last complete check for missing objects ended, or zero
	Inventory
	ReadErr error // why this node cannot read an object that a query needed
}

// Failing reports whether the archive needs an operator.
func (s Status) Failing() bool {
	return s.Err != nil || s.Missing.Count > 0 || s.Cold.Count > 0 || s.ReadErr != nil
}

// Archiver maintains the archive.
type Archiver struct {
	Config

	busy    chan struct{}     // held during a step
	checked map[nhi.ID]string // guarded by busy; each tenant's last segment, once its manifest was read back

	mu        sync.Mutex
	status    Status
	inventory inventories
	probed    time.Time // when the bucket last passed probe
}

// New returns an Archiver.
func New(cfg Config) *Archiver {
	return &Archiver{Config: cfg, busy: make(chan struct{}, 1), checked: make(map[nhi.ID]string)}
}

// Status returns the results of the last round and the last checks.
func (a *Archiver) Status() Status {
	a.mu.Lock()
	defer a.mu.Unlock()
	st := a.status
	st.Err, st.Checked, st.Inventory = cmp.Or(st.Err, a.inventory.err), a.inventory.checked, a.inventory.total()
	_, st.ReadErr = a.Reader.log.firstFailure()
	return st
}

func (a *Archiver) update(change func(*Status)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change(&a.status)
}

// Run maintains and watches the archive until ctx ends.
func (a *Archiver) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return a.runRounds(ctx) })
	g.Go(func() error { return a.watchObjects(ctx) })
	g.Go(func() error { return a.watchReads(ctx) })
	g.Go(func() error { return a.Bucket.Watch(ctx) })
	return g.Wait()
}

// runRounds works while the node leads.
func (a *Archiver) runRounds(ctx context.Context) error {
	var warned time.Time
	for {
		var worked bool
		var err error
		if a.Cluster.Leading() {
			worked, err = a.Round(ctx)
		}
		if !a.Cluster.Leading() {
			a.update(func(s *Status) { *s = Status{} })
		} else if err != nil && ctx.Err() == nil && time.Since(warned) > warnInterval {
			warned = time.Now()
			a.Logger.WarnContext(ctx, "archiving failed; nodes keep the events and retry", "err", err)
		}
		if !worked || ctx.Err() != nil {
			if err := ctxtime.Sleep(ctx, pollInterval); err != nil {
				return err
			}
		}
	}
}

// Round takes each tenant one step further, and reports whether there may be more to do.
func (a *Archiver) Round(ctx context.Context) (worked bool, failed error) {
	tenants, failed := a.survey()
	if failed == nil {
		if failed = a.probe(ctx, tenants); failed != nil {
			a.update(func(s *Status) { s.Err = failed })
		}
	}
	for _, t := range tenants {
		did, err := a.locked(ctx, func() (bool, error) { return a.maintain(ctx, t) })
		worked = worked || did
		if err != nil && failed == nil {
			failed = fmt.Errorf("tenant %s: %w", t.ID, err)
			a.update(func(s *Status) { s.Err = failed }) // other tenants can take long to fail too
		}
	}
	a.update(func(s *Status) { s.Err = failed })
	return worked, failed
}

// survey lists the tenants and updates Status.Waiting.
func (a *Archiver) survey() (tenants []ledger.Tenant, err error) {
	var waiting int64
	err = a.read(func(snap *ledger.Snapshot) error {
		if tenants, err = snap.Tenants(0, int(snap.Slots())); err != nil {
			return err
		}
		for _, t := range tenants {
			st, err := snap.ArchiveStatus(t.Slot)
			if err != nil {
				return err
			}
			if st.Waiting != 0 && (waiting == 0 || st.Waiting < waiting) {
				waiting = st.Waiting
			}
		}
		return nil
	})
	a.update(func(s *Status) { s.Waiting = waiting })
	if errors.Is(err, ledger.ErrNoLedger) {
		return nil, nil
	}
	return tenants, err
}

// probe checks the bucket and its Object Lock, so that a fault is reported before a segment is due.
func (a *Archiver) probe(ctx context.Context, tenants []ledger.Tenant) error {
	a.mu.Lock()
	recent := time.Since(a.probed) < probeInterval
	a.mu.Unlock()
	if recent || len(tenants) == 0 {
		return nil
	}
	lock, err := a.Bucket.LockDays(ctx)
	if err != nil {
		return err
	}
	err = a.read(func(snap *ledger.Snapshot) error {
		for _, t := range tenants {
			if err := checkLock(snap, t, lock); err != nil {
				return fmt.Errorf("tenant %s: %w", t.ID, err)
			}
		}
		return nil
	})
	if err == nil {
		a.update(func(*Status) { a.probed = time.Now() })
	}
	return err
}

// checkLock fails if a lock of some days would outlast one of the tenant's retention periods.
func checkLock(snap *ledger.Snapshot, t ledger.Tenant, lockDays uint64) error {
	if lockDays == 0 || lockDays == bucket.EventHold { // Bucket.Watch reports a hold, and archiving continues
		return nil
	}
	classes, err := snap.Retention(t)
	for _, c := range classes {
		err = cmp.Or(err, ledger.CheckArchiveLock(lockDays, ledger.ClassDays{Class: c.Class, Days: c.Days}))
	}
	return err
}

// Flush writes at most one segment of a tenant's events before an index. It reports whether they are
// all in the bucket. The node must lead.
func (a *Archiver) Flush(ctx context.Context, t ledger.Tenant, size uint64) (done bool, err error) {
	return a.locked(ctx, func() (bool, error) {
		delete(a.checked, t.ID) // the caller is told that the bucket has it now
		wrote, err := a.write(ctx, t, size)
		return !wrote && err == nil, err
	})
}

// maintain runs the steps that are due. A failed upload does not hold up the others.
func (a *Archiver) maintain(ctx context.Context, t ledger.Tenant) (bool, error) {
	wrote, writeErr := a.write(ctx, t, 0)
	evicted, evictErr := a.evict(ctx, t)
	deleted, deleteErr := a.deleteExpired(ctx, t)
	for _, err := range []error{writeErr, evictErr, deleteErr} {
		if err != nil {
			return wrote || evicted || deleted, err
		}
	}
	return wrote || evicted || deleted, nil
}

func (a *Archiver) locked(ctx context.Context, step func() (bool, error)) (bool, error) {
	select {
	case a.busy <- struct{}{}:
		defer func() { <-a.busy }()
		return step()
	case <-ctx.Done():
		return false, ctx.Err()
	}
}

// read calls fn with a snapshot. fn must not wait for the bucket, because a snapshot delays erasure.
func (a *Archiver) read(fn func(*ledger.Snapshot) error) error {
	snap, err := a.Log.Read()
	if err != nil {
		return err
	}
	defer snap.Close()
	return fn(snap)
}

// propose commits a step and reports whether it had an effect.
func (a *Archiver) propose(ctx context.Context, t ledger.Tenant, step ledger.ArchiveStep) (bool, error) {
	r, err := a.Cluster.Propose(ctx, &ledger.Command{Type: ledger.CommandArchive, Time: a.Cluster.Now(), Tenant: t.ID, Archive: &step})
	result, _ := r.(ledger.ArchiveResult)
	return result.Applied, err
}

// segmentAt returns the recorded segment that contains an index.
func (a *Archiver) segmentAt(t ledger.Tenant, index uint64) (s *ledger.ArchivedSegment, err error) {
	err = a.read(func(snap *ledger.Snapshot) error {
		s, err = snap.ArchivedSegment(t.Slot, index)
		return err
	})
	return s, err
}

func (a *Archiver) statusOf(t ledger.Tenant) (st ledger.ArchiveStatus, err error) {
	err = a.read(func(snap *ledger.Snapshot) error {
		st, err = snap.ArchiveStatus(t.Slot)
		return err
	})
	return st, err
}

func (a *Archiver) lossesOf(t ledger.Tenant) (losses segment.Losses, err error) {
	err = a.read(func(snap *ledger.Snapshot) error {
		losses, err = snap.ArchiveLosses(t.Slot)
		return err
	})
	return losses, err
}

func (a *Archiver) objectError(t ledger.Tenant, name string, err error) error {
	return fmt.Errorf("archive %s: object %s: %w", a.Bucket, segment.Object(t.ID, name), err)
}
