package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/nhi"
)

const (
	// A backup that took longer than slowBackup stretches the interval in proportion, so that
	// backups run for at most a sixth of the time.
	remoteInterval = time.Hour
	slowBackup     = 10 * time.Minute
	// takeoverAge is the age of the newest backup from which a new leader writes one at once. The last
	// leader may have owed one, and only a write shows that the new one can use the bucket.
	takeoverAge = 5 * time.Minute
	// leaderPoll is how soon a node notices that it has gained or lost the leadership.
	leaderPoll = time.Second
)

// Errors of [Remote.Write].
var (
	ErrNotLeader = errors.New("this node is not the leader")
	ErrNoTenant  = errors.New("the ledger has no tenant yet, so there is nothing to back up")
)

// Cluster is the node that writes remote backups while it leads.
type Cluster interface {
	Source
	Leading() bool
	// Ledger describes the ledger with everything that the cluster has committed.
	Ledger(ctx context.Context) (Ledger, error)
	// RestoreProof returns the ledger's encoded verify.RestoreProof.
	RestoreProof() ([]byte, error)
}

// Ledger is what decides the names and the schedule of remote backups.
type Ledger struct {
	ID nhi.Digest
	// Restore identifies the last restore or recovery, in hexadecimal. It is empty before the first.
	Restore         string
	Restored        time.Time // when an operator prepared it
	HasTenant       bool
	Level           uint32
	KeyringLifetime time.Duration
	StateBytes      int64 // on this node's disk
}

// RemoteConfig configures a [Remote].
type RemoteConfig struct {
	Bucket  bucket.Bucket
	Cluster Cluster
	Log     LogSource
	Logger  *slog.Logger
	// These two are set for a directory. CheckSpace returns an error if nothing more may be written
	// to it, and OnDataDisk reports whether it shares a file system with the node's data.
	CheckSpace func() error
	OnDataDisk func() bool
}

// RemoteStatus describes the backups since the last restore. File is an object's name. On a
// follower, only Failures is set. From feature level 8, File is the newest base, and Last is the
// time through which a restore would have everything.
type RemoteStatus struct {
	Status
	Every  time.Duration
	Slow   bool      // backups take too long to be hourly
	Listed time.Time // zero if the node has not listed the backups since it became the leader
	// DamagedLogs are the names of the log objects that the node has found damaged, and that still exist.
	DamagedLogs []string
}

// Remote writes the cluster's backups to a bucket. The bucket is its only lasting state, so a new
// leader continues where the last one stopped.
type Remote struct {
	cfg  RemoteConfig
	wake chan struct{}
	log  *logWriter

	mu                 sync.Mutex
	status             RemoteStatus // guarded by mu
	expiryErr          error        // guarded by mu
	coldErr, writerErr error        // guarded by mu; what the last listing showed
	hasBase            bool         // guarded by mu; the newest backup is one that the log continues
	pending            *request     // guarded by mu
}

// request is shared by all callers of Write who wait for the same backup.
type request struct {
	done    chan struct{}
	written entry
	err     error
}

// finish does nothing for a nil request.
func (q *request) finish(written entry, err error) {
	if q != nil {
		q.written, q.err = written, err
		close(q.done)
	}
}

// NewRemote does not touch the bucket before Run.
func NewRemote(cfg RemoteConfig) *Remote {
	r := &Remote{cfg: cfg, wake: make(chan struct{}, 1)}
	r.log = newLogWriter(cfg, r.wakeSchedule)
	return r
}

// Superseded returns an error that matches [ErrRolledBack] or [ErrReplaced] if the node has found, as
// the leader, that its state is not the ledger's newest. It then writes nothing. It does no I/O.
func (r *Remote) Superseded() error { return r.log.current().superseded }

func (r *Remote) wakeSchedule() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// Status returns the current status. It does no I/O.
func (r *Remote) Status() RemoteStatus {
	r.mu.Lock()
	defer r.mu.Unlock()
	st, log := r.status, r.log.current()
	st.Failures += log.failures
	if st.Every == 0 { // a follower
		return st
	}
	st.DamagedLogs = log.damaged
	st.Err = cmp.Or(log.superseded, r.coldErr, log.err, st.Err, r.expiryErr, r.writerErr)
	if r.hasBase {
		st.Last, st.Listed, st.Every, st.Slow = log.covered, log.listed, LogInterval, false
	}
	return st
}

func (r *Remote) update(change func(*RemoteStatus)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.status)
}

