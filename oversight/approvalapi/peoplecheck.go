package approvalapi

import (
	"slices"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const maxCheckedPairs = 100

// checkPeople finds what `creto doctor` cannot see in the directory's entries.
func checkPeople(s *State, roster names.Roster) *cretov1.PeopleCheck {
	r := new(cretov1.PeopleCheck)
	r.Pairs, r.MorePairs = sharedAddresses(s.View, roster)
	if r.TwoAdmins = ledger.TwoAdmins(s.View); !r.TwoAdmins {
		return r
	}
	admins := slices.DeleteFunc(s.PeopleWith(roles.TenantAdmin), func(id nhi.ID) bool {
		return !people.Active(s.View, id) || len(people.Get(s.View, id).Passkeys) == 0
	})
	r.Admins = uint32(len(admins))
	r.Together = slices.ContainsFunc(admins, func(first nhi.ID) bool {
		return slices.ContainsFunc(admins, func(second nhi.ID) bool { return !people.SameHuman(s.View, first, second) })
	})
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
