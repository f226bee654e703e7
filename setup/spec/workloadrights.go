package spec

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/meter/budgets"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// Limits are the hard limits of a workload, or of each of its customers.
type Limits struct {
	Budget string            `yaml:"budget"`
	Quotas map[string]string `yaml:"quotas"` // N/PERIOD by meter
}

// Customers lets a workload charge and read the accounts below its own.
type Customers struct {
	Create uint64 `yaml:"create"`  // how many accounts it can create for unknown IDs
	SignUp bool   `yaml:"sign_up"` // it can make them billing customers, with subscriptions and wallets
	Limits `yaml:",inline"`
}

// AccountLimit returns how many accounts the workload can create.
func (c *Customers) AccountLimit() uint64 {
	if c.SignUp && c.Create == 0 {
		return subaccount.DefaultLimit
	}
	return c.Create
}

// Delegation returns a workload's rights, without an owner or a lifetime. The first scope has all
// actions but the one with a cap. teamMCP adds the team's MCP servers.
func (f *File) Delegation(team *Team, w *Workload, teamMCP bool) agents.Delegation {
	actions := slices.Concat(team.WithSandboxes([]string{agents.InferenceActions}), w.Scope)
	if teamMCP && (len(f.MCPServers) > 0 || f.Node.MCP.Enabled()) {
		actions = append(actions, "mcp.*") // the team's list limits the servers
	}
	if len(w.Quotas) > 0 || w.Customers != nil {
		actions = append(actions, kind.Usage, kind.Reserve, kind.Close)
	}
	if w.Customers != nil {
		actions = append(actions, registry.ActionSubaccounts)
		if w.Customers.SignUp {
			actions = append(actions, subaccount.ActionSignUp)
		}
	}
	scopes := []registry.Scope{{Actions: slices.Compact(slices.Sorted(slices.Values(actions)))}}
	if w.Customers != nil && w.Customers.AccountLimit() > 0 {
		scopes = append(scopes, registry.Scope{Actions: []string{subaccount.ActionCreate}, Caps: map[string]uint64{subaccount.CapName: w.Customers.AccountLimit()}})
	}
	return agents.Delegation{Scopes: scopes, Supervised: new(team.Supervision != SupervisionOff)}
}

// An AmountResolver returns the stored integer of a quota's amount. key is its place within the workload.
type AmountResolver func(key, meter string, a limits.Amount) (uint64, error)

// HasLimits reports whether the workload or its customers have a budget or a quota.
func (w *Workload) HasLimits() bool {
	return w.Budget != "" || len(w.Quotas) > 0 || w.Customers != nil && (w.Customers.Budget != "" || len(w.Customers.Quotas) > 0)
}

// AccountQuotas returns the quotas of a workload's account, without the account. A customer's limit is
// the default for each account below.
func (w *Workload) AccountQuotas(resolve AmountResolver) ([]kind.QuotaBody, error) {
	quotas, err := w.parse("", resolve)
	if w.Customers == nil || err != nil {
		return quotas, err
	}
	each, err := w.Customers.parse("customers.", resolve)
	for _, q := range each {
		limit := q.Limit
		i := slices.IndexFunc(quotas, func(own kind.QuotaBody) bool { return own.Meter == q.Meter && own.Period == q.Period })
		if i < 0 { // the customers together have no limit
			q.Limit = subaccount.NoLimit
			q.Thresholds = nil
			i = len(quotas)
			quotas = append(quotas, q)
		}
		quotas[i].Each = &limit
	}
	return quotas, err
}

// parse returns the limits. With a nil resolve it only checks them, and an amount with a unit is 0.
func (l Limits) parse(prefix string, resolve AmountResolver) (quotas []kind.QuotaBody, _ error) {
	if l.Budget != "" {
		budget, err := money.ParseBudget(l.Budget)
		if err != nil {
			return nil, fmt.Errorf("%w; write one such as 200USD/month", err)
		}
		budget.Thresholds = budgets.DefaultThresholds()
		quotas = append(quotas, budget)
	}
	for _, meter := range slices.Sorted(maps.Keys(l.Quotas)) {
		limit, err := limits.Parse(meter, l.Quotas[meter])
		if _, isMoney := kind.MoneyCurrency(meter); isMoney {
			err = errors.New("use budget for money")
		}
		if err != nil {
			return nil, fmt.Errorf("invalid quota %.60q of %.60q: %w", l.Quotas[meter], meter, err)
		}
		if resolve != nil {
			if limit.Quota.Limit, err = resolve(prefix+"quotas."+meter, meter, limit.Amount); err != nil {
				return nil, err
			}
		}
		quotas = append(quotas, limit.Quota)
	}
	for _, q := range quotas {
		q.Account = nhi.ID{1}
		if err := q.Check(); err != nil {
			return nil, fmt.Errorf("invalid limit of %.60q: %w", q.Meter, err)
		}
	}
	return quotas, nil
}

func (f *File) validateRights(key string, team *Team, w *Workload) error {
	invalid := f.Delegation(team, w, true).CheckScopes()
	errs := []error{f.Require(invalid == nil, key+".scope", "%v", invalid)}
	for _, action := range w.Scope {
		errs = append(errs,
			f.Require(!registry.Administrative(action), key+".scope", "%q covers an administrative action; name the operations that the agent performs", action),
			f.Require(!strings.HasPrefix(action, "subaccount."), key+".scope", "use the key customers instead of %q", action))
	}
	own, err := f.validateLimits(key, w.Limits)
	errs = append(errs, err)
	if c := w.Customers; c != nil {
		each, err := f.validateLimits(key+".customers", c.Limits)
		errs = append(errs, err, f.Require(c.Create <= subaccount.MaxLimit, key+".customers.create", "write at most %d", subaccount.MaxLimit))
		for _, q := range each {
			// An account has one rolling window in hours, and one in days, for each meter.
			clashes := slices.ContainsFunc(own, func(o kind.QuotaBody) bool { return o.Meter == q.Meter && o.Period == q.Period && o.Last != q.Last })
			errs = append(errs, f.Require(!clashes, key+".customers", "give %s the same rolling window as the workload's own limit", q.Meter))
		}
	}
	return errors.Join(errs...)
}

func (f *File) validateLimits(key string, l Limits) ([]kind.QuotaBody, error) {
	quotas, err := l.parse("", nil)
	return quotas, errors.Join(
		f.Require(err == nil, key, "%v", err),
		f.Require(l.Budget == "" || f.Prices != "", key+".budget", "spend is not measured; add providers and prices, or remove this budget"))
}
