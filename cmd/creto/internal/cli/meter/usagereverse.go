package meter

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/meter/kind"
)

// reversalView is a report that was taken back. JSON names are a contract.
type reversalView struct {
	Index      cmdenv.Count            `json:"index"`
	Reverses   cmdenv.Count            `json:"reverses"`
	Account    string                  `json:"account"`
	Quantities map[string]cmdenv.Count `json:"quantities"`
	Counters   cmdenv.Count            `json:"counters"` // of quotas and budgets, that got units back
}

func (v reversalView) QuietID() string { return v.Index.String() }

func newUsageReverseCmd(env *cmdenv.Env) *cobra.Command {
	var reason string
	c := &cobra.Command{
		Use: "reverse INDEX", Short: "Take back one wrong report of usage",
		Long: `Take back what the leaf at INDEX reports as used: all of it, and once. Both leaves stay in the log. The report leaves the sums, meters and costs
of its time, and its units return to the quotas of its period. If its period has ended, the customer's next invoice has an adjustment
("creto invoice make --adjust"). To correct an amount, reverse the report and send the right one under a new id.

Signed by the tenant's authority (--as), or under a link that names usage.reverse on the tenant's root account.`,
		Example: "  creto event list --kind usage --from 1h\n  creto usage reverse 4711 --reason 'bytes were reported as tokens'",
		Args:    cmdenv.ExactArgs("INDEX"),
		RunE: func(c *cobra.Command, args []string) error {
			index, err := cmdenv.ParseIndex("leaf", args[0])
			if err != nil {
				return err
			}
			if err := (&kind.ReverseBody{Index: index, Reason: reason}).Check(); err != nil {
				return cmdenv.UsageError(err, "say why with --reason")
			}
			return env.Act(c.Context(), cmdenv.ByAuthority, func(ctx context.Context, w *cmdenv.Actor) error {
				r, err := w.Reverse(ctx, index, reason)
				if err != nil {
					return err
				}
				for _, k := range r.Kept {
					env.Infof("caution: the counter of %s (%s) at %s stays as it is: its quota was set, or it was corrected, after the report. `creto quota grant` makes room",
						k.Meter, k.Period, cmp.Or(cmdenv.IDOf(k.Account[:]), "a link"))
				}
				v := reversalView{cmdenv.Count(r.Index), cmdenv.Count(index), r.Account.String(), make(map[string]cmdenv.Count), cmdenv.Count(r.Counters)}
				for _, q := range r.Quantities {
					v.Quantities[q.Meter] = cmdenv.Count(q.N)
				}
				return env.PrintObject(v)
			})
		},
	}
	c.Flags().StringVar(&reason, "reason", "", "why; stays on the ledger for ever, so name no people")
	return c
}
