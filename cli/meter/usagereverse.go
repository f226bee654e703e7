package meter

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/meter/kind"
)

// reversalView is a report that was taken back. JSON names are a contract.
type reversalView struct {
	Index      cmdenv.Count            `json:"index"`
	Reverses   cmdenv.Count            `json:"reverses"`
	Account    string                  `json:"account" table:"account"`
	Quantities map[string]cmdenv.Count `json:"quantities"`
	Counters   cmdenv.Count            `json:"counters"` // of quotas and budgets, that got units back
}

func (v reversalView) QuietID() string { return v.Index.String() }

func newUsageReverseCmd(env *cmdenv.Env) *cobra.Command {
	var reason string
	c := &cobra.Command{
		Use: "reverse INDEX", Short: "Reverse an incorrect usage event",
		Long: `Reverse the usage event at log index INDEX. An event is reversed in full and only once; both
entries stay in the log. The usage is removed from totals, meters and costs, and returned to the
quotas of its period. If the usage is already invoiced, the customer's next invoice refunds it.

To correct an amount, reverse the event and record the right amount under a new ID.

Sign as the tenant authority or a tenant admin (--as), or use a delegation that explicitly lists
usage.reverse on the root account.`,
		Example: "  creto event list --kind usage --from 1h\n  creto usage reverse 4711 --reason 'bytes were reported as tokens'",
		Args:    cmdenv.ExactArgs("INDEX"),
		RunE: func(c *cobra.Command, args []string) error {
			index, err := cmdenv.ParseIndex("leaf", args[0])
			if err != nil {
				return err
			}
			if err := (&kind.ReverseBody{Index: index, Reason: reason}).Check(); err != nil {
				return exit.UsageError(err, "give a reason with --reason")
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				r, err := w.Reverse(ctx, index, reason)
				if err != nil {
					return err
				}
				for _, k := range r.Kept {
					env.Infof("warning: the %s counter (%s) of %s is unchanged because its quota was set or corrected after the event; add units with `creto quota grant`",
						k.Meter, k.Period, cmp.Or(env.Label(names.Account, cmdenv.IDOf(k.Account[:])), "a delegation"))
				}
				v := reversalView{cmdenv.Count(r.Index), cmdenv.Count(index), r.Account.String(), make(map[string]cmdenv.Count), cmdenv.Count(r.Counters)}
				for _, q := range r.Quantities {
					v.Quantities[q.Meter] = cmdenv.Count(q.N)
				}
				return env.PrintObject(v)
			})
		},
	}
	c.Flags().StringVar(&reason, "reason", "", "reason, recorded permanently in the log; do not include personal data")
	return c
}
