package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/creto-systems/creto/internal/lib/bucket"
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

// FetchNewest downloads a ledger's newest complete backup and its keyring into dir, which must
// exist. keyringPath is "" if all keyrings have expired. It changes nothing at the URL, and the
// caller must verify the files. warn is told if a newer backup is left out; see newestOfLastRestore.
func FetchNewest(ctx context.Context, url string, ledger nhi.Digest, dir string, warn func(string)) (backupPath, keyringPath string, err error) {
	b, err := bucket.Open(url)
	if err != nil {
		return "", "", err
	}
	all, err := list(ctx, b, ledger)
	if err != nil {
		return "", "", err
	}
	all = slices.DeleteFunc(all, func(e entry) bool { return !e.complete() })
	if len(all) == 0 {
		return "", "", fmt.Errorf("bucket %s %w in %s; check the URL, and that `creto doctor` reports a backup", b, ErrNoBackup, ledgerDir(ledger))
	}
	latest := all[0]
	all = all[newestOfLastRestore(all):]
	newest := all[0]
	if latest != newest {
		warn(fmt.Sprintf("%s is newer, but comes from a cluster that a restore or a recovery has replaced. "+
			"If that cluster is the one in use, download that backup and its keyring, and restore those", latest.state()))
	}
	// Keyrings expire oldest first, so this one was lost. An older one lacks the latest keys.
	if i := slices.IndexFunc(all, func(e entry) bool { return e.hasKeyring }); i > 0 {
		return "", "", fmt.Errorf("bucket %s: the newest backup's keyring %s is missing; put it back, or download %s and its keyring and restore those",
			b, newest.keyring(), all[i].state())
	}
	if backupPath, err = download(ctx, b, newest.state(), dir); err != nil {
		return "", "", err
	}
	if !newest.hasKeyring {
		return backupPath, "", nil
	}
	if keyringPath, err = download(ctx, b, newest.keyring(), dir); err != nil {
		return "", "", errors.Join(err, remove(backupPath))
	}
	return backupPath, keyringPath, nil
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
