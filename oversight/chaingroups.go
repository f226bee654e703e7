package oversight

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/oversight/kind"
)

// GroupRoles keeps the roles of people who sign in only because a chain names their group.
type GroupRoles interface {
	// Tables are those that the writes of FollowChains go to.
	Tables() []ledger.Table
	// FollowChains updates the members of the changed groups. named has all the groups of the new chains.
	// It must be a pure function.
	FollowChains(v ledger.View, changed, named []string) ([]ledger.Write, []ledger.RoleSetBody)
}

// PublishedGroups returns the groups that the chains in force name, sorted.
func PublishedGroups(v ledger.View) []string {
	policy, index := currentPolicy(v)
	return namedGroups(policy.chains(index))
}

func namedGroups(chains []kind.Chain) (groups []string) {
	for i := range chains {
		for _, step := range chains[i].Steps {
			if !step.Team { // its group is a placeholder
				groups = append(groups, step.Groups...)
			}
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// followChains adds to an accepted publication the roles that its chains grant and end.
func (o *Oversight) followChains(v ledger.View, chains []kind.Chain, d ledger.Decision) ledger.Decision {
	if o.cfg.GroupRoles == nil || v.Active() < level.ChainApprovers {
		return d
	}
	before, after := PublishedGroups(v), namedGroups(chains)
	changed := slices.DeleteFunc(slices.Concat(before, after), func(group string) bool {
		return slices.Contains(before, group) && slices.Contains(after, group)
	})
	writes, roles := o.cfg.GroupRoles.FollowChains(v, changed, after)
	if len(roles) > 0 {
		d.Writes = append(d.Writes, writes...)
		d.SetRoles = roles
		d.Bump |= ledger.BumpEntities // policies can read roles
	}
	return d
}
