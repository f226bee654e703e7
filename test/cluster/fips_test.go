package cluster

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/internal/devtest"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

// TestFIPSMixedCluster rolls a cluster to the FIPS build and back under load. An Ed448 key that an
// ordinary leader accepts stops a FIPS node, which the ordinary build then brings back.
func TestFIPSMixedCluster(t *testing.T) {
	lane.Long(t)
	// A script sets the mode, so that it does not apply to the ordinary build.
	fips := filepath.Join(t.TempDir(), "creto")
	script := "#!/bin/sh\nGODEBUG=fips140=only exec '" + devtest.FIPSBinary(t) + "' \"$@\"\n"
	expect.NoError(t, os.WriteFile(fips, []byte(script), 0o700))
	ctx, h := t.Context(), newHarness(t, Options{})
	l := h.load(h.tenant(), 2)
	for _, next := range []struct {
		node int
		bin  string
	}{{0, fips}, {1, fips}, {2, fips}, {0, bin}, {1, bin}} {
		h.restart(next.node, next.bin)
		h.more(l, 20, time.Minute)
	}
	h.ok(l.Stop(20 * time.Second))

	h.ok(h.end1(2)) // so that an ordinary node leads
	t.Setenv("CRETO_HEADS", "off")
	h.ok(h.WaitNode(ctx, 0))
	h.cli(0, append(h.Operator(0), "key", "rotate", h.Init.AdminKey, "--suite", "mldsa87-ed448"))
	h.ok(h.StartNode(2))
	h.ok(Eventually(ctx, time.Minute, "the FIPS node's stop", func(context.Context) error {
		if h.Running(2) {
			return errors.New("it runs")
		}
		return nil
	}))
	log := tail(h.Nodes[2].Log)
	for _, want := range []string{"mldsa87-ed448 is not available in the FIPS build", "start it with the ordinary build"} {
		if !strings.Contains(log, want) {
			t.Errorf("the node's log lacks %q:\n%s", want, log)
		}
	}
	h.ok(os.Remove(h.Nodes[2].Log)) // the last check allows no errors in it
	h.Nodes[2].Bin = bin
	h.ok(h.StartNode(2))
	h.ok(h.WaitNode(ctx, 2))
	h.end()
}
