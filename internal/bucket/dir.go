package bucket

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/durable"
)

// uploadPrefix starts the names of temporary files, which no object can have.
const uploadPrefix = ".upload-"

// dirStore keeps each object in a read-only file below an absolute path.
type dirStore string

func (d dirStore) path(name string) string { return filepath.Join(string(d), filepath.FromSlash(name)) }

func (d dirStore) create(ctx context.Context, name string, data []byte, _ time.Time) error {
	return d.upload(ctx, name, bytes.NewReader(data))
}

func (d dirStore) upload(ctx context.Context, name string, r io.Reader) error {
	path := d.path(name)
	if err := makeDirs(filepath.Dir(path)); err != nil {
		return err
	}
	d.removeAbandonedUploads()
	f, err := os.CreateTemp(string(d), uploadPrefix)
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	_, err = io.Copy(f, r)
	if err := errors.Join(err, ctx.Err()); err != nil {
		return errors.Join(err, f.Close())
	}
	if err := errors.Join(f.Chmod(0o400), f.Sync(), f.Close()); err != nil {
		return err
	}
	// Unlike a rename, a link fails if the name is taken.
	linkErr := os.Link(f.Name(), path)
	if errors.Is(linkErr, errors.ErrUnsupported) || errors.Is(linkErr, fs.ErrPermission) { // no hard links
		linkErr = d.renameIfAbsent(f.Name(), name)
	}
	if linkErr != nil && !errors.Is(linkErr, fs.ErrExist) {
		return linkErr
	}
	// Sync an existing object too: its writer may have crashed before it did.
	for dir := path; dir != string(d); {
		dir = filepath.Dir(dir)
		if err := durable.SyncDir(dir); err != nil {
			return err
		}
	}
	if linkErr != nil {
		return errExists
	}
	return nil
}

// renameIfAbsent gives a file an object's name, under a lock that other writers of that name respect.
// The error matches fs.ErrExist only if the object exists. A crash leaves the lock like an upload.
func (d dirStore) renameIfAbsent(file, name string) error {
	lock := d.path(fmt.Sprintf("%slock-%x", uploadPrefix, sha256.Sum256([]byte(name))))
	if err := os.Mkdir(lock, 0o700); errors.Is(err, fs.ErrExist) {
		return errors.New("another request is writing the object; try again")
	} else if err != nil {
		return err
	}
	defer os.Remove(lock)
	if _, err := os.Lstat(d.path(name)); !errors.Is(err, fs.ErrNotExist) {
		return cmp.Or(err, fs.ErrExist)
	}
	return os.Rename(file, d.path(name))
}

// makeDirs is os.MkdirAll that makes the new directories durable.
func makeDirs(dir string) error {
	parent := filepath.Dir(dir)
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || parent == dir {
		return err
	}
	if err := makeDirs(parent); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return durable.SyncDir(parent)
}

// removeAbandonedUploads deletes what crashes left, which would otherwise outlive retention. A
// failure only postpones that until the next write.
func (d dirStore) removeAbandonedUploads() {
	entries, _ := os.ReadDir(string(d))
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), uploadPrefix) {
			continue
		}
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > time.Hour {
			os.Remove(d.path(e.Name()))
		}
	}
}

func (d dirStore) abortUploads(context.Context, string) error {
	d.removeAbandonedUploads()
	return nil
}

func (d dirStore) open(_ context.Context, name string) (io.ReadCloser, int64, error) {
	info, err := os.Stat(d.path(name))
	if err != nil {
		return nil, 0, d.explain(err)
	}
	if !info.Mode().IsRegular() { // opening a pipe would block
		return nil, 0, fmt.Errorf("%s is not a regular file", d.path(name))
	}
	f, err := os.Open(d.path(name))
	if err != nil {
		return nil, 0, d.explain(err)
	}
	return f, info.Size(), nil
}

func (d dirStore) download(ctx context.Context, name string) (io.ReadCloser, error) {
	f, _, err := d.open(ctx, name)
	return f, err
}

func (d dirStore) listVersions(context.Context, string) ([]Object, error) {
	return nil, errors.ErrUnsupported
}

func (d dirStore) list(_ context.Context, prefix string, names nameRange, _ string) (objects []Object, _ string, err error) {
	root := cmp.Or(strings.TrimSuffix(prefix, "/"), ".")
	err = fs.WalkDir(os.DirFS(string(d)), root, func(name string, e fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrPermission) && name == "lost+found" { // the directory is a mount point
			return fs.SkipDir
		}
		if err != nil || !e.Type().IsRegular() || !names.has(name) {
			return err
		}
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) { // deleted meanwhile
			return nil
		} else if err != nil {
			return err
		}
		objects = append(objects, Object{Name: name, Size: info.Size()})
		return nil
	})
	if err = d.explain(err); err == errMissing && len(objects) == 0 { // nothing has this prefix
		err = nil
	}
	return objects, "", err
}

func (d dirStore) delete(_ context.Context, name string) error {
	err := d.explain(os.Remove(d.path(name)))
	switch err {
	case nil:
		return durable.SyncDir(filepath.Dir(d.path(name)))
	case errMissing:
		return nil
	}
	return err
}

func (dirStore) lockDays(context.Context) (uint64, error) { return 0, nil }

func (dirStore) hasObjectLock(context.Context) (bool, error) { return false, nil }

// explain tells a missing object from a missing directory.
func (d dirStore) explain(err error) error {
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if _, err := os.Stat(string(d)); err != nil {
		return fmt.Errorf("the directory %s does not exist; check the URL, and that its file system is mounted", d)
	}
	return errMissing
}
