package oversight

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// maxOwnerLinks is how many of an agent's newest delegations OwnsAgent examines.
const maxOwnerLinks = 256

// ConfersOwnership reports whether a link makes its subject an agent of the person at the root of
// its chain. Whoever may delegate can issue a link to any agent without its consent. So only a root
// link counts, which an administrator has approved, or a link from the agent's first delegator.
func ConfersOwnership(v ledger.View, link *registry.Link) bool {
	rv := ledger.RegistryView(v)
	subject, err := registry.ResolveIdentity(rv, link.Subject, v.NextIndex())
	if err != nil || subject.Type != registry.Agent {
		return false
	}
	if link.Parent.IsZero() {
		return true
	}
	return slices.ContainsFunc(registry.LinksTo(rv, link.Subject, 0, 1), func(id nhi.LinkID) bool {
		first, err := registry.ResolveLink(rv, id, v.NextIndex())
		return err == nil && first.Link.Issuer == link.Issuer
	})
}

// OwnsAgent reports whether an agent or sub-agent has a delegation from a person that confers
// ownership and is valid at a time in ns.
func OwnsAgent(v ledger.View, person, agent nhi.ID, at int64) bool {
	rv := ledger.RegistryView(v)
	return slices.ContainsFunc(registry.NewestLinksTo(rv, agent, maxOwnerLinks), func(id nhi.LinkID) bool {
		chain, err := registry.ResolveChain(rv, id, v.NextIndex())
		return err == nil && chain.Root == person && chain.Live(at) == nil && ConfersOwnership(v, chain.Links[len(chain.Links)-1])
	})
}

// Involves reports whether a person is in the request's delegation chain, is barred as one of its
// causes, is asked in any of its steps or can approve it by break-glass. Somebody who left the approvers
// without a vote is not asked.
func (a *Approval) Involves(person nhi.ID) bool {
	caused := slices.ContainsFunc(a.Causes, func(c kind.Cause) bool { return c.Barred && c.Human == person })
	return caused || kind.HasID(a.Members, person) || slices.ContainsFunc(a.Chains, func(c ChainStatus) bool {
		return kind.HasID(c.Asked(len(c.Steps)-1), person) && !kind.HasID(a.former, person) || kind.HasID(c.BreakGlass, person)
	})
}

// formerApprovers returns the people whom a request lists, who have not voted and who have lost their
// place in every chain, as by leaving a group or a team's managers.
func (r *request) formerApprovers(v ledger.View) (former []nhi.ID) {
	if len(r.Bases) == 0 && r.Budget == nil && len(r.TeamSteps) == 0 {
		return nil
	}
	for i := range r.Chains {
		former = kind.Union(former, r.Chains[i].Asked(len(r.Chains[i].Steps)-1))
	}
	return slices.DeleteFunc(slices.Clone(former), func(person nhi.ID) bool {
		lost, held, removed := r.lostSeats(v, person), r.memberships(v, person), r.removedFrom(v, person)
		for i := range r.Chains {
			if removed&(1<<i) != 0 {
				continue
			}
			c, last := &r.Chains[i], len(r.Chains[i].Steps)-1
			if lost&(1<<i) == 0 && kind.HasID(c.Asked(last), person) || admits(c, last, held) {
				return true
			}
		}
		return r.hasVoted(person)
	})
}
