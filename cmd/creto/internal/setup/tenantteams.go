package setup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/access/signinrule"
	"github.com/creto-systems/creto/internal/change"
	"github.com/creto-systems/creto/internal/manifest"
	"github.com/creto-systems/creto/internal/metering/budgets"
	"github.com/creto-systems/creto/internal/names"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// teamAccount derives a team's account from its name, so that no run can create it twice.
func teamAccount(tenant nhi.ID, name string) nhi.ID {
	sum := sha256.Sum256(slices.Concat([]byte("creto/setup/team/v1"), tenant[:], []byte(name)))
	return nhi.ID(sum[:])
}

// teamManifest returns the teams as `creto apply` would read them.
func teamManifest(f *File, tenant nhi.ID, active uint32) (*manifest.Manifest, error) {
	spec := &manifest.Manifest{
		Accounts: map[string]*manifest.Account{}, IDs: map[string]nhi.ID{}, SignIn: &manifest.SignIn{InferenceURL: f.URL + "/inference/v1"},
	}
	for _, team := range f.Teams {
		id := teamAccount(tenant, team.Name)
		spec.Accounts[team.Name], spec.IDs[team.Name] = &manifest.Account{Type: "team"}, id
		if team.Budget != "" {
			spec.Quotas = append(spec.Quotas, &manifest.Quota{Account: team.Name, Budget: team.Budget, Thresholds: budgets.DefaultThresholds()})
		}
		rule := &manifest.SignInRule{Group: team.Group, Account: team.Name, Supervised: team.Supervision != SupervisionOff, NoBudget: team.Budget == ""}
		if team.MemberBudget != "" {
			rule.Budgets = []string{team.MemberBudget}
		}
		if len(f.MCPServers) > 0 || f.Node.MCP.Enabled() {
			rule.Scope = signinrule.MCPScope(active)
		}
		rule.Scope = team.withSandboxes(rule.Scope)
		if f.SignIn != nil {
			spec.SignIn.Rules = append(spec.SignIn.Rules, rule)
		}
	}
	if err := spec.Complete(); err != nil {
		return nil, f.ErrorAt("teams", "%v", err)
	}
	return spec, nil
}

