package oversight

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// A request that asks a team, or more than MaxApprovers people, is open to any member of its steps'
// groups. Its chains still list a few members, enough for each quorum. The request digest and
// kind.Chain.Feasible therefore work as for any other request, also in released clients.

// membership is a group of the request that a voter was in when they voted.
type membership struct {
	Group string `cbor:"1,keyasint"`
	Index uint64 `cbor:"2,keyasint"` // the event that granted it
}

// freezeChains sets whom a new request asks, from the published chains that it needs.
func (o *Oversight) freezeChains(v ledger.View, ev *ledger.Event, r *requestRow, chains []kind.Chain) *ledger.Decision {
	if v.Active() >= level.Teams && kind.AsksTeam(chains...) {
		account := CallerTeam(v, ev.Chain, ev.Account, o.ancestors).Account
		team := TeamOf(v, account)
		if team == nil {
			return new(refuse(verify.OutcomeNotFound, kind.Refusal{
				Reason: kind.ReasonNoApprovers,
				Hint: "the policy asks the agent's team to approve this, but the agent is in no team; " +
					"a tenant admin can move its account into a team, or name approvers in the chain",
			}))
		}
		if refused := o.checkOwnersTeam(v, r.Members); refused != nil {
			return refused
		}
		if v.Active() >= level.TeamChanges {
			r.TeamSteps = teamSteps(chains)
		}
		r.Team, r.AnyMember, chains = account, true, kind.WithTeam(chains, team.Groups, team.People)
	}
	if r.AnyMember = r.AnyMember || groupsTooLarge(v, chains); !r.AnyMember {
		r.Chains, r.Bases = freeze(v, chains, r.barredPeople(), r.Created, nil)
		r.AnyMember = v.Active() >= level.LargeGroups && len(r.humans()) > MaxApprovers
	}
	switch {
	case r.AnyMember && v.Active() < level.LargeGroups:
		return new(refuse(verify.OutcomeLimit, kind.Refusal{
			Reason: kind.ReasonTooMany,
			Hint:   fmt.Sprintf("the groups of a step have too many members; a request can ask at most %d humans", MaxApprovers),
		}))
	case r.AnyMember:
		r.Chains, r.Bases = freeze(v, chains, r.barredPeople(), r.Created, r.rankedMembers)
	}
	return nil
}

// groups returns the groups of which any member can vote, sorted.
func (r *requestRow) groups() (groups []string) {
	if !r.AnyMember {
		return nil
	}
	for i := range r.Chains {
		groups = append(groups, r.Chains[i].Groups(kind.MaxSteps)...)
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// substituted reports whether the request gave an absent human's seat to their substitute.
func (r *requestRow) substituted(human nhi.ID) bool {
	return slices.ContainsFunc(r.Bases, func(b Basis) bool { return b.For == human })
}

// memberships returns the groups that let a human vote now, whether or not the request lists them.
func (r *requestRow) memberships(v ledger.View, human nhi.ID) (held []membership) {
	if !r.AnyMember || r.substituted(human) || !mayBeAsked(v, human) {
		return nil
	}
	entry := people.Get(v, human)
	for _, group := range r.groups() {
		if index := entry.Membership(group); index != 0 {
			held = append(held, membership{group, index})
		}
	}
	return held
}

// stillHeld returns those of a vote's memberships that have not ended.
func (one *vote) stillHeld(v ledger.View) []membership {
	if len(one.Memberships) == 0 {
		return nil
	}
	entry := people.Get(v, one.human)
	return slices.DeleteFunc(slices.Clone(one.Memberships), func(m membership) bool {
		return entry.Membership(m.Group) == 0
	})
}

// admits reports whether a step of a chain, or an earlier one, asks one of the groups.
func admits(c *kind.Chain, step int, held []membership) bool {
	return slices.ContainsFunc(held, func(m membership) bool {
		return slices.ContainsFunc(c.Steps[:step+1], func(s kind.Step) bool { return slices.Contains(s.Groups, m.Group) })
	})
}

// checkRoom bounds the votes of a request, which every event about it reads.
func (r *request) checkRoom(human nhi.ID) *ledger.Decision {
	if _, again := r.voteOf(human); again || !r.AnyMember || len(r.votes) < MaxApprovers || kind.HasID(r.humans(), human) {
		return nil
	}
	return new(refuse(verify.OutcomeLimit, kind.Refusal{
		Reason: kind.ReasonTooMany, Hint: "the request has the maximum number of votes; only the people whom it lists can still vote",
	}))
}

// groupQueue stands for a group in TableByHuman.
func groupQueue(group string) nhi.ID {
	sum := sha256.Sum256([]byte("creto/approval/queue/v1\x00" + group))
	return nhi.ID(sum[:])
}

// queues returns the IDs under which TableByHuman lists a request: its humans and, if any member can
// vote, its voters, groups and team.
func (r *request) queues() []nhi.ID {
	if !r.AnyMember {
		return r.humans()
	}
	var more []nhi.ID
	for i := range r.votes {
		more = append(more, r.votes[i].human)
	}
	for _, group := range r.groups() {
		more = append(more, groupQueue(group))
	}
	if !r.Team.IsZero() {
		more = append(more, r.Team)
	}
	return kind.Union(r.humans(), more)
}

// recordMemberships stores with a human's new vote why they could cast it, and lists the request
// among theirs.
func (r *request) recordMemberships(v ledger.View, human nhi.ID, row *voteRow) {
	if !r.AnyMember {
		return
	}
	phase := byte(phasePast)
	if row.Cast {
		phase = phasePending
	}
	row.Memberships = r.memberships(v, human)
	r.writes = append(r.writes, ledger.Write{Table: TableByHuman, Key: humanKey(human, phase, r.id)})
}
