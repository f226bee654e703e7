// Package team declares a team's Settings and checks them. It plans changes to a team's account, budget,
// sign-in rule, supervision, approvers and managers, the split of a team, and the policy that the teams
// share. Setup and the console both submit its plans.
package team

import (
	"context"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/access/change"
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/access/signinrule"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/policy"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Record is a team's supervision and its approvers, as the ledger stores them.
type Record struct {
	Supervision string
	Groups      []string // ascending
	People      []nhi.ID // ascending
	OwnLogin    bool     // its coding agents do not use the gateway by default

	OtherPrograms bool // its people can run programs that have no hook
}

// NewRecord returns a record. Without approvers, the team's own groups approve.
func NewRecord(supervision string, groups []string, people []nhi.ID, ownGroups ...string) Record {
	if len(groups)+len(people) == 0 {
		groups = ownGroups
	}
	return Record{Supervision: supervision, Groups: slices.Compact(slices.Sorted(slices.Values(groups))), People: kind.Union(people, nil)}
}

// Equal reports whether two records have the same settings.
func (r Record) Equal(other Record) bool {
	return r.Supervision == other.Supervision && r.OwnLogin == other.OwnLogin && r.OtherPrograms == other.OtherPrograms &&
		slices.Equal(r.Groups, other.Groups) && slices.Equal(r.People, other.People)
}

// Tenant is what a tenant's teams depend on, at one time.
type Tenant struct {
	cluster policy.Cluster
	stored  map[nhi.ID]*cretov1.Team
	planned map[nhi.ID]Record // by PlanRecord
	rules   *access.RulesBody
	policy  *policy.Source
	epoch   uint64
	copied  []Copied // the teams for which the policy has copies of the rules

	lists       map[*Limit]map[nhi.ID]string // as published, with the changes of PlanList
	listChanges []string
	split       *lineage // that the next plan of the policy adds
}

// Read reads a tenant's teams, sign-in rules and policy.
func Read(ctx context.Context, c policy.Cluster) (*Tenant, error) {
	t := &Tenant{cluster: c, planned: map[nhi.ID]Record{}}
	err := t.Refresh(ctx)
	if err != nil {
		return nil, err
	}
	if t.rules, err = signinrule.Read(ctx, c.Conn, c.Tenant); err != nil {
		return nil, fmt.Errorf("read the sign-in rules: %w", err)
	}
	if t.policy, t.epoch, err = c.Published(ctx); err != nil {
		return nil, fmt.Errorf("read the policy: %w", err)
	}
	hard := splitRules(t.policy.Hard)
	t.lists = map[*Limit]map[nhi.ID]string{Models: Models.read(hard), MCPServers: MCPServers.read(hard)}
	t.copied = findCopied(splitRules(t.policy.Soft))
	for i := range t.copied {
		copied := &t.copied[i]
		copied.Group = append(t.OwnGroups(copied.Account), copied.Name)[0]
	}
	return t, nil
}

// Refresh reads the teams' records and managers again.
func (t *Tenant) Refresh(ctx context.Context) (err error) {
	if t.stored, err = t.cluster.Teams(ctx); err != nil {
		return fmt.Errorf("read the teams: %w", err)
	}
	return nil
}

// OwnGroups returns the groups whose members join a team when they sign in.
func (t *Tenant) OwnGroups(account nhi.ID) (groups []string) {
	for _, rule := range signinrule.OfAccount(t.rules, account).Rules {
		groups = append(groups, rule.Group)
	}
	return groups
}

// Stored returns a team's record, if the ledger has one.
func (t *Tenant) Stored(account nhi.ID) (Record, bool) {
	stored := t.stored[account]
	r := Record{stored.GetSupervision(), stored.GetApproverGroups(), toIDs(stored.GetApprovers()), stored.GetOwnLogin(), stored.GetOtherPrograms()}
	return r, r.Supervision != ""
}

// Managers returns a team's managers, ascending.
func (t *Tenant) Managers(account nhi.ID) []nhi.ID { return toIDs(t.stored[account].GetManagers()) }

// InEffect returns how a team behaves, with or without a record. Its sign-in rule decides whether its
// members' tool calls are checked at all.
func (t *Tenant) InEffect(account nhi.ID) Record {
	r, ok := t.Stored(account)
	if !ok {
		r = NewRecord(callerteam.Off, nil, nil, t.OwnGroups(account)...)
		if i := slices.IndexFunc(t.copied, func(c Copied) bool { return c.Account == account }); i >= 0 {
			r = t.copied[i].record()
		}
	}
	switch rules := signinrule.OfAccount(t.rules, account).Rules; {
	case len(rules) == 0:
	case !signinrule.Supervised(&rules[0]):
		r.Supervision = callerteam.Off
	case r.Supervision == callerteam.Off:
		r.Supervision = callerteam.Record
	}
	return r
}

// Step is one event of a plan.
type Step struct {
	Text  string
	Event change.Event
}

// PlanRecord returns the event that gives a team a record, or nil if it has that record.
func (t *Tenant) PlanRecord(account nhi.ID, want Record) (*change.Event, error) {
	t.planned[account] = want
	have, ok := t.Stored(account)
	if ok && have.Equal(want) {
		return nil, nil
	}
	var addenda []nhi.Addendum
	if want.OtherPrograms != have.OtherPrograms {
		addenda = append(addenda, kind.OtherPrograms(want.OtherPrograms))
	}
	body, err := (&kind.TeamBody{
		Account: account, Supervision: want.Supervision, Groups: want.Groups, People: want.People, OwnLogin: want.OwnLogin,
	}).Encode()
	if err != nil {
		return nil, err
	}
	return &change.Event{Kind: kind.SetTeam, Body: body, Addenda: addenda}, nil
}

// PlanManagers returns the event that replaces a team's managers, or nil if it has these managers.
func (t *Tenant) PlanManagers(account nhi.ID, want []nhi.ID) (*change.Event, error) {
	if want = kind.Union(want, nil); slices.Equal(want, t.Managers(account)) {
		return nil, nil
	}
	body, err := (&kind.ManagersBody{Account: account, Managers: want}).Encode()
	if err != nil {
		return nil, err
	}
	return &change.Event{Kind: kind.SetManagers, Body: body}, nil
}

// anyEnforces reports whether a team enforces once the planned records are stored.
func (t *Tenant) anyEnforces() bool {
	for _, r := range t.planned {
		if r.Supervision == callerteam.Enforce {
			return true
		}
	}
	for account, stored := range t.stored {
		if _, replaced := t.planned[account]; !replaced && stored.GetSupervision() == callerteam.Enforce {
			return true
		}
	}
	return false
}

func toIDs(list [][]byte) (ids []nhi.ID) {
	for _, b := range list {
		ids = append(ids, names.ToID(b))
	}
	return ids
}
