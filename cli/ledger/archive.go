package ledger

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/ledger/segment"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type archiveView struct {
	To        cmdenv.Count   `json:"archived_to_index"`
	Bytes     cmdenv.Count   `json:"bytes"`
	Waiting   cmdenv.Instant `json:"oldest_waiting"`
	EvictedTo cmdenv.Count   `json:"all_local_from_index"`
	Evicted   cmdenv.Count   `json:"removed_from_nodes"`

	SignaturesTo cmdenv.Count `json:"signatures_local_from_index,omitzero"`
}

func (v archiveView) QuietID() string { return v.To.String() }

// String is the archive in the table of retention show.
func (v archiveView) String() string {
	if v.To == 0 {
		return "nothing is archived yet"
	}
	text := "events before index " + v.To.String() + " are archived; " + v.Evicted.String() + " have left the nodes"
	if v.SignaturesTo > v.EvictedTo {
		text += "; proofs before index " + v.SignaturesTo.String() + " can need the archive"
	}
	return text
}

// archiveViewOf returns nil for a tenant without an archive.
func archiveViewOf(a *cretov1.TenantArchive) *archiveView {
	if a == nil {
		return nil
	}
	return &archiveView{
		To: cmdenv.Count(a.GetToIndex()), Bytes: cmdenv.Count(a.GetBytes()), Waiting: cmdenv.InstantNs(a.GetWaitingNs()),
		EvictedTo: cmdenv.Count(a.GetEvictedToIndex()), Evicted: cmdenv.Count(a.GetEvicted()), SignaturesTo: cmdenv.Count(a.GetSignaturesToIndex()),
	}
}

func newLedgerArchiveCmd(env *cmdenv.Env) *cobra.Command {
	var acceptLoss bool
	c := &cobra.Command{
		Use: "archive", Short: "Write the tenant's events to the archive now", Args: cmdenv.NoArgs,
		Long: `Write all events so far to the cluster's archive, and wait until they were read back. Without this
command, the cluster archives an event within about an hour. The command fails if an earlier object is
missing, and exits with code 9 if it cannot list them. Check a copy of the archive with creto verify DIR.

A missing object can stop archiving and eviction. If no copy of it exists, a tenant admin or the
tenant's authority passes --accept-loss. That records the loss of the objects that are missing now,
and deletes nothing. Queries and creto verify then report their events as lost.`,
		Example: "  creto ledger archive\n  creto ledger archive --accept-loss",
		RunE: func(c *cobra.Command, _ []string) error {
			if acceptLoss {
				return acceptArchiveLoss(c.Context(), env)
			}
			var r *cretov1.WriteArchiveResponse
			for !r.GetDone() {
				size := r.GetSize()
				err := env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) (err error) {
					r, err = cretov1.NewArchiveServiceClient(cl).WriteArchive(ctx, &cretov1.WriteArchiveRequest{Tenant: tenant, Size: size})
					return err
				})
				if err != nil {
					return err
				}
			}
			if why := r.GetUnchecked(); why != "" {
				env.Incomplete("the events are archived, but the earlier objects were not checked: %s", why)
			}
			return env.PrintObject(archiveViewOf(r.GetArchive()))
		},
	}
	c.Flags().BoolVar(&acceptLoss, "accept-loss", false, "write nothing, and record that the missing objects are lost for good")
	return c
}

func acceptArchiveLoss(ctx context.Context, env *cmdenv.Env) error {
	var found *cretov1.WriteArchiveResponse
	err := env.TenantCall(ctx, func(ctx context.Context, cl *creto.Client, tenant []byte) (err error) {
		found, err = cretov1.NewArchiveServiceClient(cl).WriteArchive(ctx, &cretov1.WriteArchiveRequest{Tenant: tenant, FindMissing: true})
		return err
	})
	if err != nil {
		return err
	}
	if len(found.GetLoss()) == 0 {
		return &exit.Failure{Code: exit.NotFound, Err: errors.New("the archive has no missing object whose loss is not accepted yet")}
	}
	loss, err := segment.DecodeLoss(found.GetLoss())
	if err != nil {
		return err
	}
	env.Infof("missing objects: %d", found.GetMissingObjects())
	if len(loss.Ranges) == segment.MaxLossRanges {
		env.Infof("one event may not cover them all; run this command again afterward")
	}
	return signing.DoBody(ctx, env, signing.ByAuthority, segment.LossKind, func(*signing.Actor) (interface{ Encode() ([]byte, error) }, error) { return loss, nil })
}
