package meter

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/admin/budgetedit"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/internal/shellword"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// quotaPath names a quota: ACCOUNT/METER/PERIOD. What is left out is found where the account has only one that fits.
type quotaPath struct {
	account nhi.ID
	meter   string
	period  kind.Period
}

func parsePeriod(what, s string) (p kind.Period, last uint8, err error) {
	p, last, ok := kind.ParseSpan(strings.ToLower(s))
	if !ok {
		return 0, 0, exit.UsageError(fmt.Errorf("invalid %s %q: use hour, day, week, month, total, 2h to 32h, or 2d to 32d", what, s))
	}
	return p, last, nil
}

// find completes a path that names a meter or a period of the account's only quota that fits. It
// refuses a missing quota before anybody has to confirm a change.
func (p *quotaPath) find(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant nhi.ID) error {
	r, err := cretov1.NewMeterServiceClient(cl).GetQuota(ctx, &cretov1.GetQuotaRequest{Tenant: tenant[:], Account: p.account[:], Meter: p.meter})
	if err != nil && p.meter != "" && p.period != 0 {
		return nil // a caller who cannot read the quota gets the ledger's answer
	} else if err != nil {
		return err
	}
	var found []string
	for _, k := range r.GetCounters() {
		period, _, _ := kind.ParseSpan(k.GetPeriod())
		if !bytes.Equal(k.GetAccount(), p.account[:]) || p.period != 0 && period != p.period {
			continue
		}
		found = append(found, fmt.Sprintf("%s/%s/%s", p.account, k.GetMeter(), k.GetPeriod()))
		if len(found) == 1 {
			defer func(meter string, period kind.Period) { p.meter, p.period = meter, period }(k.GetMeter(), period)
		}
	}
	if len(found) == 1 {
		return nil
	}
	account := env.Label(names.Account, p.account.String())
	if len(found) == 0 {
		return &exit.Failure{Code: exit.NotFound, Err: fmt.Errorf("account %s has no such quota", account), Hints: []string{"see: creto quota get " + shellword.Quote(account)}}
	}
	return exit.UsageError(fmt.Errorf("account %s has %d quotas", account, len(found)), "choose one: "+env.Label(names.Account, strings.Join(found, ", ")))
}

// raiseFlags are what a raise is about, whoever decides it.
type raiseFlags struct {
	last   time.Duration
	reason string
}

func (o *raiseFlags) add(c *cobra.Command) {
	c.Flags().DurationVar(&o.last, "for", 0, "duration of the raise, at most 2160h")
	c.Flags().StringVar(&o.reason, "reason", "", "reason for the permanent log, which quota get shows; no personal data")
}

func (o *raiseFlags) parse(ctx context.Context, env *cmdenv.Env, args []string) (p quotaPath, by amount, err error) {
	if p, err = parseQuotaPath(ctx, env.ResolveAccount, args[0]); err != nil {
		return p, by, err
	}
	if by, err = parseAmount("amount", strings.TrimPrefix(args[1], "+"), new(uint64)); err != nil {
		return p, by, err
	}
	switch {
	case o.last == 0:
		return p, by, exit.UsageError(errors.New("--for is required"), "example: --for 4h")
	case o.last < time.Second || o.last > kind.MaxRaiseTime || o.last%time.Second != 0:
		return p, by, exit.UsageError(errors.New("--for must be a whole number of seconds between 1s and 2160h"), "example: --for 4h")
	case o.reason == "":
		return p, by, exit.UsageError(errors.New("--reason is required"), "example: --reason 'launch day'")
	}
	return p, by, nil
}

type raisedView struct {
	Index cmdenv.Count   `json:"index"`
	Limit cmdenv.Count   `json:"limit" table:"quantity"`
	Until cmdenv.Instant `json:"until"`
	Meter string         `json:"-"`
}

func (v raisedView) QuietID() string { return v.Index.String() }

func newQuotaRaiseCmd(env *cmdenv.Env) *cobra.Command {
	var o raiseFlags
	c := &cobra.Command{
		Use: "raise QUOTA +N", Short: "Raise a quota temporarily",
		Long: `Raise a quota temporarily. The raise ends after --for, or with "creto quota set --remove raises".
The quotas of parent accounts still apply.

Sign as the tenant authority or a tenant admin (--as), or use a delegation that allows quota.set
or quota.raise on the account. Without that permission, use "creto quota request".` + quotaPathHelp + amountHelp,
		Example: "  creto quota raise bot/tokens/month +200_000 --for 4h --reason 'launch day'",
		Args:    cmdenv.ExactArgs("QUOTA", "+N"),
		RunE: func(c *cobra.Command, args []string) error {
			q, by, err := o.parse(c.Context(), env, args)
			if err != nil {
				return err
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				if err := q.find(ctx, env, w.Client, w.Tenant()); err != nil {
					return err
				}
				if err := resolveAmounts(ctx, w.Client, w.Tenant(), q.meter, by); err != nil {
					return err
				}
				now, err := evidence.LedgerTime(ctx, w.Client)
				if err != nil {
					return err
				}
				if local := time.Now(); local.After(now) { // an idle ledger's time lags
					now = local
				}
				b := kind.RaiseBody{Account: q.account, Meter: q.meter, Period: q.period, By: *by.stored, Until: now.Add(o.last).UnixNano(), Reason: o.reason}
				r := recorder{actor: w}
				if err := budgetedit.Raise(ctx, &r, b); err != nil {
					return invalidAsUsage(err)
				}
				d, err := kind.DecodeRaised(r.result.Detail)
				if err != nil {
					return fmt.Errorf("decode response: %w", err)
				}
				echoAmounts(ctx, env, w, q.meter, by)
				warnOfObstacles(ctx, env, w, limits.Grant{Account: b.Account, Meter: b.Meter, Period: b.Period, By: b.By})
				return env.PrintObject(raisedView{cmdenv.Count(r.result.Index), cmdenv.Count(d.Limit), cmdenv.InstantNs(d.Until), q.meter})
			})
		},
	}
	o.add(c)
	return c
}

