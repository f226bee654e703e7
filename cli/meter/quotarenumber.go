package meter

import (
	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/canon"
)

func newQuotaRenumberCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "renumber", Short: "Give new leases IDs that no restore reuses",
		Long: `By default, the ID of a lease or reservation is its log index. A restore reuses the indexes of
lost events, so the late settlement of a lost lease can charge a new one.

After this command, the tenant's new leases get IDs that no earlier lease had, also after each later
restore or recovery. Open leases keep theirs. Run it at any time before agents resume. A repeat
changes nothing.

It cannot be undone. Do not run it if a program fetches events or proofs by a reservation's ID.

Log in as a tenant admin, or sign as the tenant authority or a tenant admin (--as).`,
		Example: "  creto quota renumber",
		Args:    cmdenv.ExactArgs(),
		RunE: func(c *cobra.Command, _ []string) error {
			return signing.Do(c.Context(), env, signing.ByAuthority, kind.Renumber, canon.MustMarshal(struct{}{}))
		},
	}
}
