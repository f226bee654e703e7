// Package callerteam finds the team of a caller, and the groups by which policies know it. The
// server, enforcers and the policy tools share it, so that they all see the same groups.
package callerteam

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// SupervisedAction marks a scope of a supervised agent's delegation.
const SupervisedAction = "tool.supervised"

// The values of a team's supervision.
const (
	Off     = "off"
	Record  = "record"
	Enforce = "enforce"
)

// EnforceCondition is the Cedar clause that limits a rule to the teams that enforce.
const EnforceCondition = `when { principal in Group::"supervision/` + Enforce + `" }`

// ValidSupervision reports whether a text is Off, Record or Enforce.
func ValidSupervision(text string) bool { return text == Off || text == Record || text == Enforce }

// Team is an account that has a team record. The zero Team means none.
type Team struct {
	Account     nhi.ID
	Supervision string
}

// Groups returns the value of authz.Request.Groups for the team's agents.
func (t Team) Groups() []string {
	if t.Account.IsZero() {
		return nil
	}
	return []string{"supervision/" + t.Supervision, "team/" + t.Account.String()}
}

// AsEnforcing returns the groups that a caller would have if its team enforced, or if it were in
// such a team. changed is false if it is.
func AsEnforcing(groups []string) (enforcing []string, changed bool) {
	const group = "supervision/" + Enforce
	if slices.Contains(groups, group) {
		return groups, false
	}
	isSupervision := func(g string) bool { return g == "supervision/"+Off || g == "supervision/"+Record }
	return append(slices.DeleteFunc(slices.Clone(groups), isSupervision), group), true
}

// SupervisedAccounts returns the accounts of the links' supervised scopes, in order.
func SupervisedAccounts(links ...*registry.Link) (accounts []nhi.ID) {
	for _, link := range links {
		for _, scope := range link.Scopes {
			text, isAccount := strings.CutPrefix(scope.Resource, "account:")
			if !isAccount || !slices.Contains(scope.Actions, SupervisedAction) {
				continue
			}
			if id, err := nhi.ParseID(text); err == nil {
				accounts = append(accounts, id)
			}
		}
	}
	return accounts
}

// Directory answers questions about a tenant's accounts.
type Directory struct {
	Supervision func(account nhi.ID) string   // empty if the account has no team record
	Ancestors   func(account nhi.ID) []nhi.ID // the parent first
}

// OfChain is Find for a caller's delegation chain, which can be nil.
func (d Directory) OfChain(chain *registry.Chain, account nhi.ID) Team {
	if chain == nil {
		return d.nearest(account)
	}
	return d.Find(SupervisedAccounts(chain.Links...), account)
}

// Find returns the team above a caller's supervised accounts, which the caller cannot choose. If they
// are in several teams, it returns the first that enforces, or else the first. If they are in none, it
// returns the team above the account of the caller's event.
func (d Directory) Find(supervised []nhi.ID, account nhi.ID) Team {
	var first Team
	for _, id := range supervised {
		team := d.nearest(id)
		if team.Supervision == Enforce {
			return team
		}
		if first.Account.IsZero() {
			first = team
		}
	}
	if !first.Account.IsZero() {
		return first
	}
	return d.nearest(account)
}

// nearest returns the first team from an account upwards.
func (d Directory) nearest(account nhi.ID) Team {
	if account.IsZero() {
		return Team{}
	}
	for _, id := range append([]nhi.ID{account}, d.Ancestors(account)...) {
		if supervision := d.Supervision(id); supervision != "" {
			return Team{id, supervision}
		}
	}
	return Team{}
}
