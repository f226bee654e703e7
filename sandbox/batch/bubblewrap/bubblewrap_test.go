//go:build linux

package bubblewrap

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/creto-systems/creto/sandbox/batch/backend"
	"github.com/creto-systems/creto/sandbox/batch/backend/backendtest"
	"github.com/creto-systems/creto/test/lane"
)

// cgroups reports whether control groups can be made here.
func cgroups(t *testing.T) bool {
	g, err := backend.NewCgroup("check", 64<<20, 8)
	if err != nil {
		t.Logf("no control groups: %v", err)
		return false
	}
	if err := g.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	return true
}

func TestBackend(t *testing.T) {
	lane.System(t)
	lane.Race(t)
	backendtest.Suite(t, New(Config{}), cgroups(t))
}

func TestBackendWithoutControlGroups(t *testing.T) {
	lane.System(t)
	lane.Race(t)
	backendtest.Suite(t, New(Config{NoCgroup: true}), false)
}

func TestProbeSaysWhatIsMissing(t *testing.T) {
	if err := New(Config{Program: "no-such-bwrap"}).Probe(t.Context()); !errors.Is(err, backend.ErrUnavailable) {
		t.Errorf("got %v, want ErrUnavailable", err)
	}
}

// Places of the node have user ids of their own, so that one run cannot reach another's processes or use up its limits.
func TestPlacesHaveTheirOwnUserIDs(t *testing.T) {
	lane.System(t)
	lane.Race(t)
	if os.Geteuid() != 0 {
		lane.Missing(t, "needs root: without it all runs are the node's own user")
	}
	b := New(Config{})
	backendtest.Ready(t, b)
	rootfs, program := backendtest.Build(t, "github.com/creto-systems/creto/sandbox/batch/backend/backendtest/probe")
	done := make(chan error, 2)
	ctx, cancel := context.WithCancel(t.Context())
	for slot := range 2 {
		go func() {
			_, err := b.Run(ctx, backend.Spec{
				Name: "uids-" + string(rune('a'+slot)), Rootfs: rootfs, Command: []string{program, "spin"}, Wall: time.Minute, Memory: 64 << 20, Slot: slot,
			})
			done <- err
		}()
	}
	for deadline := time.Now().Add(time.Minute); countProcesses(DefaultUIDBase) < 4 || countProcesses(DefaultUIDBase+1) < 4; {
		if time.Now().After(deadline) {
			t.Error("the two runs have not two user ids on the host")
			break
		}
	}
	cancel()
	for range 2 {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}

// A node that is root starts bwrap as another user, who cannot enter the node's private directories.
func TestTemplateInPrivateDirectory(t *testing.T) {
	lane.System(t)
	lane.Root(t)
	b := New(Config{})
	backendtest.Ready(t, b)

	outer := t.TempDir()
	inner, link := filepath.Join(outer, "inner"), filepath.Join(t.TempDir(), "link")
	if err := errors.Join(os.Chmod(outer, 0o700), os.Mkdir(inner, 0o700), os.Symlink(inner, link)); err != nil {
		t.Fatal(err)
	}
	defer syscall.Umask(syscall.Umask(0o077))
	for _, tmp := range []string{outer, inner, link} {
		t.Setenv("TMPDIR", tmp)
		if err := b.Probe(t.Context()); err != nil {
			t.Errorf("TMPDIR=%s: %v", tmp, err)
		}
	}
	for _, dir := range []string{outer, inner} {
		info, err := os.Stat(dir)
		if err != nil {
			t.Fatalf("a mount hides the directory from the node: %v", err)
		}
		if got := info.Mode().Perm(); got != 0o700 {
			t.Errorf("%s: got mode %o, want 700", dir, got)
		}
	}
}

func TestKillLatency(t *testing.T) {
	lane.Long(t)
	backendtest.KillLatency(t, New(Config{}))
}
