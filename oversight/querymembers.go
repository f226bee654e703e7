package oversight

import (
	"bytes"
	"math"
	"slices"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// Asked is Chain.Asked with, if any member can vote, the current members of the steps' groups and
// those who voted as members.
func (c *ChainStatus) Asked(step int) []nhi.ID {
	asked := c.Chain.Asked(step)
	for i := 0; i <= step && i < len(c.members); i++ {
		asked = kind.Union(asked, c.members[i])
	}
	return asked
}

// groupMembers caches the members of groups during one query.
type groupMembers map[string][]nhi.ID

func (g groupMembers) of(v ledger.View, group string) []nhi.ID {
	if _, ok := g[group]; !ok {
		g[group] = people.Members(v, group, math.MaxInt)
	}
	return g[group]
}

// addMembers adds to an approval the people whom it asks without listing them. It reads only the
// index of groups, so a member who is suspended or lacks a role is included, but cannot vote.
func (r *request) addMembers(v ledger.View, a *Approval, groups groupMembers) {
	// Nobody votes beside their substitute, or as another identity of a requester or voter.
	excluded := slices.Clone(r.barredPeople())
	for _, b := range r.Bases {
		if !b.For.IsZero() {
			excluded = append(excluded, b.For)
		}
	}
	for _, id := range slices.Clone(excluded) {
		excluded = append(excluded, registry.Joined(ledger.RegistryView(v), id)...)
	}
	var unlisted []nhi.ID
	for i := range a.Chains {
		c := &a.Chains[i]
		for step := range c.Steps {
			var members []nhi.ID
			for _, group := range c.Steps[step].Groups {
				members = kind.Union(members, groups.of(v, group))
			}
			members = slices.DeleteFunc(slices.Clone(members), func(id nhi.ID) bool {
				return slices.Contains(excluded, id) || r.removedFrom(v, id)&(1<<i) != 0
			})
			if step <= c.Step {
				unlisted = kind.Union(unlisted, members)
			}
			c.members = append(c.members, kind.Union(members, r.votersIn(a, i, step)))
		}
	}
	if a.State != kind.StatePending {
		return
	}
	var done []nhi.ID
	for i := range r.votes {
		if one := &r.votes[i]; !one.void {
			done = append(append(done, one.human), registry.Joined(ledger.RegistryView(v), one.human)...)
		}
	}
	listed := r.asked()
	a.Eligible = kind.Union(a.Eligible, slices.DeleteFunc(slices.Clone(unlisted), func(id nhi.ID) bool {
		return kind.HasID(listed, id) || slices.Contains(done, id)
	}))
}

// votersIn returns those who voted as members of a step's groups, and adds their bases to an approval.
func (r *request) votersIn(a *Approval, chain, step int) (voters []nhi.ID) {
	for i := range r.votes {
		one := &r.votes[i]
		for _, m := range one.Memberships {
			if !slices.Contains(r.Chains[chain].Steps[step].Groups, m.Group) {
				continue
			}
			voters = kind.Union(voters, []nhi.ID{one.human})
			b := Basis{Chain: uint32(chain), Human: one.human, Group: m.Group, GroupIndex: m.Index}
			if !slices.Contains(a.Bases, b) {
				a.Bases = append(a.Bases, b)
			}
		}
	}
	return voters
}

// listedEligible returns those of Eligible whom the chains list. Clients refuse a request that shows
// other people, since its digest does not cover them.
func (a *Approval) listedEligible() (listed []nhi.ID) {
	if !a.AnyMember {
		return a.Eligible
	}
	for i := range a.Chains {
		listed = kind.Union(listed, a.Chains[i].Chain.Asked(a.Chains[i].Step))
	}
	return slices.DeleteFunc(slices.Clone(listed), func(id nhi.ID) bool { return !kind.HasID(a.Eligible, id) })
}

// queuesOf returns the IDs under which TableByHuman lists the requests that ask a human.
func queuesOf(v ledger.View, human nhi.ID) []nhi.ID {
	queues, entry := []nhi.ID{human}, entryOf(v, human)
	for _, group := range slices.Concat(entry.Groups, entry.ClaimedGroups) {
		queues = append(queues, groupQueue(group))
	}
	return queues
}

// mayInvolve reports whether a request can involve a person who has an entry. Searching rows is
// cheaper than decoding them.
func mayInvolve(v ledger.View, request uint64, person nhi.ID, entry *people.Approver) bool {
	if mentions(v, request, person) {
		return true
	}
	row, ok := v.Get(TableRequest, requestKey(request))
	if !ok { // an allowed action
		return false
	}
	inRow := func(group string) bool { return bytes.Contains(row, []byte(group)) }
	if slices.ContainsFunc(entry.Groups, inRow) || slices.ContainsFunc(entry.ClaimedGroups, inRow) {
		return true
	}
	_, voted := v.Get(TableVote, voteKey(request, person))
	return voted
}
