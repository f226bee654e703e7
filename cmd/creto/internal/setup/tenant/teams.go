package tenant

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/creto-systems/creto/cmd/creto/internal/setup/spec"
	"github.com/creto-systems/creto/internal/change"
	"github.com/creto-systems/creto/internal/lib/paging"
	"github.com/creto-systems/creto/internal/metering/budgets"
	"github.com/creto-systems/creto/internal/names"
	"github.com/creto-systems/creto/internal/team"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// planTeams puts the sign-in rules last, so that no new member runs without the policy. A team's only
// budget is removed after the team has own_login, because nothing would limit its calls in between.
func (t *run) planTeams(ctx context.Context) ([]*planItem, error) {
	accounts, err := t.planAccounts(ctx)
	if err != nil {
		return nil, err
	}
	var items, removals []*planItem
	for i, file := range t.File.Teams {
		budget, err := t.planBudget(ctx, i)
		if err != nil {
			return nil, fmt.Errorf("read the budget of %s: %w", file.Name, err)
		}
		items = append(items, accounts[i])
		if file.Budget == "" {
			removals = append(removals, budget)
		} else {
			items = append(items, budget)
		}
	}
	if t.info.GetActiveLevel() < level.Teams {
		policy, err := t.planCopiedPolicy(ctx)
		if err != nil {
			return nil, err
		}
		items = append(items, policy...)
	}
	rules, err := t.planRules(ctx)
	if err != nil {
		return nil, err
	}
	records, err := t.planRecords(ctx)
	if err != nil {
		return nil, err
	}
	return append(slices.Concat(items, records, removals), rules), nil
}

// planAccounts returns an item for each team. It refuses a new team whose name is taken or misleading.
func (t *run) planAccounts(ctx context.Context) (items []*planItem, _ error) {
	existing, taken, err := t.readTeamAccounts(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the teams' accounts: %w", err)
	}
	// The ledger never compares names, and somebody can take one while setup waits for confirmation.
	checkedAgain := false
	create := func(ctx context.Context, name string) error {
		if !checkedAgain {
			checkedAgain = true
			if _, err := t.planAccounts(ctx); err != nil {
				return err
			}
		}
		return t.createTeam(ctx, name)
	}
	listed := team.Names{}
	for i, file := range t.File.Teams {
		key := fmt.Sprintf("teams[%d].name", i)
		account := spec.TeamAccount(t.id, file.Name)
		item := &planItem{name: "team " + file.Name, always: true}
		items = append(items, item)
		if !existing[account] {
			if t.restored { // the team may have existed beside a similar one before the restore
				clear(taken)
			}
			if err := team.CheckNewName(ctx, t.policyCluster(), file.Name, account, taken); err != nil {
				return nil, t.File.ErrorAt(key, "%v", err)
			}
			item.add(func(ctx context.Context) error { return create(ctx, file.Name) }, "create account %s: %s", file.Name, team.AccountType)
		}
		if err := listed.Add(file.Name); err != nil {
			t.Warn(t.File.ErrorAt(key, "%v", err).Error())
		}
	}
	return items, nil
}

// readTeamAccounts returns the accounts of all teams, and the names of the open ones.
func (t *run) readTeamAccounts(ctx context.Context) (map[nhi.ID]bool, team.Names, error) {
	existing := map[nhi.ID]bool{}
	var open []nhi.ID
	req := &cretov1.ListAccountsRequest{Tenant: t.id[:], PageSize: 1000}
	for a, err := range paging.Items(ctx, cretov1.NewMeterServiceClient(t.conn).ListAccounts, req, (*cretov1.ListAccountsResponse).GetAccounts) {
		if err != nil {
			return nil, nil, err
		}
		if a.GetType() != team.AccountType {
			continue
		}
		existing[names.ToID(a.GetId())] = true
		if a.GetClosedIndex() == 0 && names.ToID(a.GetParent()) == t.id {
			open = append(open, names.ToID(a.GetId()))
		}
	}
	directory, err := names.Describe(ctx, t.conn, t.id, names.Account, open, len(open))
	if err != nil {
		return nil, nil, err
	}
	taken := team.Names{}
	for _, id := range open {
		entry, _ := directory.Get(id)
		_ = taken.Add(entry.Name) // existing teams can look alike
	}
	return existing, taken, nil
}

// createTeam puts the account of a team such as search/indexing below that of search.
func (t *run) createTeam(ctx context.Context, name string) error {
	parent := t.id
	if dir := path.Dir(name); dir != "." {
		parent = spec.TeamAccount(t.id, dir)
	}
	return team.CreateAccount(ctx, change.SignedBy(t.authority), spec.TeamAccount(t.id, name), parent, path.Base(name))
}

func (t *run) planBudget(ctx context.Context, i int) (*planItem, error) {
	file := t.File.Teams[i]
	account := spec.TeamAccount(t.id, file.Name)
	stored, err := team.ReadBudgets(ctx, t.policyCluster(), account)
	if err != nil {
		return nil, err
	}
	item := &planItem{name: "budget of " + file.Name, key: fmt.Sprintf("teams[%d].budget", i), file: file.Budget, cluster: describeBudgets(stored)}
	item.read = func(ctx context.Context) (string, error) {
		now, err := team.ReadBudgets(ctx, t.policyCluster(), account)
		return describeBudgets(now), err
	}
	plan := team.BudgetEdit{Account: account, Old: parseBudget(t.state.Applied[item.name].File), New: parseBudget(file.Budget)}.Plan(stored)
	submit := func(b kind.QuotaBody) func(context.Context) error {
		b.Reason = reason
		return func(ctx context.Context) error { return budgets.Set(ctx, change.SignedBy(t.authority), b) }
	}
	if b := plan.Set; b != nil {
		action, old := "create", ""
		if plan.Changes != nil {
			action = "change"
			old = "; it was " + describeBudgets([]kind.QuotaBody{*plan.Changes})
		}
		item.add(submit(*b), "%s quota %s:%s/%s: %s, %s, thresholds %v%s",
			action, file.Name, b.Meter, b.Period.Span(b.Last), formatLimit(*b), b.Mode, b.Thresholds, old)
	}
	if b := plan.Remove; b != nil {
		item.add(submit(*b), "remove the budget of %s per %s", file.Name, b.Period.Span(b.Last))
	}
	return item, nil
}

// parseBudget returns nil for a team without a budget. Load has checked the others.
func parseBudget(text string) *kind.QuotaBody {
	b, err := money.ParseBudget(text)
	if err != nil {
		return nil
	}
	return &b
}

func formatLimit(b kind.QuotaBody) string {
	currency, _ := kind.MoneyCurrency(b.Meter)
	return money.Format(b.Limit, currency)
}

// describeBudgets returns the text that creto.state has for an account's budgets.
func describeBudgets(stored []kind.QuotaBody) string {
	var list []string
	for _, b := range stored {
		text := formatLimit(b) + "/" + b.Period.Span(b.Last)
		if len(b.Thresholds) == 0 {
			text += " without alerts"
		}
		// The file cannot set these, so applying it would remove them.
		if b.Mode != kind.Block || b.Each != nil || b.Carry != nil || b.Anchor > 0 || b.Beyond > 0 {
			text += " with options from the CLI"
		}
		list = append(list, text)
	}
	slices.Sort(list)
	return strings.Join(list, ", ")
}
