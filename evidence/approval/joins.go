package approval

import (
	"cmp"
	"errors"
	"slices"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// Join says that two identities are one person.
type Join struct {
	Act
	Identities [2]Identity `json:"identities"`
	AfterClaim bool        `json:"after_claim,omitempty"` // so it did not affect the request
}

// joinOf returns the body of an accepted event that joined two identities, or nil. An event with a
// detail moved a provider account instead, which leaves one identity.
func joinOf(body any, detail []byte) *kind.JoinBody {
	if b, ok := body.(*kind.JoinBody); ok && !b.Different && len(detail) == 0 {
		return b
	}
	return nil
}

// persons maps an identity to another of the same person. It is a disjoint-set forest.
type persons map[nhi.ID]nhi.ID

// of returns the same ID for all identities of a person.
func (p persons) of(id nhi.ID) nhi.ID {
	for next, ok := p[id]; ok; next, ok = p[id] {
		id = next
	}
	return id
}

func (p persons) join(b *kind.JoinBody) {
	if first, second := p.of(b.Human), p.of(b.Other); first != second {
		p[first] = second
	}
}

func (p persons) among(id nhi.ID, ids []nhi.ID) bool {
	return slices.ContainsFunc(ids, func(other nhi.ID) bool { return p.of(other) == p.of(id) })
}

// personsBefore returns who was one person before a leaf, or at the end of the file for nil.
func (v *verifier) personsBefore(end *record) persons {
	people := persons{}
	for _, r := range v.records {
		if b := joinOf(r.body, r.Detail); b != nil && (end == nil || r.Index < end.Index) {
			people.join(b)
		}
	}
	return people
}

// checkJoins summarizes the joins of the voters and of the delegation chain. It returns a voter's
// SamePersonAs, if any has one.
func (v *verifier) checkJoins() (relation string) {
	people, claim, concerned := v.personsBefore(nil), v.takeOne(kind.Claim), slices.Clone(v.request.chain)
	for _, one := range v.votes {
		if one.human != v.owner && people.among(one.human, v.request.chain) {
			one.SamePersonAs = "a member of the delegation chain"
		}
		for _, other := range v.votes {
			if other.human != one.human && people.of(other.human) == people.of(one.human) && one.SamePersonAs == "" {
				one.SamePersonAs = "another voter"
			}
		}
		relation, concerned = cmp.Or(relation, one.SamePersonAs), append(concerned, one.human)
	}
	for _, r := range v.records {
		if b := joinOf(r.body, r.Detail); b != nil && people.among(b.Human, concerned) {
			pair := [2]Identity{v.identities[b.Human].Identity, v.identities[b.Other].Identity}
			r.used, v.summary.Joins = true, append(v.summary.Joins, Join{v.act(r), pair, claim != nil && claim.Index < r.Index})
		}
	}
	return relation
}

// checkJoinedQuorum counts the approvals again as of the claim, or else of the grant, with one seat
// for each person outside the delegation chain.
func (v *verifier) checkJoinedQuorum() error {
	people := v.personsBefore(cmp.Or(v.takeOne(kind.Claim), v.grant))
	if v.grant == nil || len(people) == 0 || !v.owner.IsZero() {
		return nil
	}
	var approvals []*vote
	for _, one := range v.votes {
		switch {
		case people.among(one.human, v.request.chain) || one.withdrawn != nil && !one.revoking:
		case one.choice == kind.BreakGlass && one.Counted:
			return nil
		case one.choice == kind.Approve:
			counted := *one
			counted.person = people.of(one.human)
			approvals = append(approvals, &counted)
		}
	}
	if !hasQuorum(v.chains, approvals) {
		return errors.New("the approvals do not reach the quorum when joined identities count as one person")
	}
	return nil
}
