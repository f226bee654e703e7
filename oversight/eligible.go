package oversight

import (
	"iter"
	"slices"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// Basis explains why a chain asks a human whom it does not name.
type Basis struct {
	Chain      uint32 `cbor:"1,keyasint"` // position among the request's chains
	Human      nhi.ID `cbor:"2,keyasint"`
	Group      string `cbor:"3,keyasint,omitempty"` // of Human, or of For
	GroupIndex uint64 `cbor:"4,keyasint,omitzero"`  // the event that granted the membership
	For        nhi.ID `cbor:"5,keyasint,omitzero"`  // the absent person whom Human substitutes for
	AwayIndex  uint64 `cbor:"6,keyasint,omitzero"`  // the event that named the substitute
}

// holds reports whether the membership and the absent person's standing still exist.
func (b *Basis) holds(v ledger.View) bool {
	member := b.Human
	if !b.For.IsZero() {
		if member = b.For; !mayBeAsked(v, member) {
			return false
		}
	}
	return b.Group == "" || people.Get(v, member).Membership(b.Group) != 0
}

// freeze returns the chains with only the humans who can vote: groups are expanded, absent people
// are replaced by their substitutes, and the excluded humans and those who may not decide are
// removed. A substitute's own substitute is not asked.
//
// If ranked is not nil, a step lists only the first few members that it returns, and none whom an
// earlier step lists.
func freeze(v ledger.View, chains []kind.Chain, excluded []nhi.ID, at int64, ranked func(ledger.View, *kind.Step) []nhi.ID) ([]kind.Chain, []Basis) {
	canVote := func(id nhi.ID) bool { return !samePerson(v, id, excluded...) && mayBeAsked(v, id) }
	out := slices.Clone(chains)
	var bases []Basis
	for i := range out {
		c := &out[i]
		c.Steps = slices.Clone(c.Steps)
		few := maxRecipients // or the largest quorum, to which the members of every step count
		for _, s := range c.Steps {
			few = max(few, int(s.Approve))
		}
		var named []nhi.ID
		var derived []Basis
		for j := range c.Steps {
			s, earlier := &c.Steps[j], c.Asked(j-1)
			eligible := []nhi.ID{}
			for b := range stepCandidates(v, s, ranked) {
				sampled := ranked != nil && b.Group != ""
				if sampled && len(eligible) >= few {
					break
				}
				if !canVote(b.Human) {
					continue
				}
				if entry := entryOf(v, b.Human); isAway(entry, c, at) {
					b.For, b.Human, b.AwayIndex = b.Human, entry.Substitute, entry.AwayIndex
					if !canVote(b.Human) || isAway(entryOf(v, b.Human), c, at) {
						continue
					}
				}
				if sampled && kind.HasID(earlier, b.Human) {
					continue
				}
				eligible = kind.Union(eligible, []nhi.ID{b.Human})
				if b.Chain = uint32(i); b.Group == "" && b.For.IsZero() {
					named = append(named, b.Human)
				} else if !slices.Contains(derived, b) {
					derived = append(derived, b)
				}
			}
			s.Eligible = eligible
		}
		bases = append(bases, slices.DeleteFunc(derived, func(b Basis) bool { return slices.Contains(named, b.Human) })...)
		c.BreakGlass = slices.DeleteFunc(slices.Clone(c.BreakGlass), func(id nhi.ID) bool { return !canVote(id) })
	}
	return out, bases
}

// isAway reports whether a person has an absence that a chain accepts.
func isAway(entry *people.Approver, c *kind.Chain, at int64) bool {
	return at < entry.AwayUntil && entry.AwayAssurance >= c.Minimum()
}

// groupOf returns the first of a step's groups that a person is in, or "".
func groupOf(entry *people.Approver, s *kind.Step) string {
	for _, group := range s.Groups {
		if entry.Membership(group) != 0 {
			return group
		}
	}
	return ""
}

// stepCandidates is candidates, except that the members come from ranked if that is not nil.
func stepCandidates(v ledger.View, s *kind.Step, ranked func(ledger.View, *kind.Step) []nhi.ID) iter.Seq[Basis] {
	if ranked == nil {
		return slices.Values(candidates(v, s))
	}
	return func(yield func(Basis) bool) {
		for _, id := range s.Eligible {
			if !yield(Basis{Human: id}) {
				return
			}
		}
		for _, id := range ranked(v, s) {
			entry := people.Get(v, id)
			group := groupOf(entry, s)
			if group != "" && !yield(Basis{Human: id, Group: group, GroupIndex: entry.Membership(group)}) {
				return
			}
		}
	}
}

// maxCandidates bounds the humans that one step reads. Reaching it opens the request to any member
// or, below level.LargeGroups, refuses it.
const maxCandidates = 2 * MaxApprovers

// candidates returns the humans that a step names, and the members of its groups.
func candidates(v ledger.View, s *kind.Step) (out []Basis) {
	for _, id := range s.Eligible {
		out = append(out, Basis{Human: id})
	}
	for _, group := range s.Groups {
		if len(out) >= maxCandidates {
			break
		}
		for _, id := range people.Members(v, group, maxCandidates-len(out)) {
			out = append(out, Basis{Human: id, Group: group, GroupIndex: people.Get(v, id).Membership(group)})
		}
	}
	return out
}

// groupsTooLarge reports whether candidates would leave members out.
func groupsTooLarge(v ledger.View, chains []kind.Chain) bool {
	return slices.ContainsFunc(chains, func(c kind.Chain) bool {
		return slices.ContainsFunc(c.Steps, func(s kind.Step) bool { return len(s.Groups) > 0 && len(candidates(v, &s)) >= maxCandidates })
	})
}

func entryOf(v ledger.View, human nhi.ID) *people.Approver {
	if v.Active() < level.Oversight {
		return new(people.Approver)
	}
	return people.Get(v, human)
}

// lostSeats returns a bit for each chain that asked a human only for reasons that no longer hold.
func (r *requestRow) lostSeats(v ledger.View, human nhi.ID) (lost uint32) {
	if r.Budget != nil && !r.decidesBudget(v, human) {
		return 1
	}
	var held uint32
	for i := range r.Bases {
		switch b := &r.Bases[i]; {
		case b.Human != human:
		case b.holds(v) && (b.For.IsZero() || !samePerson(v, b.For, r.barredPeople()...)):
			held |= 1 << b.Chain
		default:
			lost |= 1 << b.Chain
		}
	}
	return lost &^ held
}

// asks reports whether a human can vote now. After the request is decided, that is everybody whom
// any step would have asked.
func (r *request) asks(v ledger.View, human nhi.ID) bool {
	if barred(v, human) != "" || r.excludes(v, human) {
		return false
	}
	lost, held, removed := r.lostSeats(v, human), r.memberships(v, human), r.removedFrom(v, human)
	for i := range r.Chains {
		if removed&(1<<i) != 0 {
			continue
		}
		step := int(r.status.Steps[i].Step)
		if r.status.State != kind.StatePending {
			step = len(r.Chains[i].Steps) - 1
		}
		if lost&(1<<i) == 0 && kind.HasID(r.Chains[i].Asked(step), human) || admits(&r.Chains[i], step, held) {
			return true
		}
	}
	return false
}

// chainsOf returns the chains that ask a human in any step.
func (r *request) chainsOf(v ledger.View, human nhi.ID) (chains []*kind.Chain) {
	held := r.memberships(v, human)
	if one, voted := r.voteOf(human); voted {
		held = append(held, one.Memberships...)
	}
	for i := range r.Chains {
		if c := &r.Chains[i]; kind.HasID(c.Asked(len(c.Steps)-1), human) || admits(c, len(c.Steps)-1, held) {
			chains = append(chains, c)
		}
	}
	return chains
}

// minimum returns the lowest assurance that every chain that asks a human accepts.
func (r *request) minimum(v ledger.View, human nhi.ID) (least kind.Assurance) {
	for _, c := range r.chainsOf(v, human) {
		least = max(least, c.Minimum())
	}
	return least
}
