package console

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/admin/budgetedit"
	"github.com/creto-systems/creto/console/budgetindex"
	"github.com/creto-systems/creto/meter/budgets"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
)

// CanEditBudgets reports whether the person can set budgets without a delegation. The ledger enforces it.
func (s *session) CanEditBudgets() bool { return s.Roles.Has(roles.TenantAdmin) }

// editedAccount returns the account in the path, if the person can see its budgets.
func (c budgetPages) editedAccount(r *request) (row budgetindex.Row, err error) {
	id, err := nhi.ParseID(r.PathValue("id"))
	if err != nil {
		return row, errNotFound
	}
	var found bool
	if err := c.read(r, func(s budgetindex.Selection) { row, found = s.Account(id) }); err != nil {
		return row, err
	}
	if !found {
		return row, errNotFound
	}
	return row, nil
}

func (c budgetPages) showBudgetForm(r *request) error {
	row, err := c.editedAccount(r)
	if err != nil {
		return err
	}
	named, err := c.nameBudgets(r, []budgetindex.Row{row})
	if err != nil {
		return err
	}
	return c.render(r, "budget", page{Title: "Budget of " + named[0].Name, Section: "budgets", Data: named[0]})
}

func (c budgetPages) changeBudget(r *request) error {
	row, err := c.editedAccount(r)
	if err != nil {
		return err
	}
	p, err := c.confirm(r, func(p *proposal) (err error) {
		if p.Result["notice"], err = c.planBudget(r, p, row); err != nil {
			return asInputError(err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return c.done(r, r.Path("/budgets?account="+row.Account.String()), p.Result["notice"])
}

// planBudget adds the form's change to a proposal, and returns the notice to show once it is made.
func (c budgetPages) planBudget(r *request, p *proposal, row budgetindex.Row) (notice string, err error) {
	field := func(name string) string { return strings.TrimSpace(r.PostForm.Get(name)) }
	currency, err := money.ParseCurrency(field("currency"))
	if err != nil {
		return "", err
	}
	meter, err := kind.BudgetMeter(currency, field("model"))
	if err != nil {
		return "", err
	}
	period, last, err := money.ParsePeriod(field("period"))
	if err != nil {
		return "", err
	}
	action, per := field("do"), periodPhrase(period.Span(last))+money.Scope(meter)
	var stored *budgetindex.Budget
	if i := slices.IndexFunc(row.Budgets, func(b budgetindex.Budget) bool { return b.Meter == meter && b.Quota.Period == period }); i >= 0 {
		stored = &row.Budgets[i]
	}
	isOwn, sets := stored != nil && !stored.FromAbove, action == "set" || action == "add"
	switch {
	case !slices.Contains([]string{"add", "set", "raise", "remove", "alerts-on", "alerts-off"}, action):
		return "", fmt.Errorf("the action %q is not add, set, raise, remove, alerts-on or alerts-off", action)
	case action == "add" && isOwn:
		return "", fmt.Errorf("this account already has a budget of %s %s; change or remove that one, or choose another period",
			stored.Format(stored.Quota.Limit), budgetView{stored}.Per())
	case !sets && !isOwn && (action != "raise" || stored == nil):
		return "", fmt.Errorf("this account has no budget of its own in %s %s; reload the page", currency, per)
	case action == "remove":
		return "Budget removed.", budgetedit.Remove(r.Context(), p, row.Account, meter, field("period"), field("reason"))
	case action == "alerts-on":
		return "Alerts turned on.", budgetedit.SetThresholds(r.Context(), p, &stored.Counter, budgets.DefaultThresholds())
	case action == "alerts-off":
		return "Alerts turned off.", budgetedit.SetThresholds(r.Context(), p, &stored.Counter, nil)
	}
	amount, err := budgets.ParseAmount(currency, strings.TrimPrefix(field("amount"), "+"))
	if err != nil {
		return "", err
	}
	if sets {
		b := kind.QuotaBody{Account: row.Account, Meter: meter, Period: period, Limit: amount, Mode: kind.Block, Thresholds: budgets.DefaultThresholds()}
		if stored != nil {
			b = budgets.WithLimit(&stored.Counter, amount)
		}
		b.Last, b.Reason = last, field("reason")
		notes, err := c.planLimit(r, p, b, stored)
		return fmt.Sprintf("Budget set to %s %s.%s", money.Format(amount, currency), per, notes), err
	}
	length, err := time.ParseDuration(field("for"))
	switch {
	case err != nil || length < time.Minute || length > kind.MaxRaiseTime:
		return "", fmt.Errorf("the duration %q is not between 1m and 2160h", field("for"))
	case amount == 0:
		return "", errors.New("enter an amount above 0 to raise the budget by")
	case field("reason") == "":
		return "", errors.New("enter a reason for the raise")
	}
	obstacles, err := c.obstacles(r, limits.Grant{Account: row.Account, Meter: meter, Period: period, By: amount})
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("Budget raised by %s for %s.%s", money.Format(amount, currency), formatDuration(int64(length)), obstacles),
		budgetedit.Raise(r.Context(), p, kind.RaiseBody{
			Account: row.Account, Meter: meter, Period: period, By: amount, Until: r.Now + int64(length), Reason: field("reason"),
		})
}

// planLimit adds a budget to a proposal, and returns the sentences to add to its notice. stored is the
// budget that it replaces, or nil.
func (c budgetPages) planLimit(r *request, p *proposal, b kind.QuotaBody, stored *budgetindex.Budget) (notes string, err error) {
	if r.PostForm.Has("each") {
		b.Each = nil
	}
	if text := strings.TrimSpace(r.PostForm.Get("each")); text != "" {
		currency, _ := kind.BudgetCurrency(b.Meter)
		each, err := budgets.ParseAmount(currency, text)
		if err != nil {
			return "", err
		}
		b.Each = &each
	}
	if stored == nil {
		if err := c.checkNewBudget(r, b.Account, b.Meter); err != nil {
			return "", err
		}
		return " It counts what was already spent in its period.", budgetedit.Set(r.Context(), p, b)
	}
	old := stored.Proto()
	if notes, err = c.obstacles(r, limits.GrantOf(&b, old)); err != nil {
		return "", err
	}
	for _, note := range limits.KeptRaises(&b, old, limits.MoneyMeter(b.Meter)) {
		notes += " " + sentence(note)
	}
	return notes, budgetedit.Change(r.Context(), p, b, old)
}
