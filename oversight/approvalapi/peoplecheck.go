package approvalapi

import (
	"slices"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const maxCheckedPairs = 100

// checkPeople finds what `creto doctor` cannot see in the directory's entries.
func checkPeople(s *State, roster names.Roster, leaving []nhi.ID) *cretov1.PeopleCheck {
	r := s.CheckAdmins()
	r.Pairs, r.MorePairs = sharedAddresses(s.View, roster)
	r.LeavesOneAdmin = people.LeavesOneAdmin(s.View, leaving...)
	return r
}

// CheckAdmins returns the state of the rule of two admins.
func (s *State) CheckAdmins() *cretov1.PeopleCheck {
	r := &cretov1.PeopleCheck{TwoAdmins: ledger.TwoAdmins(s.View), TwoAdminsWaits: ledger.TwoAdminsWaits(s.View)}
	if r.TwoAdmins || r.TwoAdminsWaits {
		admins := people.Confirmers(s.View)
		r.Admins, r.Together = uint32(len(admins)), people.HasPair(s.View, admins)
	}
	return r
}

// sharedAddresses returns the first pairs of people with the same address whom no admin has resolved.
func sharedAddresses(v ledger.View, roster names.Roster) (pairs []*cretov1.PeoplePair, more bool) {
	var earlier names.AddressBook
	for _, p := range roster.ByName {
		if p.Ended || len(p.Person.GetHeldFor()) > 0 {
			continue
		}
		for _, other := range earlier.Match(p.Addresses...) {
			if registry.SamePerson(ledger.RegistryView(v), p.ID, other) || slices.Contains(p.Person.GetDifferentFrom(), other.String()) {
				continue
			}
			if len(pairs) == maxCheckedPairs {
				return pairs, true
			}
			pairs = append(pairs, &cretov1.PeoplePair{First: other.String(), Second: p.ID.String()})
		}
		earlier.Add(p.ID, p.Addresses...)
	}
	return pairs, false
}
