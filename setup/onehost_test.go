//go:build unix

package setup

import (
	"context"
	"os"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

func TestOnlyHostGetsAnotherAddress(t *testing.T) {
	lane.E2E(t)
	s := newSite(t)
	backups := "backups: file://" + t.TempDir()
	s.edit("admins:", backups+"\nadmins:")
	s.run(succeeds)
	stop := s.start("node1", 0)
	s.run("Wrote the backup", succeeds)
	stop()
	s.run("If the host or its data is lost, restore a backup", "error: no node answers")
	s.do(func(setup *Setup, ctx context.Context) error {
		setup.Replace = s.host(0)
		return setup.Run(ctx)
	}, "error: .*with one host, restore a backup")

	s.edit(s.host(0), s.host(1))
	const advice = "error: .*a node cannot change its address.*restore a backup with --restore"
	s.run(advice)
	s.must(os.RemoveAll(s.path("cluster")))
	s.run(advice)

	s.do(func(setup *Setup, ctx context.Context) error { return setup.Restore(ctx, Newest) }, "Restored ", succeeds)
	s.start("node1", 1)
	s.run(succeeds)

	s.edit(backups, "")
	s.run("no longer delete or check the keyrings in file://")
}
