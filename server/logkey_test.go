package server

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// A node whose seed is not that of the ledger's log key does not start: it would publish heads that nobody believes. Neither does a
// founder that has no state yet.
func TestOtherLogSeedIsRefused(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{Nodes: 1})
	c.grown(0, 1)
	if err := c.StopNode(0); err != nil {
		t.Fatal(err)
	}
	seed := filepath.Join(c.dirs[0], datadir.LogSeedFile)
	right, err := os.ReadFile(seed)
	if err != nil {
		t.Fatal(err)
	}
	refused := func(what string) {
		t.Helper()
		err := c.startNode(context.WithoutCancel(t.Context()), 0, nil)
		e, ok := errors.AsType[*LogKeyError](err)
		if !ok || e.File != seed || e.Hint() == "" {
			t.Fatalf("%s: got %v, want a LogKeyError about %s", what, err, seed)
		}
	}
	if err := os.WriteFile(seed, bytes.Repeat([]byte{7}, len(right)), 0o600); err != nil {
		t.Fatal(err)
	}
	refused("with state")
	state, away := filepath.Join(c.dirs[0], datadir.StateDir), filepath.Join(c.dirs[0], "away")
	if err := os.Rename(state, away); err != nil {
		t.Fatal(err)
	}
	refused("without state")
	if err := errors.Join(os.RemoveAll(state), os.Rename(away, state), os.WriteFile(seed, right, 0o600)); err != nil {
		t.Fatal(err)
	}
	if err := c.startNode(context.WithoutCancel(t.Context()), 0, nil); err != nil {
		t.Fatal(err)
	}
	eventually(t, "a leader", func() bool { return c.Leader() >= 0 })
	c.grown(0, 2)
}
