package console

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/console/budgetindex"
	"github.com/creto-systems/creto/console/report"
	"github.com/creto-systems/creto/internal/numeral"
	"github.com/creto-systems/creto/meter/budgets"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
)

// budgetRow is an account or a delegation with its names.
type budgetRow struct {
	budgetindex.Row
	Name, Path string
	Team       string // the name of the parent, unless that is the root account
	NameHidden bool
	// RefusedFor names the models that Refused and BlockedAbove are about, after a space, or is "".
	RefusedFor string
}

// ID returns the ID of the account or the delegation.
func (r budgetRow) ID() string {
	if r.Link.IsZero() {
		return r.Account.String()
	}
	return r.Link.String()
}

// Views returns the budgets.
func (r budgetRow) Views() []budgetView {
	views := make([]budgetView, len(r.Budgets))
	for i := range views {
		views[i] = budgetView{&r.Budgets[i]}
	}
	return views
}

// RefusalsBeside returns a copy of the row for each part of its refusals that goes with one budget.
func (r budgetRow) RefusalsBeside(position int) (parts []budgetRow) {
	for _, refusals := range r.RefusalsAt(position) {
		part := r
		part.Refused, part.BlockedAbove, part.RefusedFor = refusals.Refused, refusals.BlockedAbove, money.Scope(refusals.Meter)
		parts = append(parts, part)
	}
	return parts
}

// RefusedBy reports whether a limit for the same models as one of the row's budgets has refused today.
func (r budgetRow) RefusedBy(position int) bool {
	b := &r.Budgets[position]
	for i := range r.Budgets {
		if slices.ContainsFunc(r.RefusalsAt(i), func(x budgetindex.Refusals) bool {
			return x.Refused > 0 && kind.BudgetPattern(x.Meter) == kind.BudgetPattern(b.Meter)
		}) {
			return true
		}
	}
	return false
}

// IsRaisable reports whether the row is an account with a budget that can be raised.
func (r budgetRow) IsRaisable() bool {
	return r.Link.IsZero() && len(r.Budgets) > 0
}

// MoneyFirst returns the money budgets, and then the other quotas.
func (r budgetRow) MoneyFirst() []budgetView {
	isQuota := func(b budgetView) bool { return b.Currency == "" }
	isMoney := func(b budgetView) bool { return b.Currency != "" }
	return append(slices.DeleteFunc(r.Views(), isQuota), slices.DeleteFunc(r.Views(), isMoney)...)
}

// Tightest returns the most used budget, or nil. One that blocks comes first, and then those at risk.
func (r budgetRow) Tightest() *budgetView {
	if len(r.Budgets) == 0 {
		return nil
	}
	return new(tightest(r.Views()))
}

func tightest(views []budgetView) budgetView {
	urgency := func(b budgetView) int {
		switch {
		case b.Blocking:
			return 2
		case b.AtRisk():
			return 1
		}
		return 0
	}
	return slices.MaxFunc(views, func(a, b budgetView) int {
		return cmp.Or(cmp.Compare(urgency(a), urgency(b)), cmp.Compare(a.Used(), b.Used()))
	})
}

// nameBudgets adds the names that the person can read.
func (c *Console) nameBudgets(r *request, rows []budgetindex.Row) ([]budgetRow, error) {
	var accountIDs, identityIDs []nhi.ID
	for _, row := range rows {
		if identityIDs = append(identityIDs, row.Chain...); row.Link.IsZero() {
			accountIDs = append(accountIDs, row.Account)
		}
	}
	accounts, err := c.describe(r, names.Account, accountIDs)
	if err != nil {
		return nil, err
	}
	identities, err := c.describe(r, names.Identity, identityIDs)
	if err != nil {
		return nil, err
	}
	named := make([]budgetRow, len(rows))
	for i, row := range rows {
		out := budgetRow{Row: row}
		name := func(d *names.Directory, id nhi.ID) string {
			e, found := d.Get(id)
			out.NameHidden = out.NameHidden || e.Name == "" && (d.Partial || !found)
			return cmp.Or(e.Name, id.String())
		}
		switch {
		case row.Account == r.Tenant:
			out.Name, out.Path = "Root account", "/"
		case row.Link.IsZero():
			e, _ := accounts.Get(row.Account)
			out.Name, out.Path = name(accounts, row.Account), e.Path
			out.Team = strings.Trim(strings.TrimSuffix(e.Path, out.Name), "/")
		default:
			var path []string
			for _, id := range row.Chain {
				path = append(path, name(identities, id))
			}
			out.Name = strings.Join(path, " › ")
		}
		named[i] = out
	}
	return named, nil
}

// budgetView formats a budget.
type budgetView struct{ *budgetindex.Budget }

// Amount prepares a quantity of the budget's meter for display.
func (b budgetView) Amount(units uint64) report.Amount { return amountIn(b.Unit, units) }

func amountIn(u budgets.Unit, n uint64) report.Amount {
	if u.Currency == "" {
		return report.Amount{Exact: u.Decimal(n).String(), Text: u.Number(n)}
	}
	return report.NewAmount(money.Amount(n), u.Currency)
}

// BaseLimit is the limit without raises, as a form field's value.
func (b budgetView) BaseLimit() string {
	return numeral.Clarify(money.Number(b.Quota.Limit, b.Currency))
}

// Span is the period as the CLI writes it.
func (b budgetView) Span() string { return b.Quota.Period.Span(b.Quota.Last) }

// Per describes the period, and the models of a model budget.
func (b budgetView) Per() string { return periodPhrase(b.Span()) + b.Scope }

// Pattern is that of a model budget, or "".
func (b budgetView) Pattern() string { return kind.BudgetPattern(b.Meter) }

// EachLimit is the limit of each account below, as a form field's value.
func (b budgetView) EachLimit() string {
	if b.Quota.Each == nil {
		return ""
	}
	return numeral.Clarify(money.Number(*b.Quota.Each, b.Currency))
}

func periodPhrase(span string) string {
	switch span {
	case "hour", "day", "week", "month":
		return "per " + span
	case "total":
		return "in total"
	}
	return "per rolling " + span
}

// Current names the current period.
func (b budgetView) Current() string { return budgets.CurrentPeriod(b.Span()) }

// ResetsAt is the end of the period in ns, or 0.
func (b budgetView) ResetsAt() int64 { return b.Proto().GetResetsAtNs() }

// State is ok, low or exhausted. A budget that blocks is exhausted, even if a little remains.
func (b budgetView) State() string {
	switch {
	case b.Remaining == 0 || b.Blocking:
		return "exhausted"
	case b.AtRisk():
		return "low"
	}
	return "ok"
}

// UsedPercent is the share that is spent or held.
func (b budgetView) UsedPercent() string { return strconv.FormatFloat(100*b.Used(), 'f', 1, 64) }

// SpentPercent is UsedPercent without what is held.
func (b budgetView) SpentPercent() string {
	share := b.Used()
	if b.Open > 0 {
		share *= float64(b.Counted()) / (float64(b.Counted()) + float64(b.Open))
	}
	return strconv.FormatFloat(100*share, 'f', 1, 64)
}
