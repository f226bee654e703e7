package devcluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/gofrs/flock"

	"github.com/creto-systems/creto/server/datadir"
)

// keepEnded is how long the entry of a crashed or failed cluster is kept, for its log.
const keepEnded = 7 * 24 * time.Hour

// An Entry is one cluster's directory in a registry.
type Entry struct{ dir string }

// Entry returns the entry with the given name.
func (r Registry) Entry(name string) Entry { return Entry{filepath.Join(r.Dir, filepath.Base(name))} }

// NewEntry creates an entry, and removes those of clusters that ended long ago.
func (r Registry) NewEntry() (Entry, error) {
	parent := r.Dir
	for !exists(parent) && parent != filepath.Dir(parent) {
		parent = filepath.Dir(parent)
	}
	if err := checkMayCreateIn(parent); err != nil {
		return Entry{}, err
	}
	if err := os.MkdirAll(r.Dir, 0o700); err != nil {
		return Entry{}, err
	}
	if err := checkPrivatePath(r.Dir); err != nil {
		return Entry{}, err
	}
	names, _ := os.ReadDir(r.Dir) // pruning is optional
	for _, name := range names {
		e := r.Entry(name.Name())
		if r := new(Record); e.readRecord(r) == nil && r.Temporary && exists(r.DataDir) {
			continue // CleanUp needs the record
		}
		if info, err := name.Info(); err == nil && time.Since(info.ModTime()) > keepEnded && !e.locked() {
			e.Remove()
		}
	}
	dir, err := os.MkdirTemp(r.Dir, "")
	return Entry{dir}, err
}

// Name returns the entry's name in its registry.
func (e Entry) Name() string { return filepath.Base(e.dir) }

// LogFile returns the path for the output of a detached cluster.
func (e Entry) LogFile() string { return e.path(logName) }

func (e Entry) path(name string) string { return filepath.Join(e.dir, name) }

// Remove deletes the entry. If that fails, NewEntry deletes it later.
func (e Entry) Remove() {
	for _, name := range []string{recordName, logName, stopName, lockName} {
		os.Remove(e.path(name))
	}
	os.Remove(e.dir)
}

// RequestStop asks the entry's cluster to stop, even if it has not started yet.
func (e Entry) RequestStop() error {
	f, err := os.OpenFile(e.path(stopName), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("request a stop: %w", err)
	}
	return f.Close()
}

// A Claim is an entry that this process has locked for its cluster.
type Claim struct {
	Entry
	lock     *flock.Flock
	detached bool
}

// Claim locks the entry.
func (e Entry) Claim() (*Claim, error) {
	lock := flock.New(e.path(lockName))
	if err := lock.Lock(); err != nil {
		return nil, fmt.Errorf("lock %s: %w", lock.Path(), err)
	}
	return &Claim{e, lock, exists(e.LogFile())}, nil
}

// Publish lets other processes find the cluster.
func (c *Claim) Publish(r *Record) error {
	text, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	if r.Temporary {
		if err := os.WriteFile(filepath.Join(r.DataDir, markerName), []byte(c.Name()), 0o600); err != nil {
			return err
		}
	}
	return datadir.ReplaceFile(c.path(recordName), append(text, '\n'), 0o600)
}

// AwaitStop returns when a stop is requested or ctx ends. For a detached cluster it also returns
// when the entry is deleted, because no command could stop the cluster after that.
func (c *Claim) AwaitStop(ctx context.Context) {
	for !exists(c.path(stopName)) {
		if _, err := os.Lstat(c.lock.Path()); c.detached && errors.Is(err, fs.ErrNotExist) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pollInterval):
		}
	}
}

// Release withdraws the record of a cluster that has ended, with failure if it is not nil. The
// process must exit soon afterwards.
func (c *Claim) Release(failure error) {
	os.Remove(c.path(recordName))
	if exists(c.path(stopName)) {
		// The requester waits for the lock, which lasts until the process exits, and then removes
		// the entry.
		if failure != nil {
			_ = os.WriteFile(c.path(stopName), []byte(failure.Error()), 0o600) // the cluster prints it too
		}
		return
	}
	c.lock.Close()
	if failure == nil || !c.detached {
		c.Remove()
	}
}
