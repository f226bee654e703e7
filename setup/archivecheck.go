package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger"
	remote "github.com/creto-systems/creto/ops/backups"
	"github.com/creto-systems/creto/ops/doctor"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/offline"
	"github.com/creto-systems/creto/setup/hosts"
	"github.com/creto-systems/creto/setup/spec"
)

// checkArchiveRemoval refuses a file that takes from a running node the only copy of some data.
func (c *cluster) checkArchiveRemoval() error {
	if c.File.Archive != "" {
		return nil
	}
	removed := ""
	for _, p := range c.hosts.Probes {
		st := p.Status.GetArchive()
		if st.GetUrl() != "" && st.GetHasOnlyCopy() {
			return fmt.Errorf("%s has no `archive`, but %s can have the only copy of events or signatures; put that line back; "+
				"to stop more from leaving the nodes, remove only `keep_local` and `keep_signatures`", c.File.Path, st.GetUrl())
		}
		removed = cmp.Or(removed, st.GetUrl())
	}
	if removed != "" {
		c.Log("note: without `archive`, retention no longer deletes the objects in %s. Delete them yourself when they expire.", removed)
	}
	return nil
}

// noteBackupsRemoval says that the erasure deadline's check ends with the location that it guards. The
// ledger does not record that location, so no later run can say it.
func (c *cluster) noteBackupsRemoval() {
	for _, p := range c.hosts.Probes {
		if url := p.Status.GetRemoteBackup().GetUrl(); url != "" && url != c.File.Backups {
			c.Log("note: the nodes will no longer delete or check the keyrings in %s. They can decrypt erased data, so delete them by the erasure deadline.", url)
			return
		}
	}
}

// warnOfMailRemoval says that the nodes' alerts end with `mail`. No mail can say so afterward.
func (c *cluster) warnOfMailRemoval() {
	if c.File.Mail == nil && slices.ContainsFunc(c.hosts.Probes, func(p hosts.Probe) bool { return p.Status.GetAlerts() != nil }) {
		c.Log("warning: without `mail`, the nodes will no longer tell the admins of failures, such as a lost node or a failing backup.")
	}
}

// ErrArchiveUnchecked means that a backup can be restored, but its archive could not be read.
var ErrArchiveUnchecked = errors.New("the archive was not checked")

// testArchive checks the archive against the state of a restored node. Only the nodes need access to
// it, so one that this machine cannot read is unchecked and not broken, unless a node runs here.
func (s restorer) testArchive(ctx context.Context, nodeDir string) error {
	log, err := ledger.Open(offline.StateConfig(&datadir.Config{DataDir: nodeDir}))
	if err != nil {
		return err
	}
	defer log.Close()
	snap, err := log.Read()
	if err != nil {
		return err
	}
	defer snap.Close()
	if s.File.Archive == "" {
		if needed, err := snap.NeedsArchive(); !needed {
			return err
		}
		return fmt.Errorf("the backup lacks events or signatures that only the archive has, and %s names no archive; %s", s.File.Path, doctor.FixNoArchive)
	}
	switch r, err := remote.CheckArchive(ctx, snap, s.File.Archive); {
	case len(r.Bad) > 0:
		return fmt.Errorf("the archive lacks what the backup refers to: %s; copy such objects back from a replica (%d found)", slices.Min(r.Bad), len(r.Bad))
	case err != nil && r.Objects > 0 && bucket.Dir(s.File.Archive) != "" && slices.ContainsFunc(s.File.Nodes(), spec.OnThisMachine):
		return fmt.Errorf("the backup refers to %d objects of the archive: %w", r.Objects, err)
	case err != nil:
		return cmp.Or(ctx.Err(), fmt.Errorf("%w: %w; run the test where the archive can be read", ErrArchiveUnchecked, err))
	case r.Lost > 0:
		s.Print("The archive has lost %d of the %d objects that the backup refers to, as an admin has accepted. Read %d of the others, and verified their digests.",
			r.Lost, r.Objects, r.Read)
	case r.Objects == 0:
		s.Print("The archive can be listed. The backup refers to none of its objects yet.")
	default:
		s.Print("The archive has all %d objects that the backup refers to. Read %d of them, and verified their digests.", r.Objects, r.Read)
		s.Print("Not checked: the content of the others, later objects and any replica. `creto verify` checks a whole copy.")
	}
	return ctx.Err()
}
