package meter

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type usageRow struct {
	From    cmdenv.Instant `json:"from,omitzero"`
	To      cmdenv.Instant `json:"to,omitzero"`
	Account string         `json:"account,omitempty" table:"account"`
	Agent   string         `json:"agent,omitempty" table:"identity"`
	Link    string         `json:"link_id,omitempty"`
	Meter   string         `json:"meter,omitempty"`
	Sum     cmdenv.Count   `json:"sum" table:"quantity"`
	Count   cmdenv.Count   `json:"count"`
	Exact   bool           `json:"exact" table:"-"`
	AsOf    asOf           `json:"as_of" table:"-"`
}

func (u usageRow) QuietID() string { return u.Sum.String() }

// NewUsageCmd returns the "creto usage" command group.
func NewUsageCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("usage", "Record and query usage", "", newUsageAddCmd(env), newUsageReverseCmd(env), newUsageImportCmd(env), newUsageQueryCmd(env), newUsageTreeCmd(env), newUsageCostCmd(env), newUsageStatementCmd(env), newUsageProveCmd(env), newUsageWatchCmd(env))
}

func newUsageAddCmd(env *cmdenv.Env) *cobra.Command {
	var o struct {
		dims     []string
		lease    uint64
		from, to uint64

		subscription, customer string // as another system names them
		answer, time           string
	}
	c := &cobra.Command{
		Use: "add METER=N…", Short: "Record usage",
		Long: `Record usage and charge it to the account of --agent or --account and all its ancestors. With
--lease, the usage is charged to that lease. Otherwise a blocking quota can refuse it (exit code
4).

--external-subscription and --external-customer select the customer by an ID from another
system. Usage for an unknown ID is kept until you map the ID to a customer. These flags require
a delegation that covers the root account.

--time says when the usage happened. An invoice counts it then, up to 35 days before it is
recorded. Quotas and budgets count it now.

A --dim is logged permanently only if a meter, price or policy declares it. Any other is stored
in an erasable addendum, where prices and queries cannot use it.` + amountHelp,
		Example: "  creto usage add input_tokens=1200 output_tokens=80 --agent bot --dim model=small",
		Args: func(c *cobra.Command, args []string) error {
			if o.answer != "" {
				return nil
			}
			return cmdenv.MinOneArg("METER=N")(c, args)
		},
		RunE: func(c *cobra.Command, args []string) error {
			q, err := env.ParseQuantities(c.Context(), args)
			if err != nil {
				return err
			}
			b := kind.UsageBody{Quantities: q, Lease: o.lease, From: o.from, To: o.to}
			if o.answer != "" {
				if err := addCall(env, &b, o.answer, o.dims); err != nil {
					return err
				}
			}
			for _, d := range o.dims {
				name, value, ok := strings.Cut(d, "=")
				if !ok {
					return exit.UsageError(fmt.Errorf("--dim %q is not NAME=VALUE", d))
				}
				b.Dims = append(b.Dims, kind.Dim{Name: name, Value: value})
			}
			if o.lease == 0 && (o.from != 0 || o.to != 0) {
				return exit.UsageError(errors.New("--from-seq and --to-seq require --lease"), "create a lease with `creto quota reserve`")
			}
			if _, err := b.Encode(); err != nil {
				return exit.UsageError(err)
			}
			when, err := parseUsageTime(o.time)
			if err != nil {
				return err
			}
			if o.subscription != "" || o.customer != "" {
				if o.lease != 0 || o.subscription != "" && o.customer != "" {
					return exit.UsageError(errors.New("use only one of --lease, --external-subscription and --external-customer"))
				}
				return externalUsage(c.Context(), env, &b, o.subscription, o.customer, when)
			}
			return signing.Act(c.Context(), env, signing.ByActor, func(ctx context.Context, w *signing.Actor) error {
				r, err := w.UsageWith(ctx, b, when.options(ctx, w)...)
				if err != nil {
					return err
				}
				if err := env.PrintObject(signing.SubmittedOf(r)); err != nil {
					return err
				}
				warnUnpriced(env, kind.Usage, r.Detail)
				sayUnknown(ctx, env, w, b.Quantities)
				return nil
			})
		},
	}
	f := c.Flags()
	f.StringArrayVar(&o.dims, "dim", nil, "dimension as NAME=VALUE; logged only if it is declared (repeatable)")
	f.StringVar(&o.time, "time", "", "when the usage happened: RFC 3339, or a duration ago (default: now)")
	f.Uint64Var(&o.lease, "lease", 0, "lease to charge")
	f.Uint64Var(&o.from, "from-seq", 0, "sequence number of the first spend from the lease")
	f.Uint64Var(&o.to, "to-seq", 0, "sequence number after the last spend from the lease")
	f.StringVar(&o.answer, "answer", "", "read token counts and the model from a provider response or gen_ai span attributes in this file (- for stdin)")
	f.StringVar(&o.subscription, "external-subscription", "", "charge the subscription with this external ID")
	f.StringVar(&o.customer, "external-customer", "", "charge the customer with this external ID or subject")
	return c
}

