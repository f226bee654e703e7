package inference

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

// selection holds the flags of `creto inference resolve` without a call ID.
type selection struct {
	callFilter
	all, dryRun bool
	selected    bool // a filter flag was given
	gatewayDead bool
}

// checkArgs allows a call ID or a selection. It runs before the settings are resolved, because the
// global --agent is a filter in a selection and the signer otherwise.
func (s *selection) checkArgs(c *cobra.Command, args []string) error {
	if len(args) > 0 {
		for _, name := range append([]string{"all", "dry-run", "gateway-dead"}, filterFlags...) {
			if name != "agent" && c.Flags().Changed(name) {
				return exit.UsageError(fmt.Errorf("--%s cannot be combined with a call ID or METER=N", name))
			}
		}
		return nil
	}
	for _, name := range filterFlags {
		if !c.Flags().Changed(name) {
			continue
		}
		// An unset shell variable must not widen the selection.
		if s.selected = true; c.Flag(name).Value.String() == "" {
			return exit.UsageError(fmt.Errorf("--%s is empty", name))
		}
	}
	if f := c.Flag("agent"); f != nil && f.Changed {
		s.agent, f.Changed = f.Value.String(), false
	}
	switch {
	case c.Flags().Changed("account"):
		return exit.UsageError(errors.New("--account does not select calls"), "use --agent")
	case s.all && s.selected:
		return exit.UsageError(errors.New("--all cannot be combined with a filter"))
	case !s.all && !s.selected:
		return exit.UsageError(errors.New("missing call ID"), "pass an ID, --all, or any of --deployment, --status, --since, --until, --session and --agent")
	}
	return nil
}

// resolvedGroup sums the resolved calls of one deployment.
type resolvedGroup struct {
	Deployment string       `json:"deployment"`
	Calls      cmdenv.Count `json:"calls"`
	Held       string       `json:"held"`
	Cost       string       `json:"cost"`
	Currency   string       `json:"currency"`
	IDs        []string     `json:"ids" table:"-"`
	DryRun     bool         `json:"dry_run" table:"-"`

	held, cost price.Decimal
}

func (g resolvedGroup) QuietID() string { return strings.Join(g.IDs, "\n") }

func resolveSelection(ctx context.Context, env *cmdenv.Env, s *selection, o *resolveOptions) error {
	choices := slices.DeleteFunc([]bool{o.unbilled, o.Reserved, o.Reported}, func(given bool) bool { return !given })
	if len(choices) != 1 || o.answer != "" || len(o.dims) > 0 || o.Force {
		return exit.UsageError(errors.New("without a call ID, pass exactly one of --unbilled, --reserved and --reported, and none of --answer, --dim and --force"))
	}
	o.Force = s.gatewayDead
	filter, err := s.parse(ctx, env)
	if err != nil {
		return err
	}
	if s.dryRun {
		return env.TenantCall(ctx, func(ctx context.Context, cl *creto.Client, tenant []byte) error {
			plan, err := planSelection(ctx, env, cl, nhi.ID(tenant), filter, o.Resolution)
			if err != nil {
				return err
			}
			env.Infof("dry run: would resolve %d of the unresolved calls", len(plan))
			return cmdenv.PrintList(env, groupResolved(plan, true))
		})
	}
	return signing.Act(ctx, env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
		plan, err := planSelection(ctx, env, w.Client, w.Tenant(), filter, o.Resolution)
		if err != nil {
			return err
		}
		err = modelcall.Submit(ctx, w.Agent, plan)
		return reportResolved(env, plan, err)
	})
}

// planSelection plans the resolutions, and says why it leaves out calls.
func planSelection(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant nhi.ID, f modelcall.Filter, r modelcall.Resolution) ([]*modelcall.Planned, error) {
	plan, skipped, err := modelcall.Plan(ctx, cl, tenant, f, r)
	if err != nil {
		return nil, err
	}
	if skipped.Silent > 0 {
		env.Infof("warning: skipped calls whose gateway has been silent for less than 2 minutes and may still settle them: %d", skipped.Silent)
		env.Infof("  hint: try again later, or pass --gateway-dead if you know that it is dead")
	}
	if skipped.NotReported > 0 {
		env.Infof("warning: skipped calls without reported usage: %d", skipped.NotReported)
	}
	if len(plan) == 0 && skipped == (modelcall.Skipped{}) {
		explainNoMatch(ctx, env, cl, tenant)
	}
	return plan, nil
}

// explainNoMatch lists the unresolved calls that an empty selection missed. An empty selection is
// not an error, so that an interrupted command can be repeated.
func explainNoMatch(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant nhi.ID) {
	groups, err := modelcall.SummarizeUnresolved(ctx, cl, tenant)
	if err != nil {
		env.Infof("warning: cannot check for other unresolved calls: %v", err)
	}
	if len(groups) == 0 {
		return
	}
	env.Infof("warning: no call matches the filters, but these calls are unresolved:")
	for _, group := range groups {
		env.Infof("  %s", group)
	}
	env.Infof("  hint: `creto inference calls --unresolved` lists them")
}

// reportResolved prints what was resolved. It fails with err, or else with the first refusal.
func reportResolved(env *cmdenv.Env, plan []*modelcall.Planned, err error) error {
	var resolved []*modelcall.Planned
	ended := 0
	for _, p := range plan {
		switch {
		case p.Result == nil:
		case p.Ended():
			ended++
		case p.Result.Err() == nil:
			resolved = append(resolved, p)
		case err == nil:
			err = fmt.Errorf("resolve call %d: %w", p.Body.Call, p.Result.Err())
		}
	}
	env.Infof("resolved %d of %d selected calls", len(resolved), len(plan))
	if ended > 0 {
		env.Infof("skipped calls that ended in the meantime: %d", ended)
	}
	if err != nil && len(resolved) == 0 {
		return err
	}
	return cmp.Or(cmdenv.PrintList(env, groupResolved(resolved, false)), err)
}

func groupResolved(plan []*modelcall.Planned, dryRun bool) []resolvedGroup {
	var groups []resolvedGroup
	for _, p := range plan {
		deployment, currency := p.Call.GetDeployment(), p.Call.GetCurrency()
		i := slices.IndexFunc(groups, func(g resolvedGroup) bool { return g.Deployment == deployment && g.Currency == currency })
		if i < 0 {
			i, groups = len(groups), append(groups, resolvedGroup{Deployment: deployment, Currency: currency, DryRun: dryRun})
		}
		g := &groups[i]
		g.held, g.cost = g.held.Add(money.Amount(p.Held)), g.cost.Add(money.Amount(p.Body.Cost))
		g.Held, g.Cost = g.held.String(), g.cost.String()
		g.Calls, g.IDs = g.Calls+1, append(g.IDs, cmdenv.Count(p.Body.Call).String())
	}
	return groups
}
