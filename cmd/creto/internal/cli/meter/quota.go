package meter

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type counterView struct {
	Account   string         `json:"account,omitempty"`
	Link      string         `json:"link_id,omitempty" table:"-"`
	Meter     string         `json:"meter"`
	Period    string         `json:"period"`
	Mode      string         `json:"mode"`
	Limit     cmdenv.Count   `json:"limit"`
	LimitSet  cmdenv.Count   `json:"limit_set" table:"-"`
	Charged   cmdenv.Count   `json:"charged"`
	Open      cmdenv.Count   `json:"open"`
	Excess    cmdenv.Count   `json:"excess"`
	Over      cmdenv.Count   `json:"over"`
	Remaining cmdenv.Count   `json:"remaining"`
	Start     cmdenv.Instant `json:"period_start" table:"-"`
	ResetsAt  cmdenv.Instant `json:"resets_at"`

	Carried cmdenv.Count  `json:"carried,omitempty" table:"-"`
	Earlier cmdenv.Count  `json:"earlier,omitempty" table:"-"`
	Burst   cmdenv.Count  `json:"burst,omitempty" table:"-"`
	Each    *cmdenv.Count `json:"each,omitempty" table:"-"`
	Beyond  cmdenv.Count  `json:"beyond,omitempty" table:"-"`
	Raises  []raiseView   `json:"raises,omitempty" table:"-"`
	Credits []creditView  `json:"credits,omitempty" table:"-"`
	Shares  []shareView   `json:"shares,omitempty" table:"-"`
}

func (c counterView) QuietID() string { return c.Remaining.String() }

func counterOf(p *cretov1.Counter) counterView {
	v := counterView{
		Account: cmdenv.IDOf(p.GetAccount()), Link: cmdenv.HashOf(p.GetLinkId()), Meter: p.GetMeter(), Period: p.GetPeriod(), Mode: p.GetMode(),
		Limit: cmdenv.Count(p.GetLimit()), LimitSet: cmdenv.Count(p.GetLimitSet()), Charged: cmdenv.Count(p.GetCharged()), Open: cmdenv.Count(p.GetOpen()), Excess: cmdenv.Count(p.GetExcess()), Over: cmdenv.Count(p.GetOver()),
		Remaining: cmdenv.Count(p.GetRemaining()), Start: cmdenv.InstantNs(p.GetPeriodStartNs()), ResetsAt: cmdenv.InstantNs(p.GetResetsAtNs()),
	}
	v.Carried, v.Earlier, v.Burst, v.Beyond = cmdenv.Count(p.GetCarried()), cmdenv.Count(p.GetEarlier()), cmdenv.Count(p.GetBurst()), cmdenv.Count(p.GetBeyond())
	if p.Each != nil {
		each := cmdenv.Count(p.GetEach())
		v.Each = &each
	}
	for _, k := range p.GetCredits() {
		v.Credits = append(v.Credits, creditView{
			cmdenv.Count(k.GetIndex()), cmdenv.Count(k.GetAmount()), cmdenv.Count(k.GetLeft()), cmdenv.InstantNs(k.GetExpiresNs()), k.GetPriority(), cmdenv.IDOf(k.GetWho()),
		})
	}
	for _, s := range p.GetShares() {
		v.Shares = append(v.Shares, shareView{cmdenv.IDOf(s.GetAccount()), cmdenv.Count(s.GetAmount()), cmdenv.Count(s.GetUsed())})
	}
	for _, r := range p.GetRaises() {
		v.Raises = append(v.Raises, raiseView{
			cmdenv.Count(r.GetBy()), cmdenv.InstantNs(r.GetUntilNs()), cmdenv.IDOf(r.GetWho()), r.GetReason(), cmdenv.Count(r.GetIndex()), cmdenv.Count(r.GetApprovalRequestId()),
		})
	}
	return v
}

type leaseView struct {
	Lease   cmdenv.Count   `json:"lease_id"`
	Meter   string         `json:"meter"`
	Granted cmdenv.Count   `json:"granted"`
	Expires cmdenv.Instant `json:"expires"`
	Index   cmdenv.Count   `json:"index"`
}

