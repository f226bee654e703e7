package devcluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/gofrs/flock"

	"github.com/creto-systems/creto/server/readyfile"
)

// markerName is the file in a temporary data directory that names the entry which may delete it.
const markerName = ".temporary"

// Crashed returns the clusters whose process ended without withdrawing its record. It skips what
// another user owns or can write.
func (r Registry) Crashed() []*Cluster {
	if checkPrivatePath(r.Dir) != nil {
		return nil
	}
	names, _ := os.ReadDir(r.Dir) // List reports this error
	var list []*Cluster
	for _, name := range names {
		c := &Cluster{entry: r.Entry(name.Name())}
		// A cluster that exits normally removes its record before its lock is released.
		if name.IsDir() && c.entry.readRecord(&c.Record) == nil && c.entry.unlocked() && exists(c.entry.path(recordName)) {
			list = append(list, c)
		}
	}
	return list
}

// unlocked reports whether the entry's process has ended. Unlike !locked, it is false on errors.
func (e Entry) unlocked() bool {
	lock := flock.New(e.path(lockName), flock.SetFlag(os.O_RDONLY))
	defer lock.Close()
	free, err := lock.TryRLock()
	return err == nil && free
}

// CleanUp deletes a crashed cluster's record and temporary data directory, and reports whether
// there was such a directory. The log stays until the entry is pruned.
func (c *Cluster) CleanUp() (deleted bool, err error) {
	if deleted = c.ownsDataDir(); deleted {
		if err := removeDataDir(c.DataDir); err != nil {
			return false, fmt.Errorf("delete the temporary directory %s: %w", c.DataDir, err)
		}
	}
	if err := os.Remove(c.entry.path(recordName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return deleted, err
	}
	if !exists(c.entry.LogFile()) {
		c.entry.Remove()
	}
	return deleted, nil
}

// ownsDataDir reports whether the data directory is still the temporary one that the cluster made.
func (c *Cluster) ownsDataDir() bool {
	if !c.Temporary || !filepath.IsAbs(c.DataDir) || !strings.HasPrefix(filepath.Base(c.DataDir), readyfile.DirPrefix) {
		return false
	}
	if info, err := os.Lstat(c.DataDir); err != nil || !info.IsDir() || checkPrivatePath(c.DataDir) != nil {
		return false
	}
	owner, err := os.ReadFile(filepath.Join(c.DataDir, markerName))
	return err == nil && string(owner) == c.entry.Name()
}

// removeDataDir deletes the marker last, so that a failed attempt can be repeated.
func removeDataDir(dir string) error {
	// A sandbox may have outlived the cluster, and RemoveAll would descend into its mounts.
	if resolved, err := filepath.EvalSymlinks(dir); err == nil {
		mounts, _ := os.ReadFile("/proc/self/mounts") // only Linux has sandboxes
		if strings.Contains(string(mounts), " "+strings.ReplaceAll(resolved, " ", `\040`)+"/") {
			return errors.New("a file system is mounted in it; unmount that first")
		}
	}
	names, err := os.ReadDir(dir)
	for _, name := range names {
		if name.Name() != markerName {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, name.Name())))
		}
	}
	if err != nil && exists(dir) {
		return err
	}
	return os.RemoveAll(dir)
}

// Keep protects dir from CleanUp, if it is or lies in a cluster's temporary data directory.
func Keep(dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if resolved, err := filepath.EvalSymlinks(dir); err == nil {
			dir = resolved
		}
		if marker := filepath.Join(dir, markerName); strings.HasPrefix(filepath.Base(dir), readyfile.DirPrefix) && exists(marker) {
			return os.Remove(marker)
		}
	}
	return nil
}
