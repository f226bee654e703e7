package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type usageRow struct {
	From    instant `json:"from,omitzero"`
	To      instant `json:"to,omitzero"`
	Account string  `json:"account,omitempty"`
	Agent   string  `json:"agent,omitempty"`
	Link    string  `json:"link_id,omitempty"`
	Meter   string  `json:"meter,omitempty"`
	Sum     count   `json:"sum"`
	Count   count   `json:"count"`
	Exact   bool    `json:"exact" table:"-"`
	AsOf    asOf    `json:"as_of" table:"-"`
}

func (u usageRow) quietID() string { return u.Sum.String() }

func (a *app) usageCmd() *cobra.Command {
	return noun("usage", "Report and query what was used", "", a.usageAddCmd(), a.usageReverseCmd(), a.usageQueryCmd(), a.usageTreeCmd(), a.usageCostCmd(), a.usageProveCmd(), a.usageWatchCmd())
}

func (a *app) usageAddCmd() *cobra.Command {
	var o struct {
		dims     []string
		lease    uint64
		from, to uint64

		subscription, customer string // as another system names them
		answer                 string
	}
	c := &cobra.Command{
		Use: "add METER=N…", Short: "Report what was used",
		Long:    "Report what was used, charged to --account and every level above it. With --lease the lease pays; without one, a quota that blocks may refuse (exit code 4).\n\nWith --external-subscription or --external-customer it is charged to whoever that is; what an unknown id uses is kept until somebody says whose it is. Such usage may concern anybody, so the chain must cover the tenant's root account.",
		Example: "  creto usage add input_tokens=1200 output_tokens=80 --as agent.key --link LINK --account ACCOUNT --dim model=small",
		Args: func(c *cobra.Command, args []string) error {
			if o.answer != "" {
				return nil
			}
			return atLeast("METER=N")(c, args)
		},
		RunE: func(c *cobra.Command, args []string) error {
			q, err := parseQuantities(args)
			if err != nil {
				return err
			}
			b := kind.UsageBody{Quantities: q, Lease: o.lease, From: o.from, To: o.to}
			if o.answer != "" {
				if err := a.addCall(&b, o.answer); err != nil {
					return err
				}
			}
			for _, d := range o.dims {
				name, value, ok := strings.Cut(d, "=")
				if !ok {
					return usageError(fmt.Errorf("--dim %q is not NAME=VALUE", d))
				}
				b.Dims = append(b.Dims, kind.Dim{Name: name, Value: value})
			}
			if o.lease == 0 && (o.from != 0 || o.to != 0) {
				return usageError(errors.New("--from-seq and --to-seq are a lease's"), "name the lease with --lease")
			}
			if o.subscription != "" || o.customer != "" {
				if o.lease != 0 || o.subscription != "" && o.customer != "" {
					return usageError(errors.New("usage is of a lease, of an external subscription, or of an external customer"))
				}
				return a.externalUsage(c.Context(), &b, o.subscription, o.customer)
			}
			body, err := b.Encode()
			if err != nil {
				return usageError(err)
			}
			return a.act(c.Context(), byActor, func(ctx context.Context, w *actor) error {
				r, err := w.Do(ctx, kind.Usage, body)
				if err != nil {
					return err
				}
				if err := a.object(submittedOf(r)); err != nil {
					return err
				}
				a.sayUnknown(ctx, w, b.Quantities)
				return nil
			})
		},
	}
	f := c.Flags()
	f.StringArrayVar(&o.dims, "dim", nil, "NAME=VALUE, recorded and not interpreted; repeat it")
	f.Uint64Var(&o.lease, "lease", 0, "lease that pays")
	f.Uint64Var(&o.from, "from-seq", 0, "first of the lease's spends")
	f.Uint64Var(&o.to, "to-seq", 0, "one past the last of the lease's spends")
	f.StringVar(&o.answer, "answer", "", "file with a model's answer as its provider sent it, or the gen_ai attributes of its span, - for stdin: its tokens and its model are added")
	f.StringVar(&o.subscription, "external-subscription", "", "charge the subscription that another system knows by this id")
	f.StringVar(&o.customer, "external-customer", "", "charge the customer that another system knows by this id, or as this subject")
	return c
}

