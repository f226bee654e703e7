package signin

import (
	"slices"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/oversight"
)

// A team's approvers, and the members of a group that a chain names, can be in no team themselves. They
// sign in to the console as members without an agent. Only teams with a sign-in rule count, because a
// removed team keeps its record.

// maxChainMembers is how many members of each group a publication examines. The roles of the others
// follow at their next sign-in.
const maxChainMembers = 256

// Approves reports whether a team or a published chain asks one of some groups.
func Approves(v ledger.View, groups []string) bool {
	return !TeamApprovedBy(v, groups).IsZero() || chainAsks(v, groups)
}

// TeamApprovedBy returns the first team that has one of some groups as its approvers, or zero.
func TeamApprovedBy(v ledger.View, groups []string) nhi.ID {
	for _, rule := range Rules(v).Rules {
		if approves(v, groups, rule.Account) {
			return rule.Account
		}
	}
	return nhi.ID{}
}

func approves(v ledger.View, groups []string, account nhi.ID) bool {
	team := oversight.TeamOf(v, account)
	return team != nil && overlap(team.Groups, groups)
}

func chainAsks(v ledger.View, groups []string) bool {
	return v.Active() >= level.ChainApprovers && overlap(oversight.PublishedGroups(v), groups)
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(group string) bool { return slices.Contains(b, group) })
}

// approverRoles returns the roles that a person has for approving the team in b or, if no rule matches
// them, for a chain.
func approverRoles(v ledger.View, b *kind.PersonBody) roles.Set {
	hasRule := func(r kind.Rule) bool { return r.Account == b.Approves }
	forTeam := !b.Approves.IsZero() && slices.ContainsFunc(Rules(v).Rules, hasRule) && approves(v, b.Groups, b.Approves)
	return memberIf(forTeam || b.Rule == "" && chainAsks(v, b.Groups))
}

func memberIf(approves bool) roles.Set {
	if !approves {
		return 0
	}
	return roles.SetOf(roles.Member)
}

// ChainRoles implements [oversight.GroupRoles].
type ChainRoles struct{}

// Tables returns the table of people.
func (ChainRoles) Tables() []ledger.Table { return []ledger.Table{TableSignIn} }

// FollowChains grants or ends the member role of people who have signed in without a rule, so that
// they need not sign in again.
func (ChainRoles) FollowChains(v ledger.View, changed, named []string) (writes []ledger.Write, set []ledger.RoleSetBody) {
	seen := make(map[nhi.ID]bool)
	for _, group := range changed {
		for _, human := range people.Members(v, group, maxChainMembers) {
			p := GetPerson(v, human)
			if seen[human] || p.Rule != "" || !rulesSetRoles(v, human, p) {
				continue
			}
			seen[human] = true
			groups := people.Get(v, human).ClaimedGroups
			if want := memberIf(overlap(named, groups) || !TeamApprovedBy(v, groups).IsZero()); want != p.Roles {
				p.Roles = want
				writes = append(writes, setRow(personKey(human), p))
				set = append(set, ledger.RoleSetBody{ID: human, Roles: want.Roles()})
			}
		}
	}
	return writes, set
}
