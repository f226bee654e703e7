package backups

import (
	"context"
	"fmt"
	"time"

	"github.com/creto-systems/creto/internal/lib/ctxtime"
)

const (
	keepRecent = 24
	keepDaily  = 7
	// RemoteKeep is the number of remote backups that are kept: the newest ones, and before them
	// the last one of each day. A restore ends a day, so the last backup before it stays as long.
	RemoteKeep = keepRecent + keepDaily
)

// surplus returns the backups to delete. all is sorted newest first.
func surplus(all []entry) (out []entry) {
	type period struct{ date, restore string }
	seen, kept := map[period]bool{}, 0
	for _, e := range all {
		if !e.complete() {
			// The last leader may still be writing one that is newer than every complete backup.
			if kept > 0 || time.Since(e.at) > day {
				out = append(out, e)
			}
			continue
		}
		p := period{e.at.UTC().Format(time.DateOnly), e.restore}
		if kept < keepRecent || kept < RemoteKeep && !seen[p] {
			kept++
		} else {
			out = append(out, e)
		}
		seen[p] = true
	}
	return out
}

// prune deletes old backups and what interrupted attempts have left. all must not be empty.
func (r *Remote) prune(ctx context.Context, all []entry) error {
	for _, e := range surplus(all) {
		if err := r.delete(ctx, e); err != nil {
			return fmt.Errorf("delete old backups: %w", err)
		}
	}
	return r.cfg.Bucket.AbortUploads(ctx, all[0].dir)
}

// delete removes the marker first, so that no reader takes half of a backup.
func (r *Remote) delete(ctx context.Context, e entry) error {
	for _, name := range []string{e.marker(), e.keyring(), e.state()} {
		if err := r.cfg.Bucket.Delete(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// expireKeyrings deletes the ledger's keyrings by the erasure deadline, including other nodes', even if
// no newer backup has succeeded. It runs apart from the schedule, so that a slow backup cannot
// delay it.
func (r *Remote) expireKeyrings(ctx context.Context) {
	for ; ctx.Err() == nil; _ = ctxtime.Sleep(ctx, checkInterval) {
		err := r.deleteExpired(ctx)
		if err != nil && ctx.Err() == nil {
			err = fmt.Errorf("delete expired keyrings: %w", err)
			r.cfg.Logger.ErrorContext(ctx, "remote keyrings may outlive the erasure deadline", "err", err)
		}
		r.update(func(*RemoteStatus) { r.expiryErr = err })
	}
}

func (r *Remote) deleteExpired(ctx context.Context) (failed error) {
	ledger, err := r.cfg.Cluster.Ledger(ctx)
	if err != nil {
		return err
	}
	dir := ledgerDir(ledger.ID)
	versions, err := r.cfg.Bucket.ListVersions(ctx, dir+keyringDir)
	if err != nil {
		return err
	}
	// An erasure keeps the deadline of the terms at its time, so a keyring lives no longer than the
	// shortest terms since it was written.
	lifetime, overdue := ledger.KeyringLifetime, 0
	for _, e := range catalog(dir, versions) {
		lifetime = min(lifetime, e.lifetime)
		// The age of a keyring that is dated in the future is unknown.
		age := time.Since(e.at)
		if expiryTime(r.cfg.Cluster).Sub(e.at) < lifetime-expiryMargin && age > -expiryMargin {
			continue
		}
		if err := r.cfg.Bucket.Delete(ctx, e.keyring()); err != nil {
			failed = err
			if age > lifetime {
				overdue++
			}
		}
	}
	r.update(func(st *RemoteStatus) { st.OverdueKeyrings = overdue })
	return failed
}
