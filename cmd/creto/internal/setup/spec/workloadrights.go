package spec

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/internal/agents"
	"github.com/creto-systems/creto/internal/metering/budgets"
	"github.com/creto-systems/creto/internal/subaccount"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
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
	Create uint64 `yaml:"create"` // how many accounts it can create for unknown IDs
	Limits `yaml:",inline"`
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
	}
	scopes := []registry.Scope{{Actions: slices.Compact(slices.Sorted(slices.Values(actions)))}}
	if w.Customers != nil && w.Customers.Create > 0 {
		scopes = append(scopes, registry.Scope{Actions: []string{subaccount.ActionCreate}, Caps: map[string]uint64{subaccount.CapName: w.Customers.Create}})
	}
	return agents.Delegation{Scopes: scopes, Supervised: new(team.Supervision != SupervisionOff)}
}

// AccountQuotas returns the quotas of a workload's account, without the account. A customer's limit is
// the default for each account below. Load has checked the texts.
func (w *Workload) AccountQuotas() []kind.QuotaBody {
	quotas, _ := w.parse()
	if w.Customers == nil {
		return quotas
	}
	each, _ := w.Customers.parse()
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
	return quotas
}

func (l Limits) parse() (quotas []kind.QuotaBody, _ error) {
	if l.Budget != "" {
		budget, err := money.ParseBudget(l.Budget)
		if err != nil {
			return nil, fmt.Errorf("%w; write one such as 200USD/month", err)
		}
		budget.Thresholds = budgets.DefaultThresholds()
		quotas = append(quotas, budget)
	}
	for _, meter := range slices.Sorted(maps.Keys(l.Quotas)) {
		amount, span, _ := strings.Cut(l.Quotas[meter], "/")
		period, last, ok := kind.ParseSpan(span)
		limit, err := strconv.ParseUint(strings.ReplaceAll(amount, "_", ""), 10, 63)
		if _, isMoney := kind.MoneyCurrency(meter); err != nil || !ok || isMoney {
			return nil, fmt.Errorf("invalid quota %.60q of %.60q; write a number and a period, such as 1000/day, and use budget for money", l.Quotas[meter], meter)
		}
		quotas = append(quotas, kind.QuotaBody{Meter: meter, Limit: limit, Period: period, Last: last, Mode: kind.Block})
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
	for _, name := range []string{"budget", "quotas", "customers", "customers.budget", "customers.quotas"} {
		errs = append(errs, f.Require(!f.doc.IsEmpty(key+"."+name), key+"."+name, "give this key a value, or remove it"))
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
	quotas, err := l.parse()
	return quotas, errors.Join(
		f.Require(err == nil, key, "%v", err),
		f.Require(l.Budget == "" || f.Prices != "", key+".budget", "spend is not measured; add providers and prices, or remove this budget"))
}
