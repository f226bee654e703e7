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
	// ErrReplaced means that the bucket has the signed proof of a later restore or recovery.
	ErrReplaced = errors.New("a restore has replaced this cluster")
	// ErrOtherWriter means that a cluster that this one has replaced still ran after the restore.
	ErrOtherWriter = errors.New("another cluster of this ledger has written backups since the restore")
)

// checkOtherWriter fails if another cluster has written recently, and after this one's restore. Names
// suffice for that, because it is only a warning. Incomplete backups count, because a base can take hours.
func (l *listing) checkOtherWriter(own Ledger) error {
	var last time.Time
	add := func(restore string, at time.Time) {
		if restore != own.Restore && at.After(last) {
			last = at
		}
	}
	for _, e := range l.all {
		add(e.restore, e.at)
	}
	for _, s := range l.logs {
		add(s.restore, s.end)
	}
	if last.After(own.Restored) && time.Since(last) < otherWriterWindow {
		return fmt.Errorf("%w, last at %s", ErrOtherWriter, formatTime(last))
	}
	return nil
}
