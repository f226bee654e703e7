package meter

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/meter/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

type creditView struct {
	Index    cmdenv.Count   `json:"index"`
	Amount   cmdenv.Count   `json:"amount"`
	Left     cmdenv.Count   `json:"left"`
	Expires  cmdenv.Instant `json:"expires,omitzero"`
	Priority uint32         `json:"priority"`
	Who      string         `json:"who"`
}

type creditedView struct {
	Index cmdenv.Count `json:"index"`
	Left  cmdenv.Count `json:"left"`
}

func (v creditedView) QuietID() string { return v.Index.String() }

func newQuotaGrantCmd(env *cmdenv.Env) *cobra.Command {
	var o struct {
		expires, reason string
		priority        uint8
		void            uint64
	}
	c := &cobra.Command{
		Use: "grant QUOTA +N", Short: "Grant extra units on top of a quota",
		Long: `Grant extra units, such as a prepaid package. Grants are used after the period's limit is
exhausted: lowest --priority first, then earliest expiry, then oldest. Unused units carry over
to later periods. --void cancels the remainder of an earlier grant.

Sign as the tenant authority or a tenant admin (--as), or use a delegation that allows quota.set
or quota.grant on the account.` + quotaPathHelp + amountHelp,
		Example: `  creto quota grant bot/tokens/month +500_000 --expires 2027-01-01 --reason 'order 17'
  creto quota grant bot/tokens/month --void 120 --reason 'order 17 was cancelled'`,
		Args: func(_ *cobra.Command, args []string) error {
			if want := 2; len(args) == want || o.void != 0 && len(args) == want-1 {
				return nil
			}
			return exit.UsageError(errors.New("expected QUOTA +N, or QUOTA --void INDEX"), "see: creto quota grant --help")
		},
		RunE: func(c *cobra.Command, args []string) error {
			q, err := parseQuotaPath(c.Context(), env.ResolveAccount, args[0])
			if err != nil {
				return err
			}
			b := kind.CreditBody{Priority: o.priority, Reason: o.reason, Void: o.void}
			var amounts []amount
			if len(args) == 2 {
				a, err := parseAmount("amount", strings.TrimPrefix(args[1], "+"), &b.Amount)
				if err != nil {
					return err
				}
				amounts = append(amounts, a)
			}
			if o.expires != "" {
				t, err := parseEnd("--expires", o.expires, time.Now())
				if err != nil {
					return err
				}
				b.Expires = t.UnixNano()
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				if err := q.find(ctx, env, w.Client, w.Tenant()); err != nil {
					return err
				}
				if err := resolveAmounts(ctx, w.Client, w.Tenant(), q.meter, amounts...); err != nil {
					return err
				}
				b.Account, b.Meter, b.Period = q.account, q.meter, q.period
				body, err := b.Encode()
				if err != nil {
					return exit.UsageError(err)
				}
				r, err := w.Do(ctx, kind.Credit, body, creto.WithAccount(q.account))
				if err != nil {
					return err
				}
				d, err := kind.DecodeCredited(r.Detail)
				if err != nil {
					return fmt.Errorf("decode response: %w", err)
				}
				echoAmounts(ctx, env, w, q.meter, amounts...)
				return env.PrintObject(creditedView{cmdenv.Count(r.Index), cmdenv.Count(d.Left)})
			})
		},
	}
	f := c.Flags()
	f.StringVar(&o.expires, "expires", "", "expiry: an RFC 3339 time, a date, or a duration such as 720h (default: never)")
	f.Uint8Var(&o.priority, "priority", 0, "order of use; the lowest is used first")
	f.Uint64Var(&o.void, "void", 0, "cancel the remainder of the grant at this log index")
	f.StringVar(&o.reason, "reason", "", "reason, recorded in the log")
	return c
}

// parseEnd parses a time that lies ahead: RFC 3339, a date (UTC), or a duration from now on.
func parseEnd(what, s string, now time.Time) (time.Time, error) {
	if d, err := time.ParseDuration(s); err == nil && d > 0 {
		return now.Add(d), nil
	}
	for _, layout := range []string{time.RFC3339Nano, time.DateOnly} {
		if t, err := time.Parse(layout, s); err == nil && t.After(now) {
			return t, nil
		}
	}
	return time.Time{}, exit.UsageError(fmt.Errorf("%s %q is not a future time", what, s), "use a time (2027-01-01T08:00:00Z), a date (2027-01-01) or a duration (720h)")
}