func newQuotaRequestCmd(env *cmdenv.Env) *cobra.Command {
	var o raiseFlags
	var wait bool
	c := &cobra.Command{
		Use: "request QUOTA +N", Short: "Request approval for a temporary quota raise",
		Long: `Request approval for a temporary quota raise. The approvers come from the tenant's soft policy
for the action quota.raise, which can test meter, period, by and seconds. After approval, the
requester starts the raise with "creto approval claim".

--wait waits for the decision and then claims the raise. It waits indefinitely unless you pass
--timeout.` + quotaPathHelp + amountHelp,
		Example: "  creto quota request bot/tokens/month +200_000 --for 4h --reason 'launch day' --wait",
		Args:    cmdenv.ExactArgs("QUOTA", "+N"),
		RunE: func(c *cobra.Command, args []string) error {
			q, by, err := o.parse(c.Context(), env, args)
			if err != nil {
				return err
			}
			return signing.Act(c.Context(), env, signing.ByActor, func(ctx context.Context, w *signing.Actor) error {
				if q.meter == "" || q.period == 0 { // otherwise the ledger refuses a missing quota, with its own exit code
					if err := q.find(ctx, env, w.Client, w.Tenant()); err != nil {
						return err
					}
				}
				if err := resolveAmounts(ctx, w.Client, w.Tenant(), q.meter, by); err != nil {
					return err
				}
				// The parameters are permanent, so the requester's words are only in the reasoning.
				p := kind.RaiseParams{Meter: q.meter, Period: q.period, By: *by.stored, For: o.last, Reason: "approved request"}
				r, err := w.RequestApproval(ctx, creto.Request{
					Operation: kind.Raise, Resource: "account:" + q.account.String(), Parameters: p.Map(), Reasoning: o.reason,
				}, creto.WithAccount(q.account))
				if err != nil {
					return err
				}
				echoAmounts(ctx, env, w, q.meter, by)
				if !wait {
					return env.PrintObject(cmdenv.OpenedView{Request: cmdenv.Count(r.Request), ShortCode: r.ShortCode, Deadline: cmdenv.InstantNs(r.Deadline), ActionDigest: cmdenv.HexHash(r.Action.Digest()), Index: cmdenv.Count(r.Result.Index)})
				}
				env.Infof("request %d (%s) is open until %s", r.Request, r.ShortCode, cmdenv.InstantNs(r.Deadline))
				decided, err := cmdenv.Decision(c.Context(), env, w.Client, w.Tenant(), r.Request)
				if err != nil {
					return err
				}
				if err := cmdenv.StateError(decided.GetApproval()); err != nil {
					return err
				}
				claimed, err := w.Claim(c.Context(), r.Request, r.Action.Digest(), creto.WithAccount(q.account))
				if err != nil {
					return err
				}
				return env.PrintObject(cmdenv.ClaimedOf(r.Request, claimed))
			})
		},
	}
	o.add(c)
	c.Flags().Lookup("reason").Usage = "reason, shown to the approvers"
	c.Flags().BoolVar(&wait, "wait", false, "wait for the decision and claim the raise")
	return c
}

type raiseView struct {
	By       cmdenv.Count   `json:"by"`
	Until    cmdenv.Instant `json:"until"`
	Who      string         `json:"who"`
	Reason   string         `json:"reason"`
	Index    cmdenv.Count   `json:"index"`
	Approval cmdenv.Count   `json:"approval_request_id,omitempty"`
}

// sayRaises says beside a table of limits who has raised them, why and until when.
func sayRaises(env *cmdenv.Env, counters []*cretov1.Counter) {
	if env.Settings.Quiet || env.Settings.Output != "table" {
		return
	}
	for _, k := range counters {
		for _, r := range k.GetRaises() {
			env.Infof("the %s quota of %s (%s) is raised by %s until %s, by %s: %s",
				k.GetMeter(), env.Label(names.Account, cmdenv.IDOf(k.GetAccount())), k.GetPeriod(), env.Quantity(k.GetMeter(), r.GetBy()), cmdenv.InstantNs(r.GetUntilNs()), env.Label(names.Identity, cmdenv.IDOf(r.GetWho())), r.GetReason())
		}
	}
}
