package meter

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/meter/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

// shareView is a part of a limit that is kept for one account.
type shareView struct {
	Account string       `json:"account"`
	Amount  cmdenv.Count `json:"amount"`
	Used    cmdenv.Count `json:"used"`
}

func newQuotaShareCmd(env *cmdenv.Env) *cobra.Command {
	var reason string
	c := &cobra.Command{
		Use: "share QUOTA ACCOUNT N", Short: "Reserve part of a quota for one subaccount",
		Long: `Reserve N units of a quota in every period for one direct subaccount. Other accounts cannot use
them. The subaccount can still use the shared remainder. Set N to 0 to remove the share.

Sign as the tenant authority or a tenant admin (--as), or use a delegation that allows quota.set
or quota.share on the account.` + quotaPathHelp + amountHelp,
		Example: `  creto quota share search/tokens/month ranking 200_000`, Args: cmdenv.ExactArgs("QUOTA", "ACCOUNT", "N"),
		RunE: func(c *cobra.Command, args []string) error {
			q, err := parseQuotaPath(c.Context(), env.ResolveAccount, args[0])
			if err != nil {
				return err
			}
			b := kind.ShareBody{Reason: reason}
			if b.For, err = env.ResolveAccount(c.Context(), args[1]); err != nil {
				return err
			}
			share, err := parseAmount("amount", args[2], &b.Amount)
			if err != nil {
				return err
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				if err := q.find(ctx, env, w.Client, w.Tenant()); err != nil {
					return err
				}
				if err := resolveAmounts(ctx, w.Client, w.Tenant(), q.meter, share); err != nil {
					return err
				}
				b.Account, b.Meter, b.Period = q.account, q.meter, q.period
				body, err := b.Encode()
				if err != nil {
					return exit.UsageError(err)
				}
				r, err := w.Do(ctx, kind.Share, body, creto.WithAccount(q.account))
				if err != nil {
					return err
				}
				echoAmounts(ctx, env, w, q.meter, share)
				return env.PrintObject(sharedView{cmdenv.Count(r.Index)})
			})
		},
	}
	cmdenv.ReasonFlag(c, &reason)
	return c
}

type sharedView struct {
	Index cmdenv.Count `json:"index"`
}

func (v sharedView) QuietID() string { return v.Index.String() }
