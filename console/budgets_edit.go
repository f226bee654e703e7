package console

import (
	"errors"
	"fmt"
	"net/http"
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
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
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
		if p.Result["notice"], err = planBudget(r, p, row); err != nil {
			return failure(http.StatusBadRequest, "%s", sentence(err.Error()))
		}
		return nil
	})
	if err != nil {
		return err
	}
	return c.done(r, r.Path("/budgets?account="+row.Account.String()), p.Result["notice"])
}

// planBudget adds the form's change to a proposal, and returns the notice to show once it is made.
// Every error is a problem with the form.
func planBudget(r *request, p *proposal, row budgetindex.Row) (notice string, err error) {
	field := func(name string) string { return strings.TrimSpace(r.PostForm.Get(name)) }
	currency, err := money.ParseCurrency(field("currency"))
	if err != nil {
		return "", err
	}
	period, last, err := money.ParsePeriod(field("period"))
	if err != nil {
		return "", err
	}
	action, per := field("do"), periodPhrase(period.Span(last))
	i := slices.IndexFunc(row.Budgets, func(b budgetindex.Budget) bool { return b.Currency == currency && b.Quota.Period == period })
	switch {
	case !slices.Contains([]string{"set", "raise", "remove", "alerts-on", "alerts-off"}, action):
		return "", fmt.Errorf("the action %q is not set, raise, remove, alerts-on or alerts-off", action)
	case action != "set" && (i < 0 || row.Budgets[i].FromAbove):
		return "", fmt.Errorf("this account has no budget of its own in %s %s; reload the page", currency, per)
	case action == "remove":
		return "Budget removed.", budgetedit.Remove(r.Context(), p, row.Account, currency, field("period"), field("reason"))
	case action == "alerts-on":
		return "Alerts turned on.", budgetedit.SetThresholds(r.Context(), p, &row.Budgets[i].Counter, budgets.DefaultThresholds())
	case action == "alerts-off":
		return "Alerts turned off.", budgetedit.SetThresholds(r.Context(), p, &row.Budgets[i].Counter, nil)
	}
	amount, err := budgets.ParseAmount(currency, strings.TrimPrefix(field("amount"), "+"))
	if err != nil {
		return "", err
	}
	if action == "set" {
		b := kind.QuotaBody{Account: row.Account, Meter: kind.MoneyMeter(currency), Period: period, Limit: amount, Mode: kind.Block, Thresholds: budgets.DefaultThresholds()}
		var old *cretov1.Counter
		if i >= 0 {
			b, old = budgets.WithLimit(&row.Budgets[i].Counter, amount), row.Budgets[i].Proto()
		}
		b.Last, b.Reason = last, field("reason")
		notice = fmt.Sprintf("Budget set to %s %s.", money.Format(amount, currency), per)
		return notice + budgetWarnings(&b, row), budgetedit.Change(r.Context(), p, b, old)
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
	return fmt.Sprintf("Budget raised by %s for %s.", money.Format(amount, currency), formatDuration(int64(length))),
		budgetedit.Raise(r.Context(), p, kind.RaiseBody{
			Account: row.Account, Meter: kind.MoneyMeter(currency), Period: period, By: amount, Until: r.Now + int64(length), Reason: field("reason"),
		})
}

// budgetWarnings returns the sentences to add to the notice about a budget that is set.
func budgetWarnings(b *kind.QuotaBody, row budgetindex.Row) (text string) {
	var counters limits.Counters
	for i := range row.Budgets {
		counters = append(counters, row.Budgets[i].Proto())
	}
	m := limits.MoneyMeter(b.Meter)
	for _, warning := range append(limits.KeptRaises(b, counters.Find(b), m), limits.Restart(b, counters.Quotas())) {
		if warning != "" {
			text += " " + sentence(warning)
		}
	}
	return text
}
