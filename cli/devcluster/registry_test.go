package devcluster

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/server/readyfile"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newRegistry(t *testing.T) Registry {
	return Registry{filepath.Join(t.TempDir(), "creto", "dev")}
}

// publish records a cluster with the test's own PID. Closing its lock simulates the process's end.
func publish(t *testing.T, r Registry) *Claim {
	t.Helper()
	e, err := r.NewEntry()
	check(t, err)
	c, err := e.Claim()
	check(t, err)
	t.Cleanup(func() { c.lock.Close() })
	check(t, c.Publish(&Record{File: readyfile.File{GRPC: []string{"127.0.0.1:1"}, PID: os.Getpid()}}))
	return c
}

func list(t *testing.T, r Registry, want int) []*Cluster {
	t.Helper()
	got, err := r.List()
	if err != nil || len(got) != want {
		t.Fatalf("got %d clusters, %v, want %d", len(got), err, want)
	}
	return got
}

func TestListHasOnlyReadyLiveClusters(t *testing.T) {
	r := newRegistry(t)
	list(t, r, 0)
	starting, err := r.NewEntry()
	check(t, err)
	claim, err := starting.Claim()
	check(t, err)
	defer claim.Release(nil)
	list(t, r, 0)

	ends, crashes := publish(t, r), publish(t, r)
	list(t, r, 2)
	check(t, crashes.lock.Close()) // its PID is still in use
	// Without a ready file of its own, the record serves as one.
	if f, err := readyfile.Read(list(t, r, 1)[0].ReadyFile); err != nil || f.PID != os.Getpid() {
		t.Errorf("ready file: got %+v, %v, want the cluster's", f, err)
	}
	ends.Release(nil)
	list(t, r, 0)
	if exists(ends.dir) {
		t.Error("the entry of a cluster that ended is still there")
	}
}

func TestListIgnoresWhatOthersCanWrite(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("no permission bits")
	}
	for _, path := range []string{"..", ".", recordName} {
		changes := map[string]func(path string) error{
			"is writable by other users": func(path string) error { return os.Chmod(path, 0o720) },
		}
		if os.Geteuid() == 0 {
			changes["belongs to another user"] = func(path string) error { return os.Chown(path, 12345, -1) }
		}
		for want, change := range changes {
			r := newRegistry(t)
			check(t, change(publish(t, r).path(path)))
			if got, err := r.List(); len(got) != 0 || err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %d clusters, %v, want none and %q", path, len(got), err, want)
			}
			if _, err := r.NewEntry(); path == ".." && err == nil {
				t.Errorf("created an entry in a registry that %s", want)
			}
		}
	}
}

func TestListSkipsDamagedRecord(t *testing.T) {
	r := newRegistry(t)
	publish(t, r)
	damaged := publish(t, r)
	for _, text := range []string{"", "{", "{}"} {
		check(t, os.WriteFile(damaged.path(recordName), []byte(text), 0o600))
		if got, err := r.List(); len(got) != 1 || err == nil {
			t.Errorf("record %q: got %d clusters, %v, want one and an error", text, len(got), err)
		}
	}
}

func TestStop(t *testing.T) {
	for want, end := range map[string]func(*Claim){
		"":                    func(c *Claim) { c.Release(nil) },
		"disk full":           func(c *Claim) { c.Release(errors.New("disk full")) },
		"without cleaning up": func(*Claim) {},
	} {
		r := newRegistry(t)
		claim := publish(t, r)
		cluster := list(t, r, 1)[0]
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		if err := cluster.Stop(canceled); !errors.Is(err, context.Canceled) {
			t.Fatalf("while the cluster runs: got %v, want Stop to wait", err)
		}
		claim.AwaitStop(t.Context())
		end(claim)
		if err := cluster.Stop(canceled); !errors.Is(err, context.Canceled) {
			t.Fatalf("until the process exits: got %v, want Stop to wait", err)
		}
		check(t, claim.lock.Close())
		err := cluster.Stop(t.Context())
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if got := exists(claim.dir); got != (want != "") {
			t.Errorf("after %q: entry exists = %t, want it only after a failure", want, got)
		}
	}
}

func TestNewEntryPrunesOldEndedEntries(t *testing.T) {
	r := newRegistry(t)
	running, old, recent := publish(t, r), publish(t, r), publish(t, r)
	check(t, errors.Join(old.lock.Close(), recent.lock.Close()))
	past := time.Now().Add(-2 * keepEnded)
	check(t, errors.Join(os.Chtimes(running.dir, past, past), os.Chtimes(old.dir, past, past)))
	publish(t, r)
	if !exists(running.dir) || exists(old.dir) || !exists(recent.dir) {
		t.Errorf("running, old and recent entries exist: got %t %t %t, want true false true", exists(running.dir), exists(old.dir), exists(recent.dir))
	}
}

func TestDetachedClusterStopsWithoutItsEntry(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("an open file cannot be deleted")
	}
	r := newRegistry(t)
	e, err := r.NewEntry()
	check(t, err)
	check(t, os.WriteFile(e.LogFile(), nil, 0o600))
	claim, err := e.Claim()
	check(t, err)
	defer claim.Release(nil)
	check(t, os.RemoveAll(r.Dir))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if claim.AwaitStop(ctx); ctx.Err() != nil {
		t.Error("the cluster keeps running")
	}
}
