package inference

import (
	"context"
	"errors"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type callView struct {
	ID         cmdenv.Count            `json:"id"`
	Agent      string                  `json:"agent" table:"identity"`
	Account    string                  `json:"account" table:"-"`
	Gateway    string                  `json:"gateway" table:"-"`
	Deployment string                  `json:"deployment"`
	Provider   string                  `json:"provider" table:"-"`
	Model      string                  `json:"model"`
	MaxCost    string                  `json:"max_cost"`
	Currency   string                  `json:"currency"`
	Bounds     map[string]cmdenv.Count `json:"bounds" table:"-"`
	Reserved   cmdenv.Instant          `json:"reserved"`
	Deadline   cmdenv.Instant          `json:"deadline" table:"-"`
	Unresolved bool                    `json:"unresolved"`
	RequestID  string                  `json:"request_id"`
	Input      cmdenv.Count            `json:"reported_input"` // including cached tokens
	Reason     string                  `json:"reason"`

	Reported map[string]cmdenv.Count `json:"reported,omitempty" table:"-"`

	Session        string `json:"session,omitempty" table:"-"`
	Subagent       string `json:"subagent,omitempty" table:"-"`
	EstimateReason string `json:"estimate_reason,omitempty" table:"-"`
	Spare          bool   `json:"spare,omitempty" table:"-"` // reserved before the call arrived
}

func (v callView) QuietID() string { return v.ID.String() }

func viewCall(c *cretov1.OpenCall) callView {
	v := callView{
		ID: cmdenv.Count(c.GetId()), Agent: cmdenv.IDOf(c.GetAgent()), Account: cmdenv.IDOf(c.GetAccount()), Gateway: cmdenv.IDOf(c.GetGateway()),
		Deployment: c.GetDeployment(), Provider: c.GetProvider(), Model: c.GetModel(), MaxCost: c.GetMaxCost(), Currency: c.GetCurrency(),
		Bounds: map[string]cmdenv.Count{}, Reserved: cmdenv.InstantNs(c.GetReservedNs()), Deadline: cmdenv.InstantNs(c.GetDeadlineNs()),
		Unresolved: c.GetUnresolved(), RequestID: c.GetRequestId(), Reason: c.GetReason(),
		Session: c.GetSession(), Subagent: c.GetSubagent(), EstimateReason: c.GetEstimateReason(), Spare: c.GetSpare(),
	}
	for meter, n := range c.GetBounds() {
		v.Bounds[meter] = cmdenv.Count(n)
	}
	input, _ := modelcall.TokenTotals(c.GetReported())
	v.Input, v.Reported = cmdenv.Count(input), viewReported(c.GetReported())
	return v
}

func viewReported(usage map[string]uint64) map[string]cmdenv.Count {
	view := map[string]cmdenv.Count{}
	for meter, n := range usage {
		view[meter] = cmdenv.Count(n)
	}
	return view
}

func newCallsCmd(env *cmdenv.Env) *cobra.Command {
	var o callFilter
	var all bool
	var limit uint
	c := &cobra.Command{
		Use: "calls", Short: "List model calls",
		Long: `List the model calls whose maximum cost is still held against a budget, oldest first.

A call is unresolved if its gateway did not learn the usage, or has not reported the call for 25
seconds. Look up its request ID in the provider's records, then end it with creto inference resolve.
The reported input is the prompt's token count, if the provider sent it before the call broke off.
With admission: ahead, one line sums up the spare reservations that are not known to be in use.

--all reads the log and also lists finished calls, with their tokens and cost. The status is running,
unresolved, settled, unbilled or resolved. TRUNCATED means that the reply reached an output limit that
the gateway set or lowered. GUARDRAILS has each guardrail's name and verdict. An agent's token lists
that agent's calls, and a member lists those of their agents.`,
		Example: "  creto inference calls --unresolved\n  creto inference calls --agent bot -o json\n  creto inference calls --all --since 2h",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			env.Settings.SayOwnOnly(env.Err, "your own agent's calls")
			filter, err := o.parse(c.Context(), env)
			if err != nil {
				return err
			}
			if all && !c.Flags().Changed("limit") {
				limit = defaultHistory
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				if all {
					return printHistory(ctx, env, cl, nhi.ID(tenant), filter, limit)
				}
				var rows []callView
				spares := map[string]uint64{} // held, by currency
				for call, err := range modelcall.ListOpen(ctx, cl, nhi.ID(tenant), filter) {
					if err != nil {
						return err
					}
					if modelcall.IdleSpare(call) {
						amount, _ := money.ParseUnits(call.GetMaxCost()) // a node formatted it
						spares[call.GetCurrency()] += amount
					} else {
						rows = append(rows, viewCall(call))
					}
				}
				for currency, held := range spares {
					defer env.Infof("spare reservations hold %s; the gateway returns an unused one after a minute", money.Format(held, currency))
				}
				if limit > 0 && uint(len(rows)) > limit {
					rows = rows[uint(len(rows))-limit:]
					defer env.SayLimited(limit)
				}
				warnFallbackPrices(env, rows, func(v callView) (string, string) { return v.Model, v.EstimateReason })
				return cmdenv.PrintList(env, rows)
			})
		},
	}
	o.flags(c)
	f := c.Flags()
	f.BoolVar(&o.Unresolved, "unresolved", false, "only unresolved calls")
	f.StringVar(&o.agent, "agent", "", "only calls of this agent (name or id)")
	f.BoolVar(&all, "all", false, "also list finished calls")
	f.UintVar(&limit, "limit", 0, "list only the newest N calls; 0 means no limit (default 100 with --all)")
	return c
}

// callError adds an exit code and a hint to the errors of package modelcall.
func callError(id uint64, err error) error {
	failure := func(code int, hint string) error { return &exit.Failure{Code: code, Err: err, Hints: []string{hint}} }
	switch {
	case errors.Is(err, modelcall.ErrNotCall):
		return failure(exit.NotFound, "pass the Creto-Call-Id header of a response, or an id from `creto inference calls`")
	case errors.Is(err, modelcall.ErrEnded):
		return failure(exit.Refused, "`creto inference proof "+strconv.FormatUint(id, 10)+"` and `creto verify` show how it ended")
	case errors.Is(err, modelcall.ErrRunning):
		return failure(exit.Refused, "wait for the gateway, or pass --force; the gateway's own settlement is then refused")
	case errors.Is(err, modelcall.ErrNotReported):
		return failure(exit.Refused, "pass the provider's counts as METER=N arguments without --reported, or pass --reserved")
	case errors.Is(err, modelcall.ErrAboveHold):
		return failure(exit.Refused, "check the counts, and pass --force if the provider billed them")
	}
	return err
}
