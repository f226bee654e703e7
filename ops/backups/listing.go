package backups

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/internal/bucket"
)

// relistInterval is how often the leader lists all of a ledger's objects.
const relistInterval = time.Hour

// listing is what a ledger's directory has. It does not change once it is shared.
type listing struct {
	all  []entry // newest first
	logs logRanges

	states   []bucket.Object // the objects below stateDir
	complete time.Time       // when everything was last listed
}

// lister keeps the leader's listing, so that an upload need not list a week of log objects.
type lister struct {
	bucket bucket.Bucket
	last   atomic.Pointer[listing]
}

// listAll lists every object.
func (l *lister) listAll(ctx context.Context, dir string) (*listing, error) {
	at := time.Now()
	objects, err := l.bucket.List(ctx, dir)
	if err != nil {
		return nil, err
	}
	next := &listing{all: catalog(dir, objects), logs: logCatalog(dir, objects), states: statesOf(dir, objects), complete: at}
	l.last.Store(next)
	return next, nil
}

// listNew lists the backups, and the log objects that start within the last known one or the head,
// which can be nil. It lists everything the first time, and if a backup has changed.
func (l *lister) listNew(ctx context.Context, ledger Ledger, head *logHead) (*listing, error) {
	dir, last := ledgerDir(ledger.ID), l.last.Load()
	if last == nil {
		return l.listAll(ctx, dir)
	}
	states, err := l.bucket.List(ctx, dir+stateDir)
	if err != nil {
		return nil, err
	}
	if !slices.Equal(states, last.states) {
		return l.listAll(ctx, dir)
	}
	// The range has an end, because indexes start again after a restore, so the old log sorts later.
	starts := last.lastLog(ledger.Restore)
	if head != nil {
		starts.from, starts.to = min(starts.from, head.from), max(starts.to, head.to)
	}
	nameAt := func(index uint64) string { return fmt.Sprintf("%s%s/%012d", dir, logDir, index) }
	objects, err := l.bucket.ListBetween(ctx, dir+logDir, nameAt(starts.from), nameAt(starts.to+1))
	if err != nil {
		return nil, err
	}
	next := last.without(func(s logRange) bool { return starts.from <= s.from && s.from <= starts.to })
	next.logs = append(next.logs, logCatalog(dir, objects)...)
	next.logs.sort()
	l.last.CompareAndSwap(last, next)
	return next, nil
}

// isStale reports whether it is time for listAll.
func (l *lister) isStale() bool {
	last := l.last.Load()
	return last == nil || time.Since(last.complete) >= relistInterval
}

// reset makes the next listing a complete one.
func (l *lister) reset() { l.last.Store(nil) }

// forget removes a log object that no longer exists.
func (l *lister) forget(gone logRange) {
	isGone := func(s logRange) bool { return s.to == gone.to && s.name() == gone.name() }
	for last := l.last.Load(); last != nil && !l.last.CompareAndSwap(last, last.without(isGone)); {
		last = l.last.Load()
	}
}

// without returns a copy that lacks some log objects.
func (l *listing) without(drop func(logRange) bool) *listing {
	next := *l
	next.logs = slices.DeleteFunc(slices.Clone(l.logs), drop)
	return &next
}

// lastLog returns the last log object since a restore, or the zero value.
func (l *listing) lastLog(restore string) logRange {
	for _, s := range slices.Backward(l.logs) {
		if s.restore == restore {
			return s
		}
	}
	return logRange{}
}

func statesOf(dir string, objects []bucket.Object) []bucket.Object {
	prefix := dir + stateDir + "/"
	return slices.DeleteFunc(slices.Clone(objects), func(o bucket.Object) bool { return !strings.HasPrefix(o.Name, prefix) })
}
