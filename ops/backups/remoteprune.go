package backups

import (
	"context"
	"fmt"
	"slices"
	"time"
)

const (
	keepRecent = 24
	keepDaily  = 7
	// RemoteKeep is the number of remote backups that are kept: the newest ones, and before them
	// the last one of each day. A restore ends a day, so the last backup before it stays as long.
	RemoteKeep = keepRecent + keepDaily

	// restoreWindow is how far back continuous backups reach, if keyrings may live that long.
	restoreWindow = 7 * day
	// maxLogDeletes bounds a pass, so that a week of log objects does not delay a requested backup.
	maxLogDeletes = 100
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

// surplusBases is surplus for continuous backups. It keeps the backups of the window and the last
// one before it, except for bases that the log reaches cheaply from an earlier one. The newest stays.
func surplusBases(all []entry, logs logRanges, now time.Time) []entry {
	out := slices.DeleteFunc(surplus(all), entry.complete)
	all = slices.DeleteFunc(slices.Clone(all), func(e entry) bool { return !e.complete() })
	if i := slices.IndexFunc(all, func(e entry) bool { return now.Sub(e.at) > restoreWindow }); i >= 0 {
		all, out = all[:i+1], append(out, all[i+1:]...)
	}
	var kept entry
	for i, e := range slices.Backward(all) {
		own := logs.of(e.restore)
		reached := e.isBase() && kept.restore == e.restore && own.reach(kept.index).to >= e.index
		if i > 0 && reached && !baseDue(kept, e.lifetime, e.at, own.bytesAfter(kept.index)-own.bytesAfter(e.index)) {
			out = append(out, e)
		} else {
			kept = e
		}
	}
	return out
}

// surplusLogs returns the log objects that no backup in kept, which is sorted newest first, can use.
func surplusLogs(kept []entry, logs logRanges, now time.Time) (out logRanges) {
	oldest := map[string]uint64{}
	for _, e := range kept {
		if e.complete() && e.isBase() {
			oldest[e.restore] = e.index
		}
	}
	for _, s := range logs {
		// Without a base, the log may be waiting for one.
		if index, ok := oldest[s.restore]; s.to < index || !ok && now.Sub(s.end) > restoreWindow {
			out = append(out, s)
		}
	}
	return out
}

// prune deletes old backups and what interrupted attempts have left. all must not be empty.
func (r *Remote) prune(ctx context.Context, all []entry, logs logRanges) error {
	old, now := surplus(all), expiryTime(r.cfg.Cluster)
	if all[slices.IndexFunc(all, entry.complete)].isBase() {
		old = surplusBases(all, logs, now)
	}
	for _, e := range old {
		if err := r.delete(ctx, e); err != nil {
			return fmt.Errorf("delete old backups: %w", err)
		}
	}
	unused := surplusLogs(slices.DeleteFunc(slices.Clone(all), func(e entry) bool { return slices.Contains(old, e) }), logs, now)
	for _, s := range unused[:min(len(unused), maxLogDeletes)] {
		if err := r.cfg.Bucket.Delete(ctx, s.name()); err != nil {
			return fmt.Errorf("delete old log objects: %w", err)
		}
		r.log.lister.forget(s)
	}
	return r.abortUploads(ctx, all[0].dir)
}

// abortUploads spares a log object that this node is uploading.
func (r *Remote) abortUploads(ctx context.Context, dir string) error {
	return r.log.exclusively(ctx, func() error { return r.cfg.Bucket.AbortUploads(ctx, dir) })
}

// delete removes the marker first, so that no reader takes half of a backup.
func (r *Remote) delete(ctx context.Context, e entry) error {
	names := []string{e.marker(), e.keyring(), e.state()}
	if e.isBase() {
		names = append(names, e.baseMarker())
	}
	for _, name := range names {
		if err := r.cfg.Bucket.Delete(ctx, name); err != nil {
			return err
		}
	}
	return nil
}
