package backups

import (
	"context"
	"errors"
	"time"
)

const (
	// MaxWait is how long [Remote.Await] waits for the bucket.
	MaxWait = 5 * time.Second
	// outageWait replaces MaxWait from a timeout until the next upload, so that an outage of the
	// bucket does not slow down a series of changes.
	outageWait = 500 * time.Millisecond
	// uploadSpacing is the least time between uploads that nobody waits for.
	uploadSpacing = time.Second
)

// ErrPending means that a restore would not have a change yet.
var ErrPending = errors.New("no backup has the change yet")

// StartUpload makes the leader upload the commands through a Raft index soon. It does not block.
func (r *Remote) StartUpload(index uint64) { r.log.want(index, r.log.started) }

// Await returns nil once a restore would have the commands through a Raft index, which the node has
// applied. Concurrent calls share an upload. After [ErrPending], the leader keeps trying.
func (r *Remote) Await(ctx context.Context, index uint64) error {
	w := r.log
	if w.current().restorable >= index {
		return nil
	}
	switch l, err := r.cfg.Cluster.Ledger(ctx); {
	case err != nil:
		return err
	case !l.HasTenant:
		return nil
	case l.Level < logLevel:
		return ErrPending
	}
	limit := MaxWait
	if w.current().overdue {
		limit = outageWait
	}
	timeout := time.After(limit)
	w.want(index, w.awaited)
	if r.lacksBase() {
		r.wakeSchedule()
	}
	for {
		st := w.current()
		switch {
		case st.restorable >= index:
			return nil
		case st.superseded != nil:
			return ErrPending
		case !r.cfg.Cluster.Leading():
			return ErrNotLeader
		}
		select {
		case <-st.changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-timeout:
			w.update(func(st *logStatus) { st.overdue = st.restorable < index })
			return ErrPending
		}
	}
}

// lacksBase reports whether the first base is due. It is false after a failure, whose delay must hold.
func (r *Remote) lacksBase() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.hasBase && r.status.Err == nil
}

// want raises the index that the next upload must reach, and sends a signal to pause.
func (w *logWriter) want(index uint64, signal chan<- struct{}) {
	for old := w.wanted.Load(); old < index && !w.wanted.CompareAndSwap(old, index); {
		old = w.wanted.Load()
	}
	select {
	case signal <- struct{}{}:
	default:
	}
}

// pause returns when the next upload is due: at a time, at once if a request waits for it, and from
// an earliest time after StartUpload.
func (w *logWriter) pause(ctx context.Context, next, earliest time.Time) {
	isBehind := func() bool { return w.current().restorable < w.wanted.Load() }
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Until(next)):
			return
		case <-w.awaited:
			if isBehind() {
				return
			}
		case <-w.started:
			if isBehind() && earliest.Before(next) {
				next = earliest
			}
		}
	}
}
