package setup

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	accesskind "github.com/creto-systems/creto/internal/access/kind"
	"github.com/creto-systems/creto/internal/agents"
	"github.com/creto-systems/creto/internal/lib/callerteam"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/oversight/kind"
	sandbox "github.com/creto-systems/creto/sandbox/kind"
)

// maxTeams follows from the sign-in rules, of which each team needs one.
const maxTeams = accesskind.MaxRules

// Team is an account with a budget, and the provider's group whose members use it.
type Team struct {
	Name         string     `yaml:"name"`
	Group        string     `yaml:"group"`
	Budget       string     `yaml:"budget"`
	MemberBudget string     `yaml:"member_budget"`
	OwnLogin     bool       `yaml:"own_login"`   // Load sets it if the file has no providers
	Supervision  string     `yaml:"supervision"` // Load sets the default
	Approvers    *Approvers `yaml:"approvers"`   // nil means the team's own group
	Managers     []string   `yaml:"managers"`    // names or IDs
	Sandboxes    []string   `yaml:"sandboxes"`   // templates
	Workloads    []Workload `yaml:"workloads"`
}

// Approvers are those who decide the requests of a team's agents.
type Approvers struct {
	Groups []string `yaml:"groups"`
	People []string `yaml:"people"` // names or IDs
}

// Values of Team.Supervision.
const (
	SupervisionOff     = callerteam.Off
	SupervisionRecord  = callerteam.Record
	SupervisionEnforce = callerteam.Enforce
)

// ownGroup returns the group that approves by default. Without sign-in, admins assign it by name.
func (t *Team) ownGroup() string { return cmp.Or(t.Group, t.Name) }

// withSandboxes adds what the team's sandboxes need to a scope. An empty scope means model calls.
func (t *Team) withSandboxes(scope []string) []string {
	if len(t.Sandboxes) == 0 {
		return scope
	}
	all := append([]string{agents.InferenceActions, sandbox.Create, sandbox.Extend, sandbox.Kill}, scope...)
	return slices.Compact(slices.Sorted(slices.Values(all)))
}

func (f *File) validateTeams() error {
	if len(f.Teams) > maxTeams {
		return f.ErrorAt("teams", "list at most %d teams, not %d", maxTeams, len(f.Teams))
	}
	var errs []error
	for i := range f.Teams {
		t, key := &f.Teams[i], fmt.Sprintf("teams[%d].", i)
		t.Supervision = cmp.Or(t.Supervision, SupervisionOff)
		t.OwnLogin = t.OwnLogin || len(f.Providers) == 0
		if t.OwnLogin && t.Supervision == SupervisionOff {
			f.warnAt(key+"supervision", "the team uses its own logins without supervision, so Creto sees none of its model or tool calls; write record or enforce")
		}
		errs = append(errs,
			f.require(t.Name != "" && !slices.ContainsFunc(f.Teams[:i], func(o Team) bool { return o.Name == t.Name }), key+"name", "give each team a different name"),
			f.require(t.Group != "" || f.SignIn == nil, key+"group", "name the provider's group whose members belong to this team"),
			f.require(t.Group == "" || !slices.ContainsFunc(f.Teams[:i], func(o Team) bool { return o.Group == t.Group }), key+"group", "an earlier team has this group; use another"),
			f.validateBudgets(key, t),
			f.require(callerteam.ValidSupervision(t.Supervision), key+"supervision", "write off, record or enforce"),
			f.requireNoControl(key+"name", t.Name), f.requireNoControl(key+"group", t.Group),
			f.validateNames(key+"managers", t.Managers), f.validateApprovers(key+"approvers", t.Approvers))
	}
	return errors.Join(errs...)
}

// validateBudgets drops the budgets of a file without prices, which would always show zero spent.
func (f *File) validateBudgets(key string, t *Team) error {
	if t.Budget == "" {
		return errors.Join(
			f.require(t.OwnLogin, key+"budget", "write an amount, a currency and a period, such as 5000USD/month, or add own_login: true if the team has seats"),
			f.require(!t.OwnLogin || t.MemberBudget == "", key+"member_budget", "the team has no budget; add one, or remove this key"))
	}
	_, budget := money.ParseBudget(t.Budget)
	_, member := money.ParseBudget(t.MemberBudget)
	err := errors.Join(
		f.require(budget == nil, key+"budget", "write an amount, a currency and a period, such as 5000USD/month"),
		f.require(member == nil || t.MemberBudget == "", key+"member_budget", "write an amount, a currency and a period, such as 50USD/month"))
	if f.Prices == "" {
		f.warnAt(key+"budget", "spend is not measured, so the team's budgets apply only once the file has providers and prices")
		t.Budget, t.MemberBudget = "", ""
	}
	return err
}

func (f *File) validateApprovers(key string, a *Approvers) error {
	if a == nil {
		return nil
	}
	badGroups := kind.CheckGroups(slices.Compact(slices.Sorted(slices.Values(a.Groups))))
	return errors.Join(
		f.require(len(a.Groups)+len(a.People) > 0, key, "name groups or people, as in {groups: [leads]}, or remove this key to let the team's group approve"),
		f.require(badGroups == nil, key+".groups", "%v", badGroups),
		f.requirePrintable(key+".groups", a.Groups), f.validateNames(key+".people", a.People))
}

func (f *File) validateNames(key string, people []string) error {
	if err := f.requirePrintable(key, people); err != nil {
		return err
	}
	return f.require(len(people) <= kind.MaxManagers && !slices.Contains(people, ""), key, "name at most %d people, each by name or ID", kind.MaxManagers)
}