// Write waits for a backup that starts after the call, and returns its name and size. The backup is
// taken even if ctx ends first.
func (r *Remote) Write(ctx context.Context) (name string, size int64, err error) {
	r.mu.Lock()
	if r.pending == nil {
		r.pending = &request{done: make(chan struct{})}
	}
	q := r.pending
	r.mu.Unlock()
	r.wakeSchedule()
	select {
	case <-ctx.Done():
		return "", 0, ctx.Err()
	case <-q.done:
	}
	if q.err != nil {
		return "", 0, q.err
	}
	return q.written.state(), q.written.bytes, nil
}

func (r *Remote) takeRequest() (q *request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	q, r.pending = r.pending, nil
	return q
}

// sleep returns early if Write is called.
func (r *Remote) sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-r.wake:
	case <-time.After(d):
	}
}

// Run takes backups whenever the node leads, until ctx ends. It returns even if a directory hangs.
func (r *Remote) Run(ctx context.Context) error {
	var loop sync.WaitGroup
	loop.Go(func() { _ = r.cfg.Bucket.Watch(ctx) })
	loop.Go(func() {
		select {
		case <-ctx.Done():
		case <-r.cfg.Cluster.Ready():
		}
		for ; ctx.Err() == nil; r.sleep(ctx, leaderPoll) {
			if r.cfg.Cluster.Leading() {
				r.lead(ctx)
			}
			r.takeRequest().finish(entry{}, ErrNotLeader)
		}
	})
	return awaitStop(ctx, &loop, r.cfg.Logger, r.cfg.Bucket.String())
}

// lead returns when the node no longer leads.
func (r *Remote) lead(ctx context.Context) {
	r.update(func(st *RemoteStatus) { st.Every = remoteInterval })
	ctx, cancel := context.WithCancel(ctx)
	var loops sync.WaitGroup
	loops.Go(func() { r.schedule(ctx) })
	loops.Go(func() { r.expireKeyrings(ctx) })
	loops.Go(func() { r.log.run(ctx) })
	loops.Go(func() { r.log.scrub(ctx) })
	for ctx.Err() == nil && r.cfg.Cluster.Leading() {
		_ = ctxtime.Sleep(ctx, leaderPoll)
	}
	cancel()
	loops.Wait()
	r.log.reset()
	r.update(func(st *RemoteStatus) {
		*st, r.hasBase = RemoteStatus{Status: Status{Failures: st.Failures}}, false
		r.expiryErr, r.coldErr, r.writerErr = nil, nil, nil
	})
}

func (r *Remote) schedule(ctx context.Context) {
	requested := false // stays set until a requested backup has succeeded
	elected := true    // until the first attempt has
	for retry := firstRetry; ctx.Err() == nil; {
		q, start := r.takeRequest(), time.Now()
		requested = requested || q != nil
		all, logs, err := r.attempt(ctx, requested, elected)
		switch {
		case err == nil:
			requested, elected = false, false
			q.finish(all[0], nil)
			err = r.prune(ctx, all, logs)
		case ctx.Err() != nil:
			q.finish(entry{}, ErrNotLeader)
		default:
			q.finish(entry{}, err)
		}
		if ctx.Err() != nil {
			return
		}
		if err == nil || errors.Is(err, ErrNoTenant) {
			r.update(func(st *RemoteStatus) { st.Err = nil })
			retry = firstRetry
			r.sleep(ctx, checkInterval)
			continue
		}
		r.cfg.Logger.ErrorContext(ctx, "remote backup failed", "err", err)
		r.update(func(st *RemoteStatus) { st.Err, st.Failures = err, st.Failures+1 })
		r.sleep(ctx, max(retry, time.Since(start))) // a long pass over the state is not repeated at once
		retry = min(2*retry, checkInterval)
	}
}

