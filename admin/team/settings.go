package team

import (
	"context"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/names"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/policy"
)

// AccountType is the type of a team's account.
const AccountType = "team"

// Settings declare a team. The set-up file and the console's form both fill them. The YAML keys are
// also the names of the form's fields, except that the form has two fields for the approvers.
type Settings struct {
	Name         string     `yaml:"name"`
	Group        string     `yaml:"group"` // its members join the team when they sign in
	Budget       string     `yaml:"budget"`
	MemberBudget string     `yaml:"member_budget"`
	OwnLogin     bool       `yaml:"own_login"`
	Supervision  string     `yaml:"supervision"`
	Approvers    *Approvers `yaml:"approvers"` // nil means the team's own group
	Managers     []string   `yaml:"managers"`  // names or IDs

	Models        List  `yaml:"models"`
	MCPServers    List  `yaml:"mcp_servers"`
	OtherPrograms *bool `yaml:"other_programs"` // nil leaves it as it is
}

// Approvers are those who decide the requests of a team's agents.
type Approvers struct {
	Groups []string `yaml:"groups"`
	People []string `yaml:"people"` // names or IDs
}

// List returns what the team is limited to.
func (s Settings) List(l *Limit) List {
	if l == Models {
		return s.Models
	}
	return s.MCPServers
}

// Supervised reports whether the team's tool calls are checked at all.
func (s Settings) Supervised() bool { return s.Supervision != callerteam.Off }

// AllowsOtherPrograms reports whether OtherPrograms is set and true.
func (s Settings) AllowsOtherPrograms() bool { return s.OtherPrograms != nil && *s.OtherPrograms }

// Record returns the record for the settings, given the IDs of Approvers.People. The team's own groups
// approve only if the settings name no approvers, and never in place of a person who was not found.
func (s Settings) Record(people []nhi.ID, ownGroups ...string) Record {
	r := NewRecord(s.Supervision, nil, nil, ownGroups...)
	if s.Approvers != nil {
		r = NewRecord(s.Supervision, s.Approvers.Groups, people)
	}
	r.OwnLogin, r.OtherPrograms = s.OwnLogin, s.AllowsOtherPrograms()
	return r
}

// A Problem is a reason to refuse a team's settings.
type Problem struct {
	Key  string // in the set-up file
	Text string
}

// Check returns the problems of the settings.
func (s Settings) Check() (problems []Problem) {
	refuse := func(key, text string) { problems = append(problems, Problem{key, text}) }
	if s.Group != "" && s.Budget == "" && !s.OwnLogin {
		refuse("budget", "a team with members needs a team budget, which caps all of them together")
	}
	switch {
	case s.MemberBudget == "":
	case s.Group == "":
		refuse("member_budget", "a member budget applies to the people who sign in with the team's group; enter the group, or clear the budget")
	case s.Budget == "" && s.OwnLogin:
		refuse("member_budget", "the team has no budget; add one, or remove the member budget")
	}
	if !callerteam.ValidSupervision(s.Supervision) {
		refuse("supervision", "supervision must be off, record or enforce")
	}
	checkPeople := func(key string, people []string) {
		if len(people) > kind.MaxManagers || slices.Contains(people, "") {
			refuse(key, fmt.Sprintf("name at most %d people, each by name or ID", kind.MaxManagers))
		}
	}
	checkPeople("managers", s.Managers)
	if a := s.Approvers; a != nil {
		if len(a.Groups)+len(a.People) == 0 {
			refuse("approvers", "name groups or people, as in {groups: [leads]}, or remove this key to let the team's group approve")
		}
		if err := kind.CheckGroups(s.Record(nil).Groups); err != nil {
			refuse("approvers.groups", err.Error())
		}
		checkPeople("approvers.people", a.People)
	}
	for _, l := range Limits {
		if err := l.Check(s.List(l)); err != nil {
			refuse(l.Key, err.Error())
		}
	}
	return problems
}

// Unobserved reports whether Creto would see none of the team's model or tool calls.
func (s Settings) Unobserved() bool { return s.OwnLogin && s.Supervision == callerteam.Off }

// Names are the names of teams, by their [names.Skeletons].
type Names map[string]string

// Add adds a name. It returns an error if a person could mistake it for one that was added before.
func (n Names) Add(name string) (err error) {
	for _, key := range names.Skeletons(name) {
		if other, taken := n[key]; taken {
			err = fmt.Errorf("the name %+q can be mistaken for that of team %+q", name, other)
		} else {
			n[key] = name
		}
	}
	return err
}

// CheckNewName refuses a name that an account other than self has, or that looks like one of the
// other teams' names. Otherwise it adds the name to those.
func CheckNewName(ctx context.Context, c policy.Cluster, name string, self nhi.ID, others Names) error {
	same, err := names.Lookup(ctx, c.Conn, c.Tenant, names.Account, name)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(same.Matches(name), func(e names.Entry) bool { return e.ID != self }) {
		return fmt.Errorf("an account named %q exists; choose another name", name)
	}
	if err := others.Add(name); err != nil {
		return fmt.Errorf("%w; choose another name", err)
	}
	return nil
}

// CreateAccount submits the account of a new team. A zero parent is the tenant.
func CreateAccount(ctx context.Context, to change.Submitter, account, parent nhi.ID, name string) error {
	return change.Submit(ctx, to, meter.Account, nhi.ID{}, meter.AccountBody{ID: account, Type: AccountType, Parent: parent}, names.NewAddendum(name))
}

// Rename submits the new name of a team's account.
func Rename(ctx context.Context, to change.Submitter, account nhi.ID, name string) error {
	return change.Submit(ctx, to, meter.RenameAccount, nhi.ID{}, meter.RenameAccountBody{Account: account}, names.NewAddendum(name))
}
