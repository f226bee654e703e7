package meter

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/meter/money"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// delegatedRow is what was used under one link.
type delegatedRow struct {
	Who         string       `json:"who" table:"identity"` // drawn as a tree in tables, the subject's id otherwise
	Meter       string       `json:"meter"`
	Direct      cmdenv.Count `json:"direct" table:"quantity"`
	Total       cmdenv.Count `json:"total" table:"quantity"`
	TotalEvents cmdenv.Count `json:"total_events"`
	Depth       uint32       `json:"depth"`
	Issuer      string       `json:"issuer" table:"identity"`
	Parent      string       `json:"parent,omitempty" table:"-"`
	Link        string       `json:"link,omitempty"`
	Exact       bool         `json:"exact" table:"-"`
	AsOf        asOf         `json:"as_of" table:"-"`
}

func (r delegatedRow) QuietID() string { return r.Link }

func isCost(row *cretov1.DelegatedUsage) bool {
	_, ok := money.Currency(row.GetMeter())
	return ok
}

func newUsageTreeCmd(env *cmdenv.Env) *cobra.Command {
	var o struct {
		meter, from, to string
		stale           bool
	}
	c := &cobra.Command{
		Use: "tree", Short: "Show usage by delegation chain",
		Long: `Show usage by delegation chain. DIRECT is an agent's own usage; TOTAL includes the agents it
delegated to. The top-level totals add up to all usage. Later revocations and moves do not
change the result.

--account and --link restrict the result to an account or delegation and its descendants.`,
		Example: "  creto usage tree --meter llm.tokens --from 2026-11-01\n  creto usage tree -o json",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			from, to, err := cmdenv.TimeRange(o.from, o.to)
			if err != nil {
				return err
			}
			req := &cretov1.QueryDelegationRequest{Meter: o.meter, FromTimeNs: fullHours(o.from, from), ToTimeNs: fullHours(o.to, to), Consistency: cmdenv.Consistency(o.stale)}
			if !env.Settings.Account.IsZero() {
				req.Account = env.Settings.Account[:]
			}
			if !env.Settings.Link.IsZero() {
				req.LinkId = env.Settings.Link[:]
			}
			var r *cretov1.QueryDelegationResponse
			err = env.LongCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte, progress func(done, total uint64)) (err error) {
				req.Tenant = tenant
				if req.ToTimeNs == 0 {
					req.ToTimeNs = time.Now().Truncate(time.Hour).Add(24 * time.Hour).UnixNano()
				}
				r, err = creto.Answer(ctx, cl, cretov1.NewMeterServiceClient(cl).StreamDelegation, req, progress)
				if slices.ContainsFunc(r.GetRows(), isCost) {
					sayUnresolved(ctx, env, cl, &cretov1.QueryCostRequest{
						Tenant: tenant, Account: req.Account, LinkId: req.LinkId, FromTimeNs: req.FromTimeNs, ToTimeNs: req.ToTimeNs, Consistency: req.Consistency,
					})
				}
				return err
			})
			if err != nil {
				return err
			}
			if !r.GetExact() {
				env.Infof("these sums are not exact: %s", inexact(nil))
			}
			env.SayRead(r.GetRead())
			draw := env.Settings.Output == "table"
			return cmdenv.PrintList(env, cmdenv.Map(r.GetRows(), func(p *cretov1.DelegatedUsage) delegatedRow {
				row := delegatedRow{
					cmdenv.IDOf(p.GetSubject()), p.GetMeter(), cmdenv.Count(p.GetDirect()), cmdenv.Count(p.GetTotal()), cmdenv.Count(p.GetTotalCount()), p.GetDepth(),
					cmdenv.IDOf(p.GetIssuer()), cmdenv.HashOf(p.GetParent()), cmdenv.HashOf(p.GetLinkId()), r.GetExact(), asOfRead(r.GetRead()),
				}
				switch {
				case draw && row.Link == "":
					row.Who = "(no delegation)"
				case draw && row.Depth > 0:
					row.Who = strings.Repeat("  ", int(row.Depth)-1) + "└ " + row.Who
				}
				return row
			}))
		},
	}
	f := c.Flags()
	f.StringVar(&o.meter, "meter", "", "only this meter")
	f.StringVar(&o.from, "from", "", "start of the range, by commit time: RFC 3339, a date, or a duration ago such as 24h")
	f.StringVar(&o.to, "to", "", "end of the range (exclusive), in the same formats as --from")
	cmdenv.StaleFlag(c, &o.stale)
	return c
}
