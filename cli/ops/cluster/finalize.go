package cluster

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/signing"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/setup/finalize"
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
	Index  cmdenv.Count     `json:"index"`         // of the last act; 0 with --check
	Voters []voterLevelView `json:"voters"`
}

func (f finalizeView) QuietID() string { return fmt.Sprint(f.Active) }

func viewFinalize(r *cretov1.FinalizeResponse) finalizeView {
	v := finalizeView{Active: r.GetActiveLevel(), Next: commonLevel(r.GetVoters()) > r.GetActiveLevel(), Index: cmdenv.Count(r.GetResult().GetIndex())}
	for _, n := range r.GetVoters() {
		v.Voters = append(v.Voters, voterLevelView{n.GetNodeId(), n.GetSupportedLevel(), n.GetVersion(), n.GetError()})
	}
	return v
}

// commonLevel returns the highest level that every voter supports, or 0 if one does not answer.
func commonLevel(voters []*cretov1.VoterLevel) (common uint32) {
	for i, v := range voters {
		if i == 0 || v.GetSupportedLevel() < common {
			common = v.GetSupportedLevel()
		}
	}
	return common
}

func newClusterFinalizeCmd(env *cmdenv.Env) *cobra.Command {
	var check bool
	c := &cobra.Command{
		Use: "finalize", Short: "Finalize an upgrade by raising the feature level", Args: cmdenv.NoArgs,
		Long: `Raise the active feature level to the highest that every voter supports. Until then, upgraded nodes
can be rolled back. Afterward, binaries that do not support the level cannot run in this cluster.
Below level 8, an upgraded node serves no clients.

The command fails if any voter is unreachable or does not support the next level. Use --check for
a dry run, which exits with code 9 if a voter does not answer. Requires an admin key (--as or
CRETO_ADMIN). The change is recorded in the system log before it takes effect.`,
		Example: "  creto cluster finalize --check\n  creto cluster finalize --as admin.key",
		RunE: func(c *cobra.Command, _ []string) error {
			if check {
				return leaderCall(c.Context(), env, func(ctx context.Context, cl *creto.Client) error {
					r, err := cretov1.NewMaintenanceServiceClient(cl).Finalize(ctx, &cretov1.FinalizeRequest{})
					if err != nil {
						return err
					}
					for _, v := range r.GetVoters() {
						if v.GetError() != "" {
							env.Incomplete("the level of %s is unknown: %s", v.GetNodeId(), v.GetError())
						}
					}
					return env.PrintObject(viewFinalize(r))
				})
			}
			k, signer, err := signing.Signer(c.Context(), env, signing.ByAdmin)
			if err != nil {
				return err
			}
			return leaderCall(c.Context(), env, func(ctx context.Context, cl *creto.Client) error {
				w, err := signing.ActAs(ctx, env, cl, k, signer)
				if err != nil {
					return err
				}
				r, err := cretov1.NewMaintenanceServiceClient(w.Client).Finalize(ctx, &cretov1.FinalizeRequest{})
				if err != nil {
					return err
				}
				// If no level is possible, the leader's refusal of the next one says why.
				target := max(commonLevel(r.GetVoters()), r.GetActiveLevel()+1)
				if r, err = finalize.Raise(ctx, w.Client, w.Agent, r.GetActiveLevel(), target); err != nil {
					return err
				}
				return env.PrintObject(viewFinalize(r))
			})
		},
	}
	c.Flags().BoolVar(&check, "check", false, "show each voter's supported level without changing anything")
	return c
}
