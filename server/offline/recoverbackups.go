package offline

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ops/backups"
)

var (
	// ErrBackupAhead means that a recovery would lose events that a backup has.
	ErrBackupAhead = errors.New("a backup has events that this node lacks")
	// ErrBackupsUnread means that a recovery could not compare the node with its backups.
	ErrBackupsUnread = errors.New("cannot check whether the backups have events that this node lacks")
)

// checkBackups refuses a recovery that continues from the entry last if a restore would keep more.
func (o *offline) checkBackups(ctx context.Context, snap *ledger.Snapshot, last uint64) (err error) {
	var remote backups.Reach
	if o.cfg.Backups != "" {
		if remote, err = backups.ReachOf(ctx, o.cfg.Backups, snap); err != nil {
			return fmt.Errorf("%w: %w", ErrBackupsUnread, err)
		}
	}
	if remote.Index > last {
		return fmt.Errorf("%w: the bucket reaches entry %d, and the node ends at %d", ErrBackupAhead, remote.Index, last)
	}
	if o.lost == nil || !o.lost.Unsaved {
		return nil
	}
	// Other backups have only a time, so they count only if the state is known to lack events.
	at, where := remote.Time, "the bucket"
	if dir := o.cfg.Backup.Dir; dir != "" {
		local, path, err := backups.Newest(o.cfg.Path(dir), o.identity.ID)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrBackupsUnread, err)
		}
		if local.After(at) {
			at, where = local, path
		}
	}
	if at.After(o.lost.StateTime) {
		return fmt.Errorf("%w: %s is from %s, and the node's state from %s", ErrBackupAhead, where, at.UTC().Format(time.RFC3339), o.lost.StateTime.UTC().Format(time.RFC3339))
	}
	return nil
}
