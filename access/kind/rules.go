package kind

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
)

// Limits of sign-in rules.
const (
	MaxRules   = 200
	MaxBudgets = 8
	MaxActions = registry.MaxTokenActions - 1 // a token needs one more for its data class
	MaxURL     = 512
)

// RuleRoles are the roles that a rule can grant. A node can forge a provider's groups, so none of
// them administers anything.
const RuleRoles roles.Set = 1<<roles.Developer | 1<<roles.Approver | 1<<roles.Auditor | 1<<roles.Member

// RulesBody replaces a tenant's sign-in rules.
type RulesBody struct {
	Rules        []Rule `cbor:"1,keyasint,omitempty"` // the first that matches applies
	InferenceURL string `cbor:"2,keyasint,omitempty"` // the gateway that clients are told to use
	// Budgets are those of each personal account. Events cannot nest them as deep as a Rule.
	Budgets []Budget `cbor:"3,keyasint,omitempty"`
	// Base, if set, is the Version of the rules that these replace. The ledger refuses the event if
	// it has others, and does not store this field. It needs level.RulesBase.
	Base nhi.Digest `cbor:"4,keyasint,omitzero"`
}

// Version identifies the rules by their content. Empty rules have a version too.
func (b *RulesBody) Version() nhi.Digest {
	rules := *b
	rules.Base = nhi.Digest{}
	return sha256.Sum256(canon.MustMarshal(&rules))
}

// SetBase makes b replace only the rules that it was planned from.
func (b *RulesBody) SetBase(read *RulesBody) { b.Base = read.Version() }

// Rule says what the members of a provider's group get.
type Rule struct {
	Group     string       `cbor:"1,keyasint"`
	Account   nhi.ID       `cbor:"2,keyasint"`           // the parent of their personal accounts
	Actions   []string     `cbor:"3,keyasint"`           // the personal agent's scope; ascending
	Roles     []roles.Role `cbor:"4,keyasint,omitempty"` // ascending
	DataClass string       `cbor:"5,keyasint,omitempty"` // of the tokens; empty means restricted
}

// Budget is a limit that blocks.
type Budget struct {
	Meter  string       `cbor:"1,keyasint"`
	Period meter.Period `cbor:"2,keyasint"`
	Last   uint8        `cbor:"3,keyasint,omitempty"` // of a rolling period
	Limit  uint64       `cbor:"4,keyasint"`
	Group  string       `cbor:"5,keyasint,omitempty"` // of its rule, in a RulesBody
	Alert  bool         `cbor:"6,keyasint,omitempty"` // at 80% and 100%; needs level.SelfService
}

// Quota returns the budget as a quota of an account.
func (b Budget) Quota(account nhi.ID) *meter.QuotaBody {
	q := &meter.QuotaBody{Account: account, Meter: b.Meter, Period: b.Period, Last: b.Last, Limit: b.Limit, Mode: meter.Block}
	if b.Alert {
		q.Thresholds = []uint16{80, 100}
	}
	return q
}

// SameQuota reports whether an account can have only one of the two budgets.
func (b Budget) SameQuota(other Budget) bool {
	return b.Meter == other.Meter && b.Period == other.Period
}

// Kind implements Body.
func (*RulesBody) Kind() string { return Rules }

// Find returns the rule of a group, or nil.
func (b *RulesBody) Find(group string) *Rule { return b.Match([]string{group}) }

// BudgetsOf returns the budgets of a rule, without their group.
func (b *RulesBody) BudgetsOf(group string) (budgets []Budget) {
	for _, budget := range b.Budgets {
		if budget.Group == group {
			budget.Group = ""
			budgets = append(budgets, budget)
		}
	}
	return budgets
}

// Match returns the first rule whose group is among groups, or nil.
func (b *RulesBody) Match(groups []string) *Rule {
	for i := range b.Rules {
		if slices.Contains(groups, b.Rules[i].Group) {
			return &b.Rules[i]
		}
	}
	return nil
}

// Check implements Body.
func (b *RulesBody) Check() error {
	if len(b.Rules) > MaxRules {
		return fmt.Errorf("there are %d rules; the limit is %d", len(b.Rules), MaxRules)
	}
	if u := b.InferenceURL; u != "" && (len(u) > MaxURL || !visibleASCII(u) || !strings.HasPrefix(u, "https://") && !strings.HasPrefix(u, "http://")) {
		return fmt.Errorf("the inference URL must be an https:// URL of at most %d ASCII characters", MaxURL)
	}
	for i := range b.Rules {
		r := &b.Rules[i]
		if b.Find(r.Group) != r {
			return fmt.Errorf("group %q has two rules; remove one of them", r.Group)
		}
	}
	for i, r := range b.Rules {
		if err := r.check(b.BudgetsOf(r.Group)); err != nil {
			return fmt.Errorf("rule %d (group %q): %w", i+1, r.Group, err)
		}
	}
	for _, budget := range b.Budgets {
		if b.Find(budget.Group) == nil {
			return fmt.Errorf("group %q has a budget but no rule", budget.Group)
		}
	}
	return nil
}

func checkGroup(name string) error { return oversight.CheckGroups([]string{name}) }

func (r *Rule) check(budgets []Budget) error {
	if err := checkGroup(r.Group); err != nil {
		return err
	}
	if r.Account.IsZero() {
		return errors.New("the account is missing")
	}
	if len(budgets) > MaxBudgets {
		return fmt.Errorf("there are %d budgets; the limit is %d", len(budgets), MaxBudgets)
	}
	for i, b := range budgets {
		if err := b.Quota(r.Account).Check(); err != nil {
			return fmt.Errorf("budget %d: %w", i+1, err)
		}
		if slices.ContainsFunc(budgets[:i], b.SameQuota) {
			return errors.New("two budgets have the same currency and period; remove one of them")
		}
	}
	if set, err := roles.Check(r.Roles, false); err != nil || set&^RuleRoles != 0 {
		return fmt.Errorf("a rule can grant only the roles %s; grant others with `creto role set`", RuleRoles)
	}
	if r.DataClass != "" {
		if _, err := meter.ParseDataClass(r.DataClass); err != nil {
			return err
		}
	}
	return r.checkActions()
}

func (r *Rule) checkActions() error {
	if len(r.Actions) == 0 || len(r.Actions) > MaxActions {
		return fmt.Errorf("the scope has %d actions; it needs 1 to %d", len(r.Actions), MaxActions)
	}
	for i, action := range r.Actions {
		token := registry.TokenCreateBody{Token: nhi.Digest{1}, Agent: nhi.ID{1}, Actions: []string{action}, Expires: 1}
		if _, err := token.Encode(); err != nil {
			return fmt.Errorf("%q is not an action such as inference.* or usage", action)
		}
		if registry.Administrative(action) {
			return fmt.Errorf("the scope %q includes an administrative action; name the actions that the agent needs", action)
		}
		if i > 0 && r.Actions[i-1] >= action {
			return errors.New("the scope is not sorted and unique")
		}
	}
	return nil
}

// TokenActions returns the actions of a token under the rule.
func (r *Rule) TokenActions() []string {
	actions := slices.Clone(r.Actions)
	if class, err := meter.ParseDataClass(r.DataClass); err == nil {
		actions = append(actions, class.Action())
	}
	slices.Sort(actions)
	return slices.Compact(actions)
}
