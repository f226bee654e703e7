package server

import (
	"errors"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// A node whose state store cannot write its tables stops with the exit code of a disk, as if its log had failed, and is not
// quarantined: what is acknowledged is there when the disk is well again.
func TestStateThatCannotBeWrittenStopsTheNode(t *testing.T) {
	lane.Integration(t)
	var full atomic.Bool
	cause := func() error {
		if full.Load() {
			return syscall.ENOSPC
		}
		return nil
	}
	c := startDev(t, DevConfig{Nodes: 1, edit: func(_ int, _ *datadir.Config, o *Options) {
		o.editLedger = func(c *ledger.Config) { ledgertest.FailTables(c, cause) }
	}})
	cc := c.dial(0, c.ReadToken, false)
	service, key := c.register(cc, registry.Service)
	c.submit(cc, key, c.usage(service, 1))
	full.Store(true)
	n, last := c.running()[0], c.Servers()[0].ledger.AppliedIndex()
	if err := c.Servers()[0].ledger.Sync(); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("sync: got %v, want %v", err, syscall.ENOSPC)
	}
	eventually(t, "the node to stop", func() bool {
		select {
		case <-n.done:
			return true
		default:
			return false
		}
	})
	if e, ok := errors.AsType[*ExitError](n.err); !ok || e.Code != consensus.ExitStorage || !errors.Is(e, syscall.ENOSPC) {
		t.Fatalf("got %v, want exit %d because of %v", n.err, consensus.ExitStorage, syscall.ENOSPC)
	}
	full.Store(false)
	if err := c.StartNode(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	eventually(t, "what was applied", func() bool { return c.Servers()[0].ledger.AppliedIndex() >= last })
}