func (l leaseView) QuietID() string { return l.Lease.String() }

type closedView struct {
	Lease    cmdenv.Count `json:"lease_id"`
	Settled  cmdenv.Count `json:"settled"`
	Returned cmdenv.Count `json:"returned"`
	Over     cmdenv.Count `json:"over"`
}

func (c closedView) QuietID() string { return c.Lease.String() }

func NewQuotaCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("quota", "Limits, and leases on what is left of them",
		`A quota limits a meter at an account, and everything below it, for a period. A lease sets an amount aside for one holder to
spend without asking again.`,
		env.CompleteFirst(newQuotaSetCmd(env), cmdenv.CompleteAccounts), env.CompleteFirst(newQuotaGetCmd(env), cmdenv.CompleteAccounts), env.CompleteFirst(newQuotaWatchCmd(env), cmdenv.CompleteAccounts),
		env.CompleteFirst(newQuotaRaiseCmd(env), cmdenv.CompleteAccounts), env.CompleteFirst(newQuotaRequestCmd(env), cmdenv.CompleteAccounts),
		env.CompleteFirst(newQuotaGrantCmd(env), cmdenv.CompleteAccounts), env.CompleteFirst(newQuotaShareCmd(env), cmdenv.CompleteAccounts),
		newQuotaReserveCmd(env), newQuotaSettleCmd(env), newQuotaCloseCmd(env),
		env.CompleteFirst(newQuotaCorrectCmd(env), cmdenv.CompleteAccounts))
}

