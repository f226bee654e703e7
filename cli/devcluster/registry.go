// Package devcluster keeps track of a user's running development clusters, so that the CLI can find
// and stop them.
//
// Each cluster has an entry, which is a directory in the registry:
//
//	lock         locked by the cluster's process; a record without a lock is that of a crash
//	record.json  the cluster's ready file with a few more fields, written when it is ready
//	stop         created to ask the cluster to stop; the cluster writes its final error there
//	log          the output of a detached cluster
//
// No process is ever signaled, so a reused process ID does no harm.
package devcluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/gofrs/flock"

	"github.com/creto-systems/creto/server/readyfile"
)

const (
	lockName   = "lock"
	recordName = "record.json"
	stopName   = "stop"
	logName    = "log"

	maxRecordSize = 64 << 10
	pollInterval  = 100 * time.Millisecond
)

// A Record describes a cluster that is ready.
type Record struct {
	readyfile.File
	ReadyFile string `json:"ready_file"`
	LogFile   string `json:"log_file,omitempty"`  // only of a detached cluster
	Temporary bool   `json:"temporary,omitempty"` // DataDir is deleted when the cluster ends
}

// Matches reports whether a ready file was written by this run of the cluster.
func (r *Record) Matches(f *readyfile.File) bool {
	return f.PID == r.PID && f.LedgerID == r.LedgerID
}

// A Cluster is a recorded cluster, running or crashed.
type Cluster struct {
	Record
	entry Entry
}

// A Registry is the directory with one user's entries.
type Registry struct{ Dir string }

// List returns the clusters that are running and ready. It skips what another user owns or can
// write, and the error says why. The list is valid even then.
func (r Registry) List() ([]*Cluster, error) {
	if _, err := os.Stat(r.Dir); err != nil {
		return nil, nil //nolint:nilerr // without a usable home directory, no cluster was recorded
	}
	if err := checkPrivatePath(r.Dir); err != nil {
		return nil, err
	}
	names, err := os.ReadDir(r.Dir)
	errs := []error{err}
	var list []*Cluster
	for _, name := range names {
		if !name.IsDir() {
			continue
		}
		c, err := r.Entry(name.Name()).Cluster()
		if errs = append(errs, err); c != nil {
			list = append(list, c)
		}
	}
	return list, errors.Join(errs...)
}

// Cluster returns the entry's cluster, or nil if it is not ready or has ended.
func (e Entry) Cluster() (*Cluster, error) {
	if !e.locked() {
		return nil, nil
	}
	c := &Cluster{entry: e}
	if err := e.readRecord(&c.Record); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	// The ready file may have been deleted or overwritten. The record can take its place.
	if f, err := readyfile.Read(c.ReadyFile); err != nil || !c.Matches(f) {
		c.ReadyFile = e.path(recordName)
	}
	return c, nil
}

func (e Entry) readRecord(r *Record) error {
	if err := checkPrivatePath(e.dir); err != nil {
		return err
	}
	f, err := os.Open(e.path(recordName))
	if err != nil {
		return err
	}
	defer f.Close()
	if err := checkPrivate(f); err != nil {
		return err
	}
	if err := json.NewDecoder(io.LimitReader(f, maxRecordSize)).Decode(r); err != nil {
		return fmt.Errorf("read %s: %w", f.Name(), err)
	}
	if len(r.GRPC) == 0 {
		return fmt.Errorf("read %s: no gRPC address", f.Name())
	}
	return nil
}

func checkPrivatePath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return checkPrivate(f)
}

// locked reports whether the entry's process is alive. The test takes a shared lock, so that two
// tests do not mistake each other for the cluster.
func (e Entry) locked() bool {
	lock := flock.New(e.path(lockName), flock.SetFlag(os.O_RDONLY))
	defer lock.Close()
	free, err := lock.TryRLock()
	return err == nil && !free
}

// Stop asks the cluster to stop, and waits until its process has exited.
func (c *Cluster) Stop(ctx context.Context) error {
	e := c.entry
	if err := e.RequestStop(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for e.locked() {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pollInterval / 4):
		}
	}
	// After a failure, the entry stays for its log.
	if text, _ := os.ReadFile(e.path(stopName)); len(text) > 0 {
		return fmt.Errorf("the cluster stopped with an error: %s", text)
	}
	if exists(e.path(recordName)) {
		return fmt.Errorf("process %d ended without cleaning up; its data is in %s", c.PID, c.DataDir)
	}
	e.Remove()
	return nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
