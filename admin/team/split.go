package team

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/access/change"
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/admin/budgetedit"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// A Split creates a team beside another, with all of its settings, for the people in one group.
type Split struct {
	From, Account nhi.ID // the old team and the new one
	Parent        nhi.ID // of both
	Name, Group   string

	// OldBudget is the budget that the teams divide, and Budget is the new team's part. Both are empty if
	// the old team has no budget. The old team's other limits are copied.
	OldBudget, Budget string
	// Additional leaves the old team's budget as it is, so that the two teams can spend more than it could.
	Additional bool

	// Revoked reports whether a person was revoked. The ledger accepts none as an approver.
	Revoked func(person nhi.ID) bool
}

// SplitRules returns the sign-in rules after a split. The new group's rule is a copy of the old team's
// first, and comes directly before it.
func (t *Tenant) SplitRules(s Split) (*access.RulesBody, error) {
	rules := t.Rules()
	at := slices.IndexFunc(rules.Rules, func(r access.Rule) bool { return r.Account == s.From })
	switch {
	case at < 0:
		return nil, errors.New("the team has no group, so nobody could move; give it a group first")
	case s.Group == "":
		return nil, errors.New("enter the group whose members move to the new team")
	case rules.Find(s.Group) != nil:
		return nil, errGroupTaken(s.Group)
	}
	rule := rules.Rules[at]
	for _, b := range rules.BudgetsOf(rule.Group) {
		b.Group = s.Group
		rules.Budgets = append(rules.Budgets, b)
	}
	rule.Group, rule.Account = s.Group, s.Account
	rules.Rules = slices.Insert(rules.Rules, at, rule)
	return rules, rules.Check()
}

// PlanSplit submits the events of a split. People move only once the new team has every setting, and the
// old team's budget falls only after that, so a plan that stops early changes nothing for anybody.
func (t *Tenant) PlanSplit(ctx context.Context, to change.Submitter, s Split) (*Result, error) {
	rules, err := t.SplitRules(s)
	if err != nil {
		return nil, err
	}
	counters, err := limits.Read(ctx, t.cluster.Conn, t.cluster.Tenant, s.From, "")
	if err != nil {
		return nil, fmt.Errorf("read the team's limits: %w", err)
	}
	// The new team has the same parent, and so the same limits from above.
	counters = slices.DeleteFunc(counters, (*cretov1.Counter).GetFromAbove)
	quotas, rest, err := s.divide(counters)
	if err != nil {
		return nil, err
	}
	p := &planner{Tenant: t, to: to}
	if err := CreateAccount(ctx, to, s.Account, s.Parent, s.Name); err != nil {
		return nil, err
	}
	for _, q := range quotas {
		if err := budgetedit.Set(ctx, to, q); err != nil {
			return nil, err
		}
	}
	if err := p.setManagers(ctx, s.Account, slices.DeleteFunc(t.Managers(s.From), s.Revoked)); err != nil {
		return nil, err
	}
	settings := t.Settings(s.From)
	settings.Name = s.Name
	t.split = &lineage{from: s.From, to: s.Account}
	if err := p.setControl(ctx, s.Account, settings, t.recordToCopy(s)); err != nil {
		return nil, err
	}
	if err := p.setRules(ctx, rules); err != nil {
		return nil, err
	}
	if rest != nil {
		err = budgetedit.Change(ctx, to, *rest, counters.Find(rest))
	}
	return &p.Result, err
}

// recordToCopy returns the old team's record. Its approvers stay the same people, also if they are its
// own group. The result is nil if it has no record: both teams then follow any team above them.
func (t *Tenant) recordToCopy(s Split) *Record {
	r, ok := t.Stored(s.From)
	if !ok && !slices.ContainsFunc(t.copied, func(c Copied) bool { return c.Account == s.From }) {
		return nil
	}
	if !ok {
		r = t.InEffect(s.From)
	}
	r.People = slices.DeleteFunc(r.People, s.Revoked)
	return &r
}

// divide returns the new team's quotas, and the old team's budget after the split, or nil if that stays.
func (s Split) divide(counters limits.Counters) (quotas []meter.QuotaBody, rest *meter.QuotaBody, _ error) {
	quotas = counters.Quotas()
	for i := range quotas {
		quotas[i].Account = s.Account
	}
	old, err := parseBudget(s.OldBudget)
	if err != nil {
		return nil, nil, err
	}
	part, err := parseBudget(s.Budget)
	switch {
	case err != nil:
		return nil, nil, err
	case old == nil && part == nil:
		return quotas, nil, nil
	case old == nil || counters.Find(old) == nil:
		return nil, nil, errors.New("the team has no budget to divide; reload the page")
	case part == nil:
		return nil, nil, errors.New("enter the new team's budget")
	case part.Meter != old.Meter || part.Period != old.Period || part.Last != old.Last:
		return nil, nil, fmt.Errorf("write the new team's budget in the currency and period of the old one, which is %s", s.OldBudget)
	}
	copied := findBudget(quotas, old)
	copied.Limit, copied.Burst = part.Limit, min(copied.Burst, part.Limit)
	if s.Additional {
		return quotas, nil, nil
	}
	// What the team has spent stays with it, so it can give away only what is left.
	counter := counters.Find(old)
	if left := min(counter.GetRemaining(), counter.GetLimitSet()); part.Limit >= left {
		currency, _ := money.Currency(old.Meter)
		return nil, nil, fmt.Errorf("the old team has only %s left in this period, and its calls would be refused; take less, or make the budget additional",
			money.Format(left, currency))
	}
	rest = new(limits.QuotaOf(counter))
	rest.Limit -= part.Limit
	rest.Burst = min(rest.Burst, rest.Limit)
	return quotas, rest, nil
}
