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
func CheckRemote(ctx context.Context, url string) error {
	b, err := bucket.Open(url)
	if err != nil {
		return err
	}
	return checkLock(ctx, b)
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
// caller must verify the files.
func FetchNewest(ctx context.Context, url string, ledger nhi.Digest, dir string) (backupPath, keyringPath string, err error) {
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
	newest := all[0]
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