func newQuotaSetCmd(env *cmdenv.Env) *cobra.Command {
	var o struct {
		period, mode, until, each, burst, carry, carryLeast, beyond, reason string
		anchor                                                              uint8
		thresholds                                                          []uint
	}
	c := &cobra.Command{
		Use: "set ACCOUNT METER LIMIT", Short: "Set the limit of a meter at an account",
		Long: `Set the limit of a meter at an account for a period. It counts from its own leaf on; set anew, its counters go on.

Periods follow the tenant's time zone. 24h and 7d are the last 24 hours and the last 7 days: they move on with every hour or day.

Modes: block refuses what does not fit; overage and notify let it pass and count it as excess; observe records what would have
been refused; throttle takes the limit for a rate, and says when to try again.

Accounts below share the limit, each within its own. With --each every account right below has that much for itself unless it has a
quota of its own; with --each 0 it then gets nothing. Signed by the tenant's authority (--as), or under a link that allows quota.set on the account.`,
		Example: `  creto quota set ACCOUNT tokens 1_000_000 --period month --threshold 80 --threshold 100
  creto quota set ACCOUNT tokens 50_000 --period 24h --each 5_000
  creto quota set ACCOUNT calls 3_600 --period hour --mode throttle --burst 20
  creto quota set ACCOUNT minutes 600 --period month --carry 200 --reason 'contract 17, from May on'`,
		Args: cmdenv.ExactArgs("ACCOUNT", "METER", "LIMIT"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := cmdenv.ParseID("account", args[0])
			if err != nil {
				return err
			}
			limit, err := cmdenv.ParseAmount("limit", args[2])
			if err != nil {
				return err
			}
			b := kind.QuotaBody{Account: id, Meter: args[1], Limit: limit, Anchor: o.anchor, Reason: o.reason}
			if b.Period, b.Last, err = parsePeriod("--period", o.period); err != nil {
				return err
			}
			var ok bool
			if b.Mode, ok = kind.ParseMode(o.mode); !ok {
				return cmdenv.UsageError(fmt.Errorf("--mode %q is not block, overage, notify, observe or throttle", o.mode))
			}
			var each uint64
			var carry kind.Carry
			for _, n := range []struct {
				flag, text string
				to         *uint64
			}{{"--each", o.each, &each}, {"--burst", o.burst, &b.Burst}, {"--carry", o.carry, &carry.Max}, {"--carry-least", o.carryLeast, &carry.Min}, {"--beyond", o.beyond, &b.Beyond}} {
				if n.text == "" {
					continue
				}
				if *n.to, err = cmdenv.ParseAmount(n.flag, n.text); err != nil {
					return err
				}
			}
			if o.each != "" {
				b.Each = &each
			}
			if carry != (kind.Carry{}) {
				b.Carry = &carry
			}
			for _, t := range o.thresholds {
				if t > kind.MaxThreshold {
					return cmdenv.UsageError(fmt.Errorf("--threshold %d is more than %d percent", t, kind.MaxThreshold))
				}
				b.Thresholds = append(b.Thresholds, uint16(t))
			}
			slices.Sort(b.Thresholds)
			if o.until != "" {
				t, err := time.Parse(time.RFC3339, o.until)
				if err != nil {
					return cmdenv.UsageError(fmt.Errorf("--until %q is not a time in RFC 3339", o.until))
				}
				b.Until = t.UnixNano()
			}
			body, err := b.Encode()
			if err != nil {
				return cmdenv.UsageError(err)
			}
			return env.Act(c.Context(), cmdenv.ByAuthority, func(ctx context.Context, w *cmdenv.Actor) error {
				r, err := w.Do(ctx, kind.Set, body, creto.WithAccount(id))
				if err != nil {
					return err
				}
				if err := env.PrintObject(cmdenv.SubmittedOf(r)); err != nil {
					return err
				}
				sayEarlier(ctx, env, w, &b)
				return nil
			})
		},
	}
	f := c.Flags()
	f.StringVar(&o.period, "period", "month", "hour, day, week, month, total, or as 24h and 7d")
	f.StringVar(&o.mode, "mode", "block", "block, overage, notify, observe or throttle")
	cmdenv.OneOf(c, "period", cmdenv.Periods...)
	cmdenv.OneOf(c, "mode", "block", "overage", "notify", "observe", "throttle")
	f.Uint8Var(&o.anchor, "anchor", 0, "first day of a month (default 1)")
	f.UintSliceVar(&o.thresholds, "threshold", nil, "percent of the limit at which the log gets a notice; repeat it")
	f.StringVar(&o.until, "until", "", "observe only: from this time on, block")
	f.StringVar(&o.each, "each", "", "what an account right below gets that has no quota of its own (default: it shares this one)")
	f.StringVar(&o.burst, "burst", "", "throttle only: at most this much at a time (default: the limit)")
	f.StringVar(&o.carry, "carry", "", "carry what is left over into the next period, up to this much")
	f.StringVar(&o.carryLeast, "carry-least", "", "and no less than this")
	cmdenv.ReasonFlag(c, &o.reason)
	f.StringVar(&o.beyond, "beyond", "", "while the ledger cannot be reached, each holder of a lease may spend this much beyond it (default: nothing)")
	return c
}

func newQuotaGetCmd(env *cmdenv.Env) *cobra.Command {
	var meter string
	var stale bool
	c := &cobra.Command{
		Use: "get [ACCOUNT]", SuggestFor: []string{"list", "show"}, Short: "Show what is left, at every level that a spend would touch",
		Long:    "Show every counter that a spend at this account would touch: its own, those above it, and with --link the budgets of a chain. Without ACCOUNT it is the one of --account, or the tenant's root account.",
		Example: "  creto quota get ACCOUNT\n  creto quota get ACCOUNT --meter tokens --link LINK -o json",
		Args:    cmdenv.OptionalArg,
		RunE: func(c *cobra.Command, args []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				req := &cretov1.GetQuotaRequest{Tenant: tenant, Account: tenant, Meter: meter, Consistency: cmdenv.Consistency(stale)}
				if !env.Settings.Account.IsZero() {
					req.Account = env.Settings.Account[:]
				}
				if len(args) == 1 {
					id, err := cmdenv.ParseID("account", args[0])
					if err != nil {
						return err
					}
					req.Account = id[:]
				}
				if !env.Settings.Link.IsZero() {
					req.LinkId = env.Settings.Link[:]
				}
				r, err := cretov1.NewMeterServiceClient(cl).GetQuota(ctx, req)
				if err != nil {
					return err
				}
				env.SayRead(r.GetRead())
				sayRaises(env, r.GetCounters())
				return cmdenv.PrintList(env, cmdenv.Map(r.GetCounters(), counterOf))
			})
		},
	}
	c.Flags().StringVar(&meter, "meter", "", "only this meter")
	cmdenv.StaleFlag(c, &stale)
	return c
}

