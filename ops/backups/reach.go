package backups

import (
	"context"
	"time"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger"
)

// Reach says how far the backups of a cluster go.
type Reach struct {
	Index uint64    // the last Raft index of a base or a log object
	Time  time.Time // when the newest backup that has no index was started
}

// ReachOf lists the backups at url that a state's cluster has written since its last restore.
func ReachOf(ctx context.Context, url string, snap *ledger.Snapshot) (r Reach, _ error) {
	var l Ledger
	if err := l.ReadRestore(snap); err != nil {
		return r, err
	}
	b, err := bucket.Open(url)
	if err != nil {
		return r, err
	}
	all, logs, err := list(ctx, b, snap.LedgerID())
	if err != nil {
		return r, err
	}
	newest := newestOf(all, l.Restore)
	if r.Index = newest.index; !newest.isBase() {
		r.Time = newest.at
	}
	for _, s := range logs.of(l.Restore) {
		r.Index = max(r.Index, s.to)
	}
	return r, nil
}

// ReadRestore sets the fields that describe a state's last restore or recovery.
func (l *Ledger) ReadRestore(snap *ledger.Snapshot) error {
	system, err := snap.View(ledger.Tenant{Slot: ledger.SystemSlot})
	if err != nil {
		return err
	}
	return ledger.Guard(func() error {
		restore, ok := ledger.LastRestore(system)
		if !ok {
			restore, ok = ledger.UnrecordedRestore(system)
		}
		if ok {
			l.Restore, l.Restored = restoreID(restore.Statement), time.Unix(0, restore.Prepared)
		}
		return nil
	})
}
