package oversight

import (
	"slices"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

const (
	// maxRecipients is how many people a request that is open to any member notifies at a time.
	maxRecipients = 5
	// maxRecent is how many decided requests are searched for a step's recent approvers.
	maxRecent = 16
	// maxSampled is how many members of its groups one step considers.
	maxSampled = 1024
)

// preferred returns the team's managers, then those who approved its last requests, newest first.
// Without a team, it reads the last requests of the step's groups.
func (r *requestRow) preferred(v ledger.View, s *kind.Step) []nhi.ID {
	var queues []nhi.ID
	if !r.Team.IsZero() {
		queues = append(queues, r.Team)
	}
	for _, group := range s.Groups {
		queues = append(queues, groupQueue(group))
	}
	var requests []uint64
	for _, queue := range queues {
		v.Scan(TableByHuman, append(queue[:], phasePast), nil, true, func(key, _ []byte) bool {
			requests = append(requests, keyIndex(key))
			return len(requests) < maxRecent
		})
		if len(requests) >= maxRecent {
			break
		}
	}
	people := Managers(v, r.Team)
	for _, id := range requests {
		v.Scan(TableVote, requestKey(id), nil, false, func(key, value []byte) bool {
			if one := rows.Decode[voteRow](TableVote, key, value); one.Choice == kind.Approve && !one.Standing {
				people = append(people, nhi.ID(key[8:]))
			}
			return true
		})
	}
	return people
}

// sample returns some members of a step's groups. Each request starts at another member, so that the
// same people are not always notified.
func (r *requestRow) sample(v ledger.View, s *kind.Step) (sampled []nhi.ID) {
	for _, group := range s.Groups {
		sampled = append(sampled, people.MembersFrom(v, group, nhi.ID(r.Payload[:]), maxSampled/len(s.Groups))...)
	}
	return sampled
}

// rankedMembers returns the people from whom a step lists its few members, in order of preference.
func (r *requestRow) rankedMembers(v ledger.View, s *kind.Step) []nhi.ID {
	return append(r.preferred(v, s), r.sample(v, s)...)
}

// pickRecipients returns the next people to notify for a chain, except those in skip. The current
// step's approvers come before those of earlier steps. Several chains share maxRecipients.
func (r *request) pickRecipients(v ledger.View, chain int, at int64, skip []nhi.ID) []nhi.ID {
	c, limit := &r.Chains[chain], max(1, maxRecipients/len(r.Chains))
	var picked []nhi.ID
	pick := func(skip []nhi.ID) {
		for step := int(r.status.Steps[chain].Step); step >= 0 && len(picked) < limit; step-- {
			s := &c.Steps[step]
			for _, id := range slices.Concat(r.preferred(v, s), s.Eligible, r.sample(v, s)) {
				if len(picked) < limit && !kind.HasID(picked, id) && !kind.HasID(skip, id) && r.awaits(v, c, s, id, at) {
					picked = kind.Union(picked, []nhi.ID{id})
				}
			}
		}
	}
	if len(r.status.Notified) < MaxApprovers {
		pick(kind.Union(skip, r.status.Notified))
	}
	if len(picked) == 0 { // start over, because everybody or the maximum was notified
		r.status.Notified = skip
		pick(skip)
	}
	r.status.Notified = kind.Union(r.status.Notified, picked)
	return picked
}

// awaits reports whether a step itself asks a human who is present and can still vote.
func (r *request) awaits(v ledger.View, c *kind.Chain, s *kind.Step, human nhi.ID, at int64) bool {
	entry := people.Get(v, human)
	asked := kind.HasID(s.Eligible, human) || groupOf(entry, s) != ""
	return asked && !isAway(entry, c, at) && !r.hasVoted(human) && mayBeAsked(v, human) && r.asks(v, human)
}

// audience limits the recipients of a notice that picks no new approvers. If any member can vote,
// they are the voters, then those who were notified before, and at most maxRecipients.
func (r *request) audience(everybody []nhi.ID) []nhi.ID {
	if !r.AnyMember {
		return everybody
	}
	var people, few []nhi.ID
	for i := range r.votes {
		if r.votes[i].Choice == kind.Approve {
			people = append(people, r.votes[i].human)
		}
	}
	for _, id := range slices.Concat(people, r.status.Notified, everybody) {
		if len(few) < maxRecipients {
			few = kind.Union(few, []nhi.ID{id})
		}
	}
	return few
}
