package backups

import (
	"errors"
	"fmt"
	"time"
)

// otherWriterWindow is how long an object of an earlier cluster is reported. It includes the next
// complete listing.
const otherWriterWindow = 2 * relistInterval

// The messages of errors that match these start with their own.
var (
	// ErrReplaced means that the bucket has objects of a cluster that was restored or recovered later.
	ErrReplaced = errors.New("a restore has replaced this cluster")
	// ErrOtherWriter means that a cluster that this one has replaced still ran after the restore.
	ErrOtherWriter = errors.New("another cluster of this ledger has written backups since the restore")
)

// activity is when a cluster wrote the first and the last of the objects that still exist.
type activity struct{ first, last time.Time }

// writers returns the activity of each cluster, by Ledger.Restore. Incomplete backups count, because a
// base can take hours.
func (l *listing) writers() map[string]activity {
	writers := map[string]activity{}
	add := func(restore string, at time.Time) {
		a, known := writers[restore]
		if !known || at.Before(a.first) {
			a.first = at
		}
		if at.After(a.last) {
			a.last = at
		}
		writers[restore] = a
	}
	for _, e := range l.all {
		add(e.restore, e.at)
	}
	for _, s := range l.logs {
		add(s.restore, s.end)
	}
	return writers
}

// checkReplaced fails if another cluster began after this one. The other's first object must also
// follow this one's, because pruning can leave only an earlier cluster's last objects.
func (l *listing) checkReplaced(own Ledger) error {
	writers := l.writers()
	for restore, other := range writers {
		isRestoredCopy := restore != own.Restore && restore != ""
		beganLater := own.Restore == "" || other.first.After(own.Resumed) && other.first.After(writers[own.Restore].first)
		if isRestoredCopy && beganLater {
			return fmt.Errorf("%w: the restored cluster has written objects with -restored-%s in their names since %s", ErrReplaced, restore, formatTime(other.first))
		}
	}
	return nil
}

// checkOtherWriter fails if another cluster has written recently, and after this one's restore.
func (l *listing) checkOtherWriter(own Ledger) error {
	var last time.Time
	for restore, other := range l.writers() {
		if restore != own.Restore && other.last.After(last) {
			last = other.last
		}
	}
	if last.After(own.Restored) && time.Since(last) < otherWriterWindow {
		return fmt.Errorf("%w, last at %s", ErrOtherWriter, formatTime(last))
	}
	return nil
}
