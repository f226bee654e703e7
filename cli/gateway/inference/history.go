package inference

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/gateway/guardrail/dim"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

// defaultHistory is how many calls --all lists without --limit.
const defaultHistory = 100

// recordView is a row of `creto inference calls --all`.
type recordView struct {
	ID             cmdenv.Count            `json:"id"`
	Reserved       cmdenv.Instant          `json:"reserved" table:"-"`
	Started        cmdenv.Instant          `json:"started"` // later than Reserved if the call used a spare
	Agent          string                  `json:"agent" table:"identity"`
	Account        string                  `json:"account" table:"-"`
	Deployment     string                  `json:"deployment" table:"-"`
	Provider       string                  `json:"provider" table:"-"`
	Model          string                  `json:"model"` // as priced
	RequestedModel string                  `json:"requested_model,omitempty" table:"-"`
	Status         string                  `json:"status"`
	Input          cmdenv.Count            `json:"input"` // including cached tokens
	Output         cmdenv.Count            `json:"output"`
	Tokens         map[string]cmdenv.Count `json:"tokens" table:"-"`
	Reported       map[string]cmdenv.Count `json:"reported,omitempty" table:"-"` // of an unresolved call
	Cost           string                  `json:"cost"`                         // empty until the call has ended
	MaxCost        string                  `json:"max_cost"`
	Currency       string                  `json:"currency"`
	Session        string                  `json:"session"`
	Subagent       string                  `json:"subagent"`
	Truncated      bool                    `json:"truncated"` // the reply reached OutputLimit
	OutputLimit    cmdenv.Count            `json:"output_limit,omitempty" table:"-"`
	EstimateReason string                  `json:"estimate_reason,omitempty" table:"-"`
	RequestID      string                  `json:"request_id" table:"-"`
	Reason         string                  `json:"reason" table:"-"`
	Guardrails     []guardrailView         `json:"guardrails,omitempty"`
}

type guardrailView struct {
	modelcall.Guardrail
	Unchecked []string `json:"unchecked,omitempty"`
}

func (g guardrailView) String() string { return dim.Value(g.Name, g.Verdict) }

func (v recordView) QuietID() string { return v.ID.String() }

func viewRecord(r *modelcall.Record) recordView {
	b := r.Reservation
	amount := func(units uint64) string { return strings.TrimSuffix(money.Format(units, b.Currency), " "+b.Currency) }
	v := recordView{
		ID: cmdenv.Count(r.Leaf.Index), Reserved: cmdenv.InstantNs(r.Leaf.Time), Agent: r.Leaf.Agent.String(), Account: r.Leaf.Account.String(),
		Deployment: b.Deployment, Provider: b.Provider, Model: b.Model, Status: string(r.Status), Tokens: map[string]cmdenv.Count{},
		MaxCost: amount(b.MaxCost), Currency: b.Currency, Session: b.Session, Subagent: b.Subagent, EstimateReason: b.EstimateReason,
	}
	v.Started = cmdenv.InstantNs(max(r.Leaf.Time, r.Sent))
	if r.Status == modelcall.Open {
		v.Status = "running"
	}
	end := r.End
	if end == nil {
		return v
	}
	v.Model, v.RequestedModel = cmp.Or(end.Dims[kind.DimModel], b.Model), end.Dims[kind.DimRequestedModel]
	v.Truncated, v.OutputLimit, v.RequestID, v.Reason = end.OutputLimit > 0, cmdenv.Count(end.OutputLimit), end.RequestID, end.Reason
	v.Reported = viewReported(end.Reported)
	for _, g := range r.Guardrails() {
		unchecked := strings.FieldsFunc(g.Unchecked, func(c rune) bool { return c == ',' })
		v.Guardrails = append(v.Guardrails, guardrailView{g, unchecked})
	}
	input, output := modelcall.TokenTotals(end.Quantities)
	v.Input, v.Output = cmdenv.Count(input), cmdenv.Count(output)
	for meter, n := range end.Quantities {
		v.Tokens[meter] = cmdenv.Count(n)
	}
	if !end.Unresolved {
		v.Cost = amount(end.Cost)
	}
	return v
}

// printHistory prints the newest calls that a filter selects, oldest first. A limit of 0 means all.
func printHistory(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant nhi.ID, f modelcall.Filter, limit uint) error {
	var rows []recordView
	for r, err := range modelcall.History(ctx, cl, tenant, f, time.Now().UnixNano()) {
		if err != nil {
			return err
		}
		if limit > 0 && uint(len(rows)) == limit {
			env.Infof("older calls are omitted; raise --limit, or pass --limit 0 for all")
			break
		}
		rows = append(rows, viewRecord(r))
	}
	slices.Reverse(rows)
	slices.SortStableFunc(rows, func(a, b recordView) int { return time.Time(a.Started).Compare(time.Time(b.Started)) })
	warnFallbackPrices(env, rows, func(v recordView) (string, string) { return cmp.Or(v.RequestedModel, v.Model), v.EstimateReason })
	return cmdenv.PrintList(env, rows)
}
