package meter

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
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
		Use: "grant QUOTA +N", Short: "Give units on top of a limit",
		Long: `Give units on top of a limit, such as those of a package that was bought. They are used once the limit of the period is used up: the
lowest --priority first, then what expires first, then what was given first. What is left outlives the period.

--void INDEX takes back what is left of an earlier one. QUOTA is ACCOUNT/METER/PERIOD; ACCOUNT alone is enough if it has one quota.
Signed by the tenant's authority (--as), or under a link that allows quota.set or quota.grant on the account.`,
		Example: `  creto quota grant ACCOUNT/tokens/month +500_000 --expires 2027-01-01 --reason 'order 17'
  creto quota grant ACCOUNT/tokens/month --void 120 --reason 'order 17 was cancelled'`,
		Args: func(_ *cobra.Command, args []string) error {
			if want := 2; len(args) == want || o.void != 0 && len(args) == want-1 {
				return nil
			}
			return cmdenv.UsageError(errors.New("give QUOTA and +N, or QUOTA and --void INDEX"), "creto quota grant --help has examples")
		},
		RunE: func(c *cobra.Command, args []string) error {
			q, err := parseQuotaPath(args[0])
			if err != nil {
				return err
			}
			b := kind.CreditBody{Priority: o.priority, Reason: o.reason, Void: o.void}
			if len(args) == 2 {
				if b.Amount, err = cmdenv.ParseAmount("amount", strings.TrimPrefix(args[1], "+")); err != nil {
					return err
				}
			}
			if o.expires != "" {
				t, err := parseEnd("--expires", o.expires, time.Now())
				if err != nil {
					return err
				}
				b.Expires = t.UnixNano()
			}
			return env.Act(c.Context(), cmdenv.ByAuthority, func(ctx context.Context, w *cmdenv.Actor) error {
				if err := q.find(ctx, w.Client, w.Tenant()); err != nil {
					return err
				}
				b.Account, b.Meter, b.Period = q.account, q.meter, q.period
				body, err := b.Encode()
				if err != nil {
					return cmdenv.UsageError(err)
				}
				r, err := w.Do(ctx, kind.Credit, body, creto.WithAccount(q.account))
				if err != nil {
					return err
				}
				d, err := kind.DecodeCredited(r.Detail)
				if err != nil {
					return fmt.Errorf("read answer: %w", err)
				}
				return env.PrintObject(creditedView{cmdenv.Count(r.Index), cmdenv.Count(d.Left)})
			})
		},
	}
	f := c.Flags()
	f.StringVar(&o.expires, "expires", "", "when what is left of it is gone: RFC 3339, a date, or after how long, as 720h (default: never)")
	f.Uint8Var(&o.priority, "priority", 0, "the lowest is used first")
	f.Uint64Var(&o.void, "void", 0, "instead: take back what is left of the one that this leaf gave")
	f.StringVar(&o.reason, "reason", "", "why; it stands in the log")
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
	return time.Time{}, cmdenv.UsageError(fmt.Errorf("%s %q is no time ahead", what, s), "2027-01-01T08:00:00Z, 2027-01-01, or after how long: 720h")
}