// usageTime is the value of --time: a time, a duration before now, or neither.
type usageTime struct {
	at  time.Time
	ago time.Duration
}

// parseUsageTime refuses a date alone, whose midnight in UTC can be in another month for the customer.
func parseUsageTime(text string) (usageTime, error) {
	if ago, err := time.ParseDuration(text); text == "" || err == nil && ago >= 0 {
		return usageTime{ago: ago}, nil
	}
	if _, err := time.Parse(time.RFC3339Nano, text); err != nil {
		return usageTime{}, exit.UsageError(fmt.Errorf("--time %q is not a time with a zone", text), "use 2026-11-25T08:00:00Z, or a duration before now such as 90m")
	}
	at, err := cmdenv.ParseTime("--time", text, time.Now())
	return usageTime{at: at}, err
}

// options dates an event. A duration counts back from the ledger's time if that is ahead of this
// machine's, as it is after "creto dev clock advance".
func (t usageTime) options(ctx context.Context, w *signing.Actor) []creto.EventOption {
	if t.ago > 0 {
		now := time.Now()
		if ledgerTime, err := evidence.LedgerTime(ctx, w.Client); err == nil && ledgerTime.After(now) {
			now = ledgerTime
		}
		t.at = now.Add(-t.ago)
	}
	if t.at.IsZero() {
		return nil
	}
	return []creto.EventOption{creto.WithClientTime(t.at)}
}

// maxAnswer bounds a model's answer, in bytes.
const maxAnswer = 16 << 20

// addCall adds what a model's answer says that it used. The --dim flags in dims take precedence.
func addCall(env *cmdenv.Env, b *kind.UsageBody, file string, dims []string) error {
	text, err := env.ReadText(file, maxAnswer)
	if err != nil {
		return exit.LocalError(fmt.Errorf("read --answer: %w", err))
	}
	var models []string
	for _, flag := range dims {
		if model, ok := strings.CutPrefix(flag, kind.DimModel+"="); ok {
			models = append(models, model)
		}
	}
	c, err := genai.ParseResponseFor(text, models...)
	if err != nil {
		if _, unknown := errors.AsType[*genai.UnknownCountError](err); unknown && !errors.Is(err, genai.ErrUnknown) {
			return exit.UsageError(fmt.Errorf("%s: %w", file, err), "pass METER=N arguments instead of --answer; `creto meter list` shows the meters")
		}
		return exit.UsageError(fmt.Errorf("%s: %w", file, err), "pass the provider's JSON response, including its usage field")
	}
	if b.Quantities = append(b.Quantities, c.Quantities()...); len(b.Quantities) == 0 { // as after a refusal that is not billed
		b.Quantities = append(b.Quantities, verify.Quantity{Meter: kind.TokensInput})
	}
	for _, d := range c.Dims() {
		if !slices.ContainsFunc(dims, func(flag string) bool { return strings.HasPrefix(flag, d.Name+"=") }) {
			b.Dims = append(b.Dims, d)
		}
	}
	return nil
}

// fullHours takes a time that was given as how long ago back to the hour that it lies in, of which usage has a sum. Any other
// stays what it is.
func fullHours(text string, ns int64) int64 {
	if _, err := time.ParseDuration(text); err != nil {
		return ns
	}
	return ns - ns%int64(time.Hour)
}

// inexact says why sums are not those of the period that was asked for.
func inexact(rows []*cretov1.UsageRow) string {
	if slices.ContainsFunc(rows, func(r *cretov1.UsageRow) bool { return r.GetSum() == math.MaxUint64 }) {
		return "a sum reached the maximum of 2^64-1; the true value may be higher"
	}
	s := "usage is stored by the hour, so the range was extended to whole hours"
	if len(rows) > 0 {
		from, to := rows[0].GetFromTimeNs(), rows[0].GetToTimeNs()
		for _, r := range rows {
			from, to = min(from, r.GetFromTimeNs()), max(to, r.GetToTimeNs())
		}
		s += fmt.Sprintf(": %s to %s", cmdenv.InstantNs(from), cmdenv.InstantNs(to))
	}
	return s
}

