package meter

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/meter/kind"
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

func parseQuotaPath(s string) (p quotaPath, err error) {
	parts := strings.Split(s, "/")
	if p.account, err = cmdenv.ParseID("account", parts[0]); err != nil {
		return p, err
	}
	if len(parts) > 1 {
		if p.meter = parts[1]; kind.CheckMeter(p.meter) != nil {
			return p, cmdenv.UsageError(fmt.Errorf("%q is not the name of a meter", p.meter), "a quota is ACCOUNT/METER/PERIOD, such as "+parts[0]+"/tokens/month")
		}
	}
	if len(parts) > 2 {
		if p.period, _, err = parsePeriod("period", parts[2]); err != nil {
			return p, err
		}
	}
	if len(parts) > 3 {
		return p, cmdenv.UsageError(fmt.Errorf("%q is not ACCOUNT/METER/PERIOD", s))
	}
	return p, nil
}

func parsePeriod(what, s string) (p kind.Period, last uint8, err error) {
	p, last, ok := kind.ParseSpan(s)
	if !ok {
		return 0, 0, cmdenv.UsageError(fmt.Errorf("%s %q is not hour, day, week, month or total, nor 2h to 32h or 2d to 32d", what, s))
	}
	return p, last, nil
}

// find completes a path that names a meter or a period of the account's only quota that fits.
func (p *quotaPath) find(ctx context.Context, cl *creto.Client, tenant nhi.ID) error {
	if p.meter != "" && p.period != 0 {
		return nil
	}
	r, err := cretov1.NewMeterServiceClient(cl).GetQuota(ctx, &cretov1.GetQuotaRequest{Tenant: tenant[:], Account: p.account[:], Meter: p.meter})
	if err != nil {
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
	switch len(found) {
	case 0:
		return &cmdenv.Failure{Code: cmdenv.ExitNotFound, Err: fmt.Errorf("account %s has no such quota", p.account), Hints: []string{"see: creto quota get " + p.account.String()}}
	case 1:
		return nil
	}
	return cmdenv.UsageError(fmt.Errorf("account %s has %d quotas", p.account, len(found)), "name one: "+strings.Join(found, ", "))
}

// raiseFlags are what a raise is about, whoever decides it.
type raiseFlags struct {
	last   time.Duration
	reason string
}

func (o *raiseFlags) add(c *cobra.Command) {
	c.Flags().DurationVar(&o.last, "for", 0, "how long, up to 2160h; then the limit is what it was")
	c.Flags().StringVar(&o.reason, "reason", "", "why; it stands in the log and beside the limit")
}

func (o *raiseFlags) parse(args []string) (p quotaPath, by uint64, err error) {
	if p, err = parseQuotaPath(args[0]); err != nil {
		return p, 0, err
	}
	if by, err = cmdenv.ParseAmount("amount", strings.TrimPrefix(args[1], "+")); err != nil {
		return p, 0, err
	}
	switch {
	case o.last < time.Second || o.last > kind.MaxRaiseTime || o.last%time.Second != 0:
		return p, 0, cmdenv.UsageError(errors.New("--for is not whole seconds up to 2160h"), "such as --for 4h")
	case o.reason == "":
		return p, 0, cmdenv.UsageError(errors.New("no reason"), "say why with --reason")
	}
	return p, by, nil
}

type raisedView struct {
	Index cmdenv.Count   `json:"index"`
	Limit cmdenv.Count   `json:"limit"`
	Until cmdenv.Instant `json:"until"`
}

func (v raisedView) QuietID() string { return v.Index.String() }

func newQuotaRaiseCmd(env *cmdenv.Env) *cobra.Command {
	var o raiseFlags
	c := &cobra.Command{
		Use: "raise QUOTA +N", Short: "Raise a limit for a time",
		Long: `Raise a limit for a time. It falls back by itself, and at once if the limit is set anew. Accounts above keep their own limits.

QUOTA is ACCOUNT/METER/PERIOD; ACCOUNT alone is enough if it has one quota. Signed by the tenant's authority (--as), or under a link
that allows quota.set or quota.raise on the account. Who may not asks: creto quota request.`,
		Example: "  creto quota raise ACCOUNT/tokens/month +200_000 --for 4h --reason 'launch day'",
		Args:    cmdenv.ExactArgs("QUOTA", "+N"),
		RunE: func(c *cobra.Command, args []string) error {
			q, by, err := o.parse(args)
			if err != nil {
				return err
			}
			return env.Act(c.Context(), cmdenv.ByAuthority, func(ctx context.Context, w *cmdenv.Actor) error {
				if err := q.find(ctx, w.Client, w.Tenant()); err != nil {
					return err
				}
				b := kind.RaiseBody{Account: q.account, Meter: q.meter, Period: q.period, By: by, Until: time.Now().Add(o.last).UnixNano(), Reason: o.reason}
				body, err := b.Encode()
				if err != nil {
					return cmdenv.UsageError(err)
				}
				r, err := w.Do(ctx, kind.Raise, body, creto.WithAccount(q.account))
				if err != nil {
					return err
				}
				d, err := kind.DecodeRaised(r.Detail)
				if err != nil {
					return fmt.Errorf("read answer: %w", err)
				}
				return env.PrintObject(raisedView{cmdenv.Count(r.Index), cmdenv.Count(d.Limit), cmdenv.InstantNs(d.Until)})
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
		Use: "request QUOTA +N", Short: "Ask people to raise a limit for a time",
		Long: `Ask people to raise a limit for a time. Who decides is said by the tenant's policy: a soft one about the action quota.raise, which
knows meter, period, by and seconds. Who asked takes the raise with "creto approval claim"; its time begins then, and it ends by itself.

--wait waits for the decision, as long as that takes or for --timeout if it is given, and takes the raise.`,
		Example: "  creto quota request ACCOUNT/tokens/month +200_000 --for 4h --reason 'launch day' --wait",
		Args:    cmdenv.ExactArgs("QUOTA", "+N"),
		RunE: func(c *cobra.Command, args []string) error {
			q, by, err := o.parse(args)
			if err != nil {
				return err
			}
			return env.Act(c.Context(), cmdenv.ByActor, func(ctx context.Context, w *cmdenv.Actor) error {
				if err := q.find(ctx, w.Client, w.Tenant()); err != nil {
					return err
				}
				p := kind.RaiseParams{Meter: q.meter, Period: q.period, By: by, For: o.last, Reason: o.reason}
				r, err := w.RequestApproval(ctx, creto.Request{
					Operation: kind.Raise, Resource: "account:" + q.account.String(), Parameters: p.Map(), Reasoning: o.reason,
				}, creto.WithAccount(q.account))
				if err != nil {
					return err
				}
				if !wait {
					return env.PrintObject(cmdenv.OpenedView{Request: cmdenv.Count(r.Request), ShortCode: r.ShortCode, Deadline: cmdenv.InstantNs(r.Deadline), ActionDigest: cmdenv.HexHash(r.Action.Digest()), Index: cmdenv.Count(r.Result.Index)})
				}
				env.Infof("request %d (%s) is open until %s", r.Request, r.ShortCode, cmdenv.InstantNs(r.Deadline))
				decided, err := env.Decision(c.Context(), w.Client, w.Tenant(), r.Request)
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
	c.Flags().BoolVar(&wait, "wait", false, "wait for the decision, and take the raise")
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
			env.Infof("the limit of %s at %s for a %s is raised by %d until %s, by %s: %s",
				k.GetMeter(), cmdenv.IDOf(k.GetAccount()), k.GetPeriod(), r.GetBy(), cmdenv.InstantNs(r.GetUntilNs()), cmdenv.IDOf(r.GetWho()), r.GetReason())
		}
	}
}
