package oversight

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approver"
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
	return b.Group == "" || approver.Get(v, member).Membership(b.Group) != 0
}

// freeze returns the chains with only the humans who can vote: groups are expanded, absent people
// are replaced by their substitutes, and humans who may not decide and the requester's delegation
// chain are removed. A substitute's own substitute is not asked.
func freeze(v ledger.View, chains []kind.Chain, members []nhi.ID, at int64) ([]kind.Chain, []Basis) {
	canVote := func(id nhi.ID) bool { return !samePerson(v, id, members...) && mayBeAsked(v, id) }
	out := slices.Clone(chains)
	var bases []Basis
	for i := range out {
		out[i].Steps = slices.Clone(out[i].Steps)
		away := func(entry *approver.Approver) bool {
			return at < entry.AwayUntil && entry.AwayAssurance >= out[i].Minimum()
		}
		var named []nhi.ID
		var derived []Basis
		for j := range out[i].Steps {
			s := &out[i].Steps[j]
			eligible := []nhi.ID{}
			for _, b := range candidates(v, s) {
				if !canVote(b.Human) {
					continue
				}
				if entry := entryOf(v, b.Human); away(entry) {
					b.For, b.Human, b.AwayIndex = b.Human, entry.Substitute, entry.AwayIndex
					if !canVote(b.Human) || away(entryOf(v, b.Human)) {
						continue
					}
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
		out[i].BreakGlass = slices.DeleteFunc(slices.Clone(out[i].BreakGlass), func(id nhi.ID) bool { return !canVote(id) })
	}
	return out, bases
}

// maxCandidates bounds the humans that one step reads. Reaching it refuses the request.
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
		for _, id := range approver.Members(v, group, maxCandidates-len(out)) {
			out = append(out, Basis{Human: id, Group: group, GroupIndex: approver.Get(v, id).Membership(group)})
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

func entryOf(v ledger.View, human nhi.ID) *approver.Approver {
	if v.Active() < level.Oversight {
		return new(approver.Approver)
	}
	return approver.Get(v, human)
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
		case b.holds(v) && (b.For.IsZero() || !samePerson(v, b.For, r.Members...)):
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
	lost := r.lostSeats(v, human)
	for i := range r.Chains {
		step := int(r.status.Steps[i].Step)
		if r.status.State != kind.StatePending {
			step = len(r.Chains[i].Steps) - 1
		}
		if lost&(1<<i) == 0 && kind.HasID(r.Chains[i].Asked(step), human) {
			return true
		}
	}
	return false
}

// chainsOf returns the chains that ask a human in any step.
func (r *requestRow) chainsOf(human nhi.ID) (chains []*kind.Chain) {
	for i := range r.Chains {
		if c := &r.Chains[i]; kind.HasID(c.Asked(len(c.Steps)-1), human) {
			chains = append(chains, c)
		}
	}
	return chains
}

// minimum returns the lowest assurance that every chain that asks a human accepts.
func (r *requestRow) minimum(human nhi.ID) (least kind.Assurance) {
	for _, c := range r.chainsOf(human) {
		least = max(least, c.Minimum())
	}
	return least
}