func newUsageQueryCmd(env *cmdenv.Env) *cobra.Command {
	var o struct {
		meter, agent, from, to, window string
		groupBy                        []string
		stale, imported                bool
	}
	c := &cobra.Command{
		Use: "query", Short: "Show usage totals",
		Long: `Show usage sums and event counts for --account and its subaccounts (default: the whole tenant).
--link restricts the result to one delegation.

Usage is stored by the hour of its commit time. A range that starts or ends within an hour
includes that whole hour, and the result is marked as not exact. Relative times such as 90m or
24h are rounded down to the hour.

A negative amount counts as an event of amount 0. "creto meter query" subtracts it.`,
		Example: "  creto usage query --meter tokens --from 2026-11-01 --window day\n  creto usage query --group-by agent --group-by meter -o json",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			env.Settings.SayOwnOnly(env.Err, "your own agent's usage")
			from, to, err := cmdenv.TimeRange(o.from, o.to)
			if err != nil {
				return err
			}
			if from, to = fullHours(o.from, from), fullHours(o.to, to); to != 0 && to <= from {
				to = from + int64(time.Hour)
			}
			req := &cretov1.QueryUsageRequest{Meter: o.meter, FromTimeNs: from, ToTimeNs: to, Window: o.window, GroupBy: o.groupBy, Imported: o.imported}
			if o.agent != "" {
				id, err := env.ResolveIdentity(c.Context(), o.agent)
				if err != nil {
					return err
				}
				req.Agent = id[:]
			}
			if !env.Settings.Account.IsZero() {
				req.Account = env.Settings.Account[:]
			}
			if !env.Settings.Link.IsZero() {
				req.LinkId = env.Settings.Link[:]
			}
			req.Consistency = cmdenv.Consistency(o.stale)
			var r *cretov1.QueryUsageResponse
			err = env.LongCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte, progress func(done, total uint64)) (err error) {
				req.Tenant = tenant
				if req.ToTimeNs == 0 { // up to now, by consensus time
					h, err := cretov1.NewLedgerServiceClient(cl).GetHeads(ctx, &cretov1.GetHeadsRequest{Tenant: tenant})
					if err != nil {
						return err
					}
					now := time.Unix(0, h.GetRead().GetTimeNs())
					req.ToTimeNs = now.Truncate(time.Hour).Add(time.Hour).UnixNano()
				}
				r, err = creto.Answer(ctx, cl, cretov1.NewMeterServiceClient(cl).StreamUsage, req, progress)
				return err
			})
			if err != nil {
				return err
			}
			if !r.GetExact() {
				env.Infof("these sums are not exact: %s", inexact(r.GetRows()))
			}
			env.SayRead(r.GetRead())
			return cmdenv.PrintList(env, cmdenv.Map(r.GetRows(), func(p *cretov1.UsageRow) usageRow {
				if p.GetMeter() == "" && env.Settings.Output == "table" && env.HasUnit(o.meter) {
					p.Meter = o.meter // the table takes the unit from the row
				}
				return usageRow{
					cmdenv.InstantNs(p.GetFromTimeNs()), cmdenv.InstantNs(p.GetToTimeNs()), cmdenv.IDOf(p.GetAccount()), cmdenv.IDOf(p.GetAgent()), cmdenv.HashOf(p.GetLinkId()),
					p.GetMeter(), cmdenv.Count(p.GetSum()), cmdenv.Count(p.GetCount()), r.GetExact(), asOfRead(r.GetRead()),
				}
			}))
		},
	}
	f := c.Flags()
	f.StringVar(&o.meter, "meter", "", "only this meter")
	f.StringVar(&o.agent, "agent", "", "include only usage reported by this agent")
	f.StringVar(&o.from, "from", "", "start of the range, by commit time: RFC 3339, a date, or a duration ago such as 24h")
	f.StringVar(&o.to, "to", "", "end of the range (exclusive), in the same formats as --from")
	f.StringVar(&o.window, "window", "", "time window of each row: hour or day")
	f.BoolVar(&o.imported, "imported", false, "show imported history, by event time, instead of reported usage")
	f.StringArrayVar(&o.groupBy, "group-by", nil, "group by account, agent, meter or link (repeatable)")
	cmdenv.StaleFlag(c, &o.stale)
	cmdenv.OneOf(c, "window", "hour", "day")
	cmdenv.OneOf(c, "group-by", "account", "agent", "meter", "link")
	return c
}