// attempt takes a backup if one is due or requested. It returns all backups, newest first, and
// there is at least one, and the log objects.
func (r *Remote) attempt(ctx context.Context, requested, elected bool) ([]entry, logRanges, error) {
	ledger, err := r.cfg.Cluster.Ledger(ctx)
	if err != nil {
		return nil, nil, err
	}
	listed, err := r.list(ctx, ledger, requested)
	if err != nil {
		return nil, nil, err
	}
	all, logs := listed.all, listed.logs
	last, continuous := newestOf(all, ledger.Restore), ledger.Level >= logLevel
	r.observe(last)
	if err := cmp.Or(r.log.checkReplaced(ctx, listed, ledger), r.Superseded(), checkLock(ctx, r.cfg.Bucket)); err != nil {
		return nil, nil, err
	}
	if !ledger.HasTenant {
		return nil, nil, ErrNoTenant
	}
	if err := r.log.proofs.publish(ctx, ledger); err != nil {
		return nil, nil, fmt.Errorf("write the restore proof: %w", err)
	}
	takeover := elected && time.Since(last.at) >= takeoverAge && last.took <= slowBackup
	isDue := takeover || due(last, ledger)
	if continuous {
		isDue = r.log.current().broken == last.number || baseDue(last, ledger.KeyringLifetime, time.Now(), logs.of(last.restore).bytesAfter(last.index))
	}
	if !requested && !isDue {
		return all, logs, nil
	}
	// This finds a rollback first. It also starts a log that cannot continue, which must precede its base.
	if err := r.log.flush(ctx, nil); err != nil {
		return nil, nil, err
	}
	next := entry{dir: ledgerDir(ledger.ID), number: 1, at: time.Now(), lifetime: ledger.KeyringLifetime, restore: ledger.Restore}
	if len(all) > 0 {
		next.number = all[0].number + 1
	}
	// A crash can leave parts of a keyring. They must go even if no backup succeeds.
	_ = r.abortUploads(ctx, next.dir) // prune reports a failure
	write := r.write
	if continuous {
		write = r.writeBase
	}
	// The store is compressed and a backup is not, so its size is only known roughly.
	if err := write(ctx, &next, max(3*ledger.StateBytes, 2*last.bytes)); err != nil {
		if cleanup := r.delete(ctx, next); cleanup != nil {
			err = fmt.Errorf("%w; its objects may remain", err) // until prune deletes them
		}
		return nil, nil, err
	}
	r.cfg.Logger.InfoContext(ctx, "remote backup written and verified", "name", next.state(), "bytes", next.bytes)
	r.observe(next)
	return slices.Concat([]entry{next}, all), logs, nil
}

// list returns the ledger's objects, and records their problems. It lists all of them hourly, and
// for a requested backup.
func (r *Remote) list(ctx context.Context, ledger Ledger, requested bool) (listed *listing, err error) {
	if lister := &r.log.lister; requested || lister.isStale() {
		listed, err = lister.listAll(ctx, ledgerDir(ledger.ID))
	} else {
		listed, err = lister.listNew(ctx, ledger, nil)
	}
	if err == nil {
		cold, writer := listed.checkCold(), listed.checkOtherWriter(ledger)
		r.update(func(*RemoteStatus) { r.coldErr, r.writerErr = cold, writer })
	}
	return listed, err
}

// observe records the newest backup, which is the zero entry if there is none.
func (r *Remote) observe(last entry) {
	onDataDisk := r.cfg.OnDataDisk != nil && r.cfg.OnDataDisk()
	r.update(func(st *RemoteStatus) {
		r.hasBase = last.isBase()
		st.Listed, st.Every, st.OnDataDisk = time.Now(), interval(last), onDataDisk
		// Two thresholds, so that durations near one of them do not send mail every hour.
		st.Slow = st.Every > remoteInterval*3/2 || st.Slow && st.Every > remoteInterval
		st.Last, st.File, st.Bytes = last.at, "", last.bytes
		if last.complete() {
			st.File = last.state()
		}
	})
}

// interval returns the time from the start of a backup to the start of the next. It is at most half
// of the keyring's lifetime, so that the newest keyring does not expire.
func interval(last entry) time.Duration {
	if last.took <= slowBackup {
		return remoteInterval
	}
	return min(last.took*(remoteInterval/slowBackup), last.lifetime/2)
}

// due reports whether the backup after last should start. New retention terms need one, because the
// names record them for the expiry of keyrings.
func due(last entry, ledger Ledger) bool {
	age := time.Since(last.at) // negative if the last leader's clock was ahead
	return !last.hasKeyring || last.lifetime != ledger.KeyringLifetime || age >= interval(last) || age < -checkInterval
}

// baseDue reports whether a base should follow last at a time, after so many bytes of log. A restore
// then replays no more than it loads.
func baseDue(last entry, lifetime time.Duration, now time.Time, logBytes int64) bool {
	age := now.Sub(last.at)
	return !last.isReplayable() || last.lifetime != lifetime || age < -checkInterval ||
		age >= min(restoreWindow, lifetime/2) || age >= interval(last) && logBytes >= last.bytes
}
