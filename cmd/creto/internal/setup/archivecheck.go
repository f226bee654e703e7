package setup

import (
	"context"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/cmd/creto/internal/setup/spec"
	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/cmd/creto/node/offline"
	"github.com/creto-systems/creto/internal/lib/bucket"
	remote "github.com/creto-systems/creto/internal/ops/backups"
	"github.com/creto-systems/creto/ledger"
)

// testArchive checks the archive against the state of a restored node. An archive that this machine
// cannot read is no error, because only the nodes need access to it, unless a node runs here.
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
	switch r, err := remote.CheckArchive(ctx, snap, s.File.Archive); {
	case len(r.Bad) > 0:
		return fmt.Errorf("the archive lacks what the backup refers to: %s; copy such objects back from a replica (%d found)", slices.Min(r.Bad), len(r.Bad))
	case err != nil && r.Objects > 0 && bucket.Dir(s.File.Archive) != "" && slices.ContainsFunc(s.File.Nodes(), spec.OnThisMachine):
		return fmt.Errorf("the backup refers to %d objects of the archive: %w", r.Objects, err)
	case err != nil:
		s.Print("The archive was not checked: %v. `creto doctor` reports its missing objects.", err)
	case r.Objects == 0:
		s.Print("The archive can be listed. The backup refers to none of its objects yet.")
	default:
		s.Print("The archive has all %d objects that the backup refers to. Read %d of them, and verified their digests.", r.Objects, r.Read)
		s.Print("Not checked: the content of the others, later objects and any replica. `creto verify` checks a whole copy.")
	}
	return ctx.Err()
}
