package main

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/meter/kind"
)

// reversalView is a report that was taken back. JSON names are a contract.
type reversalView struct {
	Index      count            `json:"index"`
	Reverses   count            `json:"reverses"`
	Account    string           `json:"account"`
	Quantities map[string]count `json:"quantities"`
	Counters   count            `json:"counters"` // of quotas and budgets, that got units back
}

func (v reversalView) quietID() string { return v.Index.String() }

func (a *app) usageReverseCmd() *cobra.Command {
	var reason string
	c := &cobra.Command{
		Use: "reverse INDEX", Short: "Take back one wrong report of usage",
		Long: `Take back what the leaf at INDEX reports as used: all of it, and once. Both leaves stay in the log. The report leaves the sums, meters and costs
of its time, and its units return to the quotas of its period. If its period has ended, the customer's next invoice has an adjustment
("creto invoice make --adjust"). To correct an amount, reverse the report and send the right one under a new id.

Signed by the tenant's authority (--as), or under a link that names usage.reverse on the tenant's root account.`,
		Example: "  creto event list --kind usage --from 1h\n  creto usage reverse 4711 --reason 'bytes were reported as tokens'",
		Args:    exactly("INDEX"),
		RunE: func(c *cobra.Command, args []string) error {
			index, err := parseIndex("leaf", args[0])
			if err != nil {
				return err
			}
			if err := (&kind.ReverseBody{Index: index, Reason: reason}).Check(); err != nil {
				return usageError(err, "say why with --reason")
			}
			return a.act(c.Context(), byAuthority, func(ctx context.Context, w *actor) error {
				r, err := w.Reverse(ctx, index, reason)
				if err != nil {
					return err
				}
				for _, k := range r.Kept {
					a.say("caution: the counter of %s (%s) at %s stays as it is: its quota was set, or it was corrected, after the report. `creto quota grant` makes room",
						k.Meter, k.Period, cmp.Or(idOf(k.Account[:]), "a link"))
				}
				v := reversalView{count(r.Index), count(index), r.Account.String(), make(map[string]count), count(r.Counters)}
				for _, q := range r.Quantities {
					v.Quantities[q.Meter] = count(q.N)
				}
				return a.object(v)
			})
		},
	}
	c.Flags().StringVar(&reason, "reason", "", "why; stays on the ledger for ever, so name no people")
	return c
}
