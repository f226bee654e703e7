package meter

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/internal/shellword"
	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type correctedView struct {
	Index   cmdenv.Count `json:"index"`
	Charged cmdenv.Count `json:"charged"`
	Open    cmdenv.Count `json:"open"`
	Excess  cmdenv.Count `json:"excess"`
	Over    cmdenv.Count `json:"over"`
}

func (c correctedView) QuietID() string { return c.Index.String() }

func newQuotaCorrectCmd(env *cmdenv.Env) *cobra.Command {
	var o struct{ period, start, excess, over, reason string }
	c := &cobra.Command{
		Use: "correct ACCOUNT METER", Short: "Reverse incorrect overage",
		Long: `Reduce the EXCESS or OVER amount that "creto quota get" shows. Reducing --excess frees quota.
Reducing --over only lowers the bill. The reason is recorded in the log.

Sign as the tenant authority or a tenant admin (--as), or as the identity that set the quota.` + amountHelp,
		Example: "  creto quota correct bot tokens --period total --over 9_000 --reason 'stolen key, see case 12'",
		Args:    cmdenv.ExactArgs("ACCOUNT", "METER"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := env.ResolveAccount(c.Context(), args[0])
			if err != nil {
				return err
			}
			b := kind.CorrectBody{Account: id, Meter: args[1], Reason: o.reason}
			if b.Period, _, err = parsePeriod("--period", o.period); err != nil {
				return err
			}
			var amounts []amount
			for _, n := range []struct {
				flag, text string
				to         *uint64
			}{{"--excess", o.excess, &b.Excess}, {"--over", o.over, &b.Over}} {
				if n.text == "" {
					continue
				}
				// A counter that has overflowed shows 2^64−1, which no limit can be.
				if *n.to, err = strconv.ParseUint(strings.ReplaceAll(n.text, "_", ""), 10, 64); err == nil && *n.to > kind.MaxAmount {
					continue
				}
				a, err := parseAmount(n.flag, n.text, n.to)
				if err != nil {
					return err
				}
				amounts = append(amounts, a)
			}
			if o.start != "" {
				t, err := time.Parse(time.RFC3339Nano, o.start)
				if err != nil {
					return exit.UsageError(fmt.Errorf("--start %q is not an RFC 3339 time", o.start))
				}
				b.Start = t.UnixNano()
			}
			if err := b.Check(); err != nil && !slices.ContainsFunc(amounts, inUnit) {
				return exit.UsageError(err)
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				if err := resolveAmounts(ctx, w.Client, w.Tenant(), b.Meter, amounts...); err != nil {
					return err
				}
				if o.start == "" {
					if b.Start, err = periodStart(ctx, env, w, &b); err != nil {
						return err
					}
				}
				body, err := b.Encode()
				if err != nil {
					return exit.UsageError(err)
				}
				r, err := w.Do(ctx, kind.Correct, body, creto.WithAccount(id))
				if err != nil {
					return err
				}
				k, err := kind.DecodeCorrected(r.Detail)
				if err != nil {
					return fmt.Errorf("decode response: %w", err)
				}
				return env.PrintObject(correctedView{cmdenv.Count(r.Index), cmdenv.Count(k.Charged), cmdenv.Count(k.Open), cmdenv.Count(k.Excess), cmdenv.Count(k.Over)})
			})
		},
	}
	f := c.Flags()
	f.StringVar(&o.period, "period", "month", "hour, day, week, month, total, or a rolling window such as 24h or 7d")
	cmdenv.OneOf(c, "period", cmdenv.Periods...)
	f.StringVar(&o.start, "start", "", "start of the period, as shown by quota get -o json (default: the current period)")
	f.StringVar(&o.excess, "excess", "", "amount to subtract from EXCESS, which counts against the quota")
	f.StringVar(&o.over, "over", "", "amount to subtract from OVER, which does not count against the quota")
	f.StringVar(&o.reason, "reason", "", "reason, recorded in the log")
	return c
}

// periodStart asks when the current period of a counter began.
func periodStart(ctx context.Context, env *cmdenv.Env, w *signing.Actor, b *kind.CorrectBody) (int64, error) {
	tenant := w.Tenant()
	r, err := cretov1.NewMeterServiceClient(w.Client).GetQuota(ctx, &cretov1.GetQuotaRequest{Tenant: tenant[:], Account: b.Account[:], Meter: b.Meter})
	if err != nil {
		return 0, err
	}
	for _, k := range r.GetCounters() {
		period, _, _ := kind.ParseSpan(k.GetPeriod())
		if bytes.Equal(k.GetAccount(), b.Account[:]) && period == b.Period {
			return k.GetPeriodStartNs(), nil
		}
	}
	account := env.Label(names.Account, b.Account.String())
	return 0, &exit.Failure{
		Code: exit.NotFound, Err: fmt.Errorf("account %s has no %s quota with period %s", account, b.Meter, b.Period),
		Hints: []string{"see: creto quota get " + shellword.Quote(account)},
	}
}