// planTeams plans with package manifest, and splits the result into items.
func (t *tenantRun) planTeams(ctx context.Context) ([]*tenantItem, error) {
	spec, err := teamManifest(t.File, t.id, t.info.GetActiveLevel())
	if err != nil {
		return nil, err
	}
	for _, rule := range spec.SignIn.Rules {
		rule.Alerts = t.info.GetActiveLevel() >= level.SelfService
	}
	var enforced string
	if t.info.GetActiveLevel() < level.Teams {
		if enforced, err = t.addCopiedPolicy(ctx, spec); err != nil {
			return nil, err
		}
	}
	rules, err := t.planRules(ctx, spec.SignIn)
	if err != nil {
		return nil, err
	}
	spec.SignIn = nil
	plan, err := manifest.NewPlan(ctx, manifest.Config{Conn: t.conn, Tenant: t.id, Reason: "creto setup"}, spec)
	if err != nil {
		return nil, err
	}
	var items []*tenantItem
	newItem := func(item *tenantItem, selects func(manifest.Change) bool) *tenantItem {
		for _, c := range plan.Changes {
			if c.Action == manifest.Extra || !selects(c) {
				continue
			}
			one, text := *plan, cmp.Or(c.ToText, c.To)
			one.Changes = []manifest.Change{c}
			item.add(func(ctx context.Context) error {
				return one.Apply(ctx, manifest.ApplyConfig{Submitter: t.authority, SaveIDs: func(map[string]nhi.ID) error { return nil }, StepTimeout: tenantStepLimit})
			}, "%s %s %s: %s", c.Action, c.Resource, c.Name, text)
		}
		items = append(items, item)
		return item
	}
	for i, team := range t.File.Teams {
		key, id := fmt.Sprintf("teams[%d]", i), spec.IDs[team.Name]
		account := newItem(&tenantItem{name: "team " + team.Name, always: true}, func(c manifest.Change) bool {
			return c.Resource == "account" && c.Name == team.Name && c.Action == manifest.Create
		})
		if len(account.steps) > 0 {
			taken, err := names.Lookup(ctx, t.conn, t.id, names.Account, team.Name)
			if err != nil {
				return nil, err
			}
			if len(taken.Matches(team.Name)) > 0 {
				return nil, t.File.ErrorAt(key+".name", "somebody has created an account with this name in the console or CLI; choose another name")
			}
		}
		var quota string // its name in the plan; empty without a budget
		for _, q := range spec.Quotas {
			if q.Account == team.Name {
				quota = q.Account + ":" + q.Meter + "/" + q.Period
			}
		}
		budget := newItem(&tenantItem{
			name: "budget of " + team.Name, key: key + ".budget", file: team.Budget,
			read: func(ctx context.Context) (string, error) { return t.readBudgets(ctx, id) },
		}, func(c manifest.Change) bool {
			return c.Resource == "quota" && c.Name == quota
		})
		// A budget with another period would not replace the old one.
		old, err := money.ParseBudget(t.state.Applied[budget.name].File)
		if now, _ := money.ParseBudget(team.Budget); err == nil && (old.Meter != now.Meter || old.Period != now.Period) {
			currency, _ := kind.MoneyCurrency(old.Meter)
			period := old.Period.Span(old.Last)
			if slices.ContainsFunc(plan.Changes, func(c manifest.Change) bool { return c.Name == team.Name+":"+old.Meter+"/"+period }) {
				budget.add(func(ctx context.Context) error {
					return budgets.Remove(ctx, change.SignedBy(t.authority), id, currency, period, "creto setup")
				}, "remove the budget of %s per %s", team.Name, period)
			}
		}
	}
	if spec.Policy != nil {
		item := newItem(&tenantItem{name: "policy", key: "teams", file: enforced, read: t.readPolicy}, func(c manifest.Change) bool { return c.Resource == "policy" })
		if t.restored && len(item.steps) > 0 {
			item.steps[0].text += "; this also replaces any rules that an admin added to the policy"
		}
	}
	for _, item := range items {
		if err := item.refresh(ctx); err != nil {
			return nil, fmt.Errorf("read the %s: %w", item.name, err)
		}
	}
	records, err := t.planRecords(ctx)
	if err != nil {
		return nil, err
	}
	// The sign-in rules come last, so that no new member runs without the policy. A budget is removed
	// only after the team has own_login, because nothing would limit its calls in between.
	var removed []*tenantItem
	items = slices.DeleteFunc(items, func(item *tenantItem) bool {
		removes := item.file == "" && strings.HasSuffix(item.key, ".budget")
		if removes {
			removed = append(removed, item)
		}
		return removes
	})
	return append(slices.Concat(items, records, removed), rules), nil
}

// readBudgets describes an account's own budgets, without temporary raises.
func (t *tenantRun) readBudgets(ctx context.Context, account nhi.ID) (string, error) {
	r, err := cretov1.NewMeterServiceClient(t.conn).GetQuota(ctx, &cretov1.GetQuotaRequest{Tenant: t.id[:], Account: account[:]})
	if creto.NotFound(err) {
		return "", nil
	}
	var list []string
	for _, c := range r.GetCounters() {
		if currency, ok := kind.MoneyCurrency(c.GetMeter()); ok && bytes.Equal(c.GetAccount(), account[:]) && !c.GetFromAbove() {
			text := money.Format(c.GetLimitSet(), currency) + "/" + c.GetPeriod()
			if len(c.GetThresholds()) == 0 {
				text += " without alerts"
			}
			list = append(list, text)
		}
	}
	slices.Sort(list)
	return strings.Join(list, ", "), err
}
