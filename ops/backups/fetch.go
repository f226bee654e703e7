package backups

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/nhi"
)

var (
	// ErrLocked means that the bucket for backups has Object Lock.
	ErrLocked = errors.New("has Object Lock, so keyrings could not be deleted by the erasure deadline; " +
		"use a bucket without Object Lock for backups")
	// ErrNoBackup means that a URL has no complete backup of a ledger.
	ErrNoBackup = errors.New("has no complete backup")
)

// CheckRemote returns an error that matches [ErrLocked] if url cannot be used for backups. Any other
// error means that the bucket could not be asked. It does not touch a file URL.
func CheckRemote(ctx context.Context, url string, note func(string)) error {
	b, err := bucket.Open(url)
	if err != nil {
		return err
	}
	if err = checkLock(ctx, b); bucket.RefusedLockQuery(b) {
		note("the store does not answer questions about Object Lock, so the bucket counts as not locked")
	}
	return err
}

func checkLock(ctx context.Context, b bucket.Bucket) error {
	locked, err := b.HasObjectLock(ctx)
	if locked {
		return fmt.Errorf("bucket %s %w", b, ErrLocked)
	}
	return err
}

// FetchConfig selects a backup.
type FetchConfig struct {
	Ledger nhi.Digest
	Dir    string       // exists, and gets the files
	Until  time.Time    // if it is set, the restore has nothing that was committed later
	Warn   func(string) // is told if a newer backup is left out
}

// Download is a backup on this machine. The caller must verify its files, and then call [Download.Replay].
type Download struct {
	State   string // path
	Keyring string // path; "" if all keyrings have expired

	cfg    FetchConfig
	bucket bucket.Bucket
	entry  entry
	all    []entry // the complete backups
	logs   logRanges
}

// FetchNewest downloads a ledger's newest complete backup and its keyring. It changes nothing at the URL.
func FetchNewest(ctx context.Context, url string, cfg FetchConfig) (*Download, error) {
	b, err := bucket.Open(url)
	if err != nil {
		return nil, err
	}
	return fetchNewest(ctx, b, cfg)
}

func fetchNewest(ctx context.Context, b bucket.Bucket, cfg FetchConfig) (*Download, error) {
	all, logs, err := list(ctx, b, cfg.Ledger)
	if err != nil {
		return nil, err
	}
	d := &Download{cfg: cfg, bucket: b, all: slices.DeleteFunc(all, func(e entry) bool { return !e.complete() }), logs: logs}
	if len(d.all) == 0 {
		return nil, fmt.Errorf("bucket %s %w in %s; check the URL, and that `creto doctor` reports a backup", b, ErrNoBackup, ledgerDir(cfg.Ledger))
	}
	var damaged entry // the newest base that was left out because it cannot be read
	var damage error
	left := slices.DeleteFunc(slices.Clone(d.all), func(e entry) bool { return d.tooLate(e.at.UnixNano()) })
	for len(left) > 0 {
		i := newestOfLastRestore(left)
		if d.entry = left[i]; damage != nil && (!d.entry.isBase() || d.entry.restore != damaged.restore || !d.entry.hasKeyring) {
			break
		}
		switch err := d.fetchEntry(ctx, left[i:]); {
		case err == nil:
			if i > 0 {
				cfg.Warn(fmt.Sprintf("%s is newer, but comes from a cluster that a restore or a recovery has replaced. "+
					"If that cluster is the one in use, download that backup and its keyring, and restore those", left[0].state()))
			}
			if damage != nil {
				cfg.Warn(fmt.Sprintf("%s cannot be used, so the log is replayed from an earlier backup: %v", damaged.state(), damage))
			}
			return d, nil
		case errors.Is(err, errTooLate):
		case !d.entry.isBase() || !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, backup.ErrDamaged):
			return nil, err
		case damage == nil:
			damaged, damage = d.entry, err
		}
		left = slices.Delete(left, i, i+1)
	}
	return nil, cmp.Or(damage, fmt.Errorf("bucket %s %w from before %s; its oldest is from %s", b, ErrNoBackup, formatTime(cfg.Until), formatTime(d.all[len(d.all)-1].at)))
}

var errTooLate = errors.New("the backup is from after the requested time")

func (d *Download) tooLate(ns int64) bool {
	return !d.cfg.Until.IsZero() && time.Unix(0, ns).After(d.cfg.Until)
}

func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }

// missingKeyringError matches fs.ErrNotExist.
type missingKeyringError struct{ error }

func (missingKeyringError) Is(target error) bool { return target == fs.ErrNotExist }

// fetchEntry downloads the first backup of a list that is sorted newest first. It leaves no file after an error.
func (d *Download) fetchEntry(ctx context.Context, all []entry) (err error) {
	e := all[0]
	// Keyrings expire oldest first, so this one was lost. An older one lacks the latest keys.
	if i := slices.IndexFunc(all, func(e entry) bool { return e.hasKeyring }); i > 0 {
		err := fmt.Errorf("bucket %s: the newest backup's keyring %s is missing; put it back, or download %s and its keyring and restore those",
			d.bucket, e.keyring(), all[i].state())
		if all[i].restore != e.restore {
			err = fmt.Errorf("%w, which lack everything since the last restore", err)
		}
		return missingKeyringError{err}
	}
	d.Keyring = ""
	if d.State, err = download(ctx, d.bucket, e.state(), d.cfg.Dir); err == nil && e.hasKeyring {
		d.Keyring, err = download(ctx, d.bucket, e.keyring(), d.cfg.Dir)
	}
	for _, file := range []string{d.Keyring, d.State} {
		if err != nil || file == "" || !e.isBase() && d.cfg.Until.IsZero() {
			continue
		}
		var b *backup.Backup
		if b, err = readBackup(file); err == nil && file == d.State && d.tooLate(max(b.Time, b.Created)) {
			err = errTooLate
		}
	}
	if err != nil {
		return errors.Join(err, remove(d.State), remove(d.Keyring))
	}
	return nil
}

// readBackup checks that a file is intact, but not who has signed it.
func readBackup(path string) (*backup.Backup, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return backup.Read(bufio.NewReaderSize(f, chunkSize), nil)
}

// newestOfLastRestore returns the index of the newest backup of the cluster that began last. The hosts that
// a restore or a recovery has replaced can come back and write newer ones. all is sorted newest first.
func newestOfLastRestore(all []entry) int {
	var last string
	seen := map[string]bool{"": true} // a cluster that was never restored began first
	for _, e := range slices.Backward(all) {
		if !seen[e.restore] {
			seen[e.restore], last = true, e.restore
		}
	}
	return slices.IndexFunc(all, func(e entry) bool { return e.restore == last })
}

// download copies an object to a new file in dir. It leaves no file after an error.
func download(ctx context.Context, b bucket.Bucket, name, dir string) (string, error) {
	r, err := b.Download(ctx, name)
	if err != nil {
		return "", err
	}
	defer r.Close()
	f, err := os.OpenFile(filepath.Join(dir, path.Base(name)), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return "", err
	}
	_, err = io.Copy(f, r)
	if err := errors.Join(err, f.Close()); err != nil {
		return "", errors.Join(err, remove(f.Name()))
	}
	return f.Name(), nil
}
