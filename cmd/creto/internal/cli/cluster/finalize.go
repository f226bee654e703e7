package cluster

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/ledger"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type voterLevelView struct {
	Node    string `json:"node_id"`
	Level   uint32 `json:"supported_level"`
	Version string `json:"version"`
	Error   string `json:"error,omitempty"`
}

func (v voterLevelView) String() string {
	if v.Error != "" {
		return fmt.Sprintf("%s  %s", v.Node, v.Error)
	}
	return fmt.Sprintf("%s  level %d, version %s", v.Node, v.Level, v.Version)
}

type finalizeView struct {
	Active uint32           `json:"active_level"`
	Next   bool             `json:"next_possible"` // every voter knows the level after the active one
	Index  cmdenv.Count     `json:"index"`         // of the act; 0 with --check
	Voters []voterLevelView `json:"voters"`
}

func (f finalizeView) QuietID() string { return fmt.Sprint(f.Active) }

func viewFinalize(r *cretov1.FinalizeResponse) finalizeView {
	v := finalizeView{Active: r.GetActiveLevel(), Next: true, Index: cmdenv.Count(r.GetResult().GetIndex())}
	for _, n := range r.GetVoters() {
		v.Voters = append(v.Voters, voterLevelView{n.GetNodeId(), n.GetSupportedLevel(), n.GetVersion(), n.GetError()})
		v.Next = v.Next && n.GetSupportedLevel() > v.Active
	}
	return v
}

func newClusterFinalizeCmd(env *cmdenv.Env) *cobra.Command {
	var check bool
	c := &cobra.Command{
		Use: "finalize", Short: "Finalize an upgrade by raising the feature level", Args: cmdenv.NoArgs,
		Long: `Raise the active feature level by one. Until then, upgraded nodes behave like the previous version
and can be rolled back. Afterward, binaries that do not support the level cannot run in this
cluster.

The command fails if any voter is unreachable or does not support the next level. Use --check for
a dry run. Requires an admin key (--as or CRETO_ADMIN). The change is recorded in the system log
before it takes effect.`,
		Example: "  creto cluster finalize --check\n  creto cluster finalize --as admin.key",
		RunE: func(c *cobra.Command, _ []string) error {
			if check {
				return leaderCall(c.Context(), env, func(ctx context.Context, cl *creto.Client) error {
					r, err := cretov1.NewMaintenanceServiceClient(cl).Finalize(ctx, &cretov1.FinalizeRequest{})
					if err != nil {
						return err
					}
					return env.PrintObject(viewFinalize(r))
				})
			}
			k, signer, err := env.Signer(c.Context(), cmdenv.ByAdmin)
			if err != nil {
				return err
			}
			return leaderCall(c.Context(), env, func(ctx context.Context, cl *creto.Client) error {
				w, err := env.ActAs(ctx, cl, k, signer)
				if err != nil {
					return err
				}
				rpc := cretov1.NewMaintenanceServiceClient(w.Client)
				r, err := rpc.Finalize(ctx, &cretov1.FinalizeRequest{})
				if err != nil {
					return err
				}
				body, err := (&ledger.FinalizeBody{Level: r.GetActiveLevel() + 1}).Encode()
				if err != nil {
					return err
				}
				s, err := w.Sign(ledger.KindFinalize, body)
				if err != nil {
					return err
				}
				if r, err = rpc.Finalize(ctx, &cretov1.FinalizeRequest{Envelope: s.Message()}); err != nil {
					return err
				}
				res, err := creto.ResultOf(r.GetResult(), "")
				if err != nil {
					return fmt.Errorf("invalid response: %w", err)
				}
				if err := res.Err(); err != nil {
					return err
				}
				return env.PrintObject(viewFinalize(r))
			})
		},
	}
	c.Flags().BoolVar(&check, "check", false, "show each voter's supported level without changing anything")
	return c
}
