package oversight

import (
	"math"
	"slices"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// allChains is the vote.lost of a vote that a join has deprived of every seat.
const allChains = math.MaxUint32

// samePerson reports whether a human is one of ids, or can act as one of them.
func samePerson(v ledger.View, human nhi.ID, ids ...nhi.ID) bool {
	return people.SameHuman(v, human, ids...)
}

// seatOwner returns the absent person, if a request asks a human only as that person's substitute.
// Otherwise it returns the human.
func (r *requestRow) seatOwner(human nhi.ID) nhi.ID {
	owner := human
	for i := range r.Bases {
		switch b := &r.Bases[i]; {
		case b.Human != human:
		case b.For.IsZero() || owner != human && owner != b.For:
			return human
		default:
			owner = b.For
		}
	}
	return owner
}

// rivals returns the other votes from a human's seat: those of joined identities and their substitutes,
// and those that the human could have cast with another person's credential.
func (r *request) rivals(v ledger.View, human nhi.ID) (votes []*vote) {
	joined := registry.Joined(ledger.RegistryView(v), human)
	if owner := r.seatOwner(human); owner != human {
		joined = append(joined, registry.Joined(ledger.RegistryView(v), owner)...)
	}
	holders := ledger.TwoAdmins(v)
	if len(joined) == 0 && !holders {
		return nil
	}
	for i := range r.votes {
		one := &r.votes[i]
		if one.human == human || one.void {
			continue
		}
		sameSeat := slices.Contains(joined, one.human) || slices.Contains(joined, r.seatOwner(one.human))
		if sameSeat || holders && samePerson(v, human, one.human) {
			votes = append(votes, one)
		}
	}
	return votes
}

// applyJoins rechecks the votes of an unclaimed request, which may be older than a join. A person in
// the delegation chain has no seat, and anybody else has one.
func (r *request) applyJoins(v ledger.View) {
	live := func(one *vote) bool {
		return one.Cast && one.Withdrawn == 0 && one.lost != allChains && one.Choice != kind.Abstain && one.Choice != kind.BreakGlass
	}
	for i := range r.votes {
		if one := &r.votes[i]; r.excludes(v, one.human) {
			one.lost, one.void = allChains, one.void || one.Choice == kind.BreakGlass
		}
	}
	for i := range r.votes {
		one := &r.votes[i]
		for _, other := range r.rivals(v, one.human) {
			switch {
			case one.void || !live(one) || !live(other) || (one.Choice == kind.Approve) != (other.Choice == kind.Approve):
			case r.counts(one) && mayDecide(v, one.human):
				other.lost = allChains
			default:
				one.lost = allChains
			}
		}
	}
}

// lostQuorumHint explains why an approved request can no longer be claimed.
func (r *request) lostQuorumHint() string {
	if slices.ContainsFunc(r.votes, func(one vote) bool { return one.lost == allChains }) {
		return "an approver is the same person as another approver or as a member of the delegation chain; request the action again"
	}
	if slices.ContainsFunc(r.votes, func(one vote) bool { return one.removed != 0 }) {
		return "an approver is no longer one of the team's approvers; request the action again"
	}
	if slices.ContainsFunc(r.votes, func(one vote) bool { return len(one.held) < len(one.Memberships) }) {
		return "an approver has left the group that the request asks; request the action again"
	}
	return "without an approver who is suspended or revoked since, the quorum is not there"
}