// maxAnswer bounds a model's answer, in bytes.
const maxAnswer = 16 << 20

// addCall adds what a model's answer says that it used.
func (a *app) addCall(b *kind.UsageBody, file string) error {
	text, err := a.readText(file, maxAnswer)
	if err != nil {
		return localError(fmt.Errorf("read answer: %w", err))
	}
	c, err := genai.ParseResponse(text)
	if err != nil {
		return usageError(err, "it has to be the JSON that the provider sent, with its usage")
	}
	b.Quantities, b.Dims = append(b.Quantities, c.Tokens.Quantities()...), append(b.Dims, c.Dims()...)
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
		return "one has reached 2^64-1, and is at least that much"
	}
	s := "usage is kept by the hour, and all of the hours is counted that the period begins and ends in"
	if len(rows) > 0 {
		from, to := rows[0].GetFromTimeNs(), rows[0].GetToTimeNs()
		for _, r := range rows {
			from, to = min(from, r.GetFromTimeNs()), max(to, r.GetToTimeNs())
		}
		s += fmt.Sprintf(": %s to %s", instantNs(from), instantNs(to))
	}
	return s
}

func (a *app) usageQueryCmd() *cobra.Command {
	var o struct {
		meter, agent, from, to, window string
		groupBy                        []string
		stale                          bool
	}
	c := &cobra.Command{
		Use: "query", Short: "Sum what was used",
		Long: `Sums and counts of what was used at --account and below it (default: the whole tenant), under --link if one is given, by
consensus time. They are kept by the hour: a period that begins or ends within an hour is answered with all of that hour, and the
answer then says that it is not exact. How long ago (90m, 24h) is taken back to the full hour.`,
		Example: "  creto usage query --meter tokens --from 2026-11-01 --window day\n  creto usage query --group-by agent --group-by meter -o json",
		Args:    noArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			from, to, err := timeRange(o.from, o.to)
			if err != nil {
				return err
			}
			if from, to = fullHours(o.from, from), fullHours(o.to, to); to != 0 && to <= from {
				to = from + int64(time.Hour)
			}
			req := &cretov1.QueryUsageRequest{Meter: o.meter, FromTimeNs: from, ToTimeNs: to, Window: o.window, GroupBy: o.groupBy}
			if o.agent != "" {
				id, err := parseID("--agent", o.agent)
				if err != nil {
					return err
				}
				req.Agent = id[:]
			}
			if !a.settings.account.IsZero() {
				req.Account = a.settings.account[:]
			}
			if !a.settings.link.IsZero() {
				req.LinkId = a.settings.link[:]
			}
			req.Consistency = consistency(o.stale)
			var r *cretov1.QueryUsageResponse
			err = a.longCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte, progress func(done, total uint64)) (err error) {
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
				a.say("these sums are not exact: %s", inexact(r.GetRows()))
			}
			a.sayRead(r.GetRead())
			return list(a, mapped(r.GetRows(), func(p *cretov1.UsageRow) usageRow {
				return usageRow{
					instantNs(p.GetFromTimeNs()), instantNs(p.GetToTimeNs()), idOf(p.GetAccount()), idOf(p.GetAgent()), hashOf(p.GetLinkId()),
					p.GetMeter(), count(p.GetSum()), count(p.GetCount()), r.GetExact(), asOfRead(r.GetRead()),
				}
			}))
		},
	}
	f := c.Flags()
	f.StringVar(&o.meter, "meter", "", "only this meter")
	f.StringVar(&o.agent, "agent", "", "only what this agent used")
	f.StringVar(&o.from, "from", "", "from this commit time on: RFC 3339, a date, or how long ago")
	f.StringVar(&o.to, "to", "", "before this commit time")
	f.StringVar(&o.window, "window", "", "a row for each hour or day")
	f.StringArrayVar(&o.groupBy, "group-by", nil, "account, agent, meter or link; repeat it")
	staleFlag(c, &o.stale)
	oneOf(c, "window", "hour", "day")
	oneOf(c, "group-by", "account", "agent", "meter", "link")
	return c
}