func newQuotaReserveCmd(env *cmdenv.Env) *cobra.Command {
	var least string
	var ttl time.Duration
	c := &cobra.Command{
		Use: "reserve METER AMOUNT", Short: "Set an amount aside",
		Long:    "Set an amount of a meter aside, at --account and every level above it, whole or not at all (or down to --least). Refused with exit code 4, naming the level that has too little left.",
		Example: "  creto quota reserve tokens 50000 --as agent.key --link LINK --account ACCOUNT --ttl 1m",
		Args:    cmdenv.ExactArgs("METER", "AMOUNT"),
		RunE: func(c *cobra.Command, args []string) error {
			want, err := cmdenv.ParseAmount("amount", args[1])
			if err != nil {
				return err
			}
			low := want
			if least != "" {
				if low, err = cmdenv.ParseAmount("--least", least); err != nil {
					return err
				}
			}
			return env.Act(c.Context(), cmdenv.ByActor, func(ctx context.Context, w *cmdenv.Actor) error {
				l, err := w.Reserve(ctx, args[0], want, low, ttl)
				if err != nil {
					return err
				}
				return env.PrintObject(leaseView{cmdenv.Count(l.ID), l.Meter, cmdenv.Count(l.Granted), cmdenv.Instant(l.Expires), cmdenv.Count(l.Index)})
			})
		},
	}
	c.Flags().StringVar(&least, "least", "", "be content with this much (default: all)")
	c.Flags().DurationVar(&ttl, "ttl", 0, "how long it may be spent from (default 15s)")
	return c
}

func newQuotaSettleCmd(env *cmdenv.Env) *cobra.Command {
	var from, to uint64
	c := &cobra.Command{
		Use: "settle LEASE AMOUNT", Short: "Say what a range of a lease's spends came to",
		Example: "  creto quota settle 120 1500 --from 0 --to 3 --as agent.key --link LINK --account ACCOUNT",
		Args:    cmdenv.ExactArgs("LEASE", "AMOUNT"),
		RunE: func(c *cobra.Command, args []string) error {
			lease, err := cmdenv.ParseIndex("lease", args[0])
			if err != nil {
				return err
			}
			n, err := cmdenv.ParseAmount("amount", args[1])
			if err != nil {
				return err
			}
			return env.Act(c.Context(), cmdenv.ByActor, func(ctx context.Context, w *cmdenv.Actor) error {
				r, err := w.Settle(ctx, lease, n, from, to)
				if err != nil {
					return err
				}
				return env.PrintObject(cmdenv.SubmittedOf(r))
			})
		},
	}
	c.Flags().Uint64Var(&from, "from", 0, "first of the spends")
	c.Flags().Uint64Var(&to, "to", 1, "one past the last of the spends")
	return c
}

func newQuotaCloseCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "close LEASE SPENT", Short: "End a lease; the rest goes back",
		Example: "  creto quota close 120 1500 --as agent.key --link LINK --account ACCOUNT",
		Args:    cmdenv.ExactArgs("LEASE", "SPENT"),
		RunE: func(c *cobra.Command, args []string) error {
			lease, err := cmdenv.ParseIndex("lease", args[0])
			if err != nil {
				return err
			}
			n, err := cmdenv.ParseAmount("amount", args[1])
			if err != nil {
				return err
			}
			return env.Act(c.Context(), cmdenv.ByActor, func(ctx context.Context, w *cmdenv.Actor) error {
				r, err := w.CloseLease(ctx, lease, n)
				if err != nil {
					return err
				}
				return env.PrintObject(closedView{cmdenv.Count(r.Lease), cmdenv.Count(r.Settled), cmdenv.Count(r.Returned), cmdenv.Count(r.Over)})
			})
		},
	}
}
