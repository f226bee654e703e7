package doctor

import (
	"testing"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestStrictIgnoresOnlyThePairsThatAnUpgradeReveals(t *testing.T) {
	pair := func(a, b byte) *cretov1.PeoplePair {
		return &cretov1.PeoplePair{First: nhi.ID{a}.String(), Second: nhi.ID{b}.String()}
	}
	tenant := &Tenant{Check: &cretov1.PeopleCheck{Pairs: []*cretov1.PeoplePair{pair(2, 1), pair(3, 4)}}}
	for i, name := range []string{"ada", "Ada", "omar", "omar-adm"} {
		tenant.People = append(tenant.People, &cretov1.Approver{Id: nhi.ID{byte(i + 1)}.String(), Name: name, Status: "active"})
	}
	for founding, want := range map[uint32]int{level.V7: 1, level.V8: 0} {
		r := new(Report)
		r.learnFoundingLevel(founding)
		r.checkPeople(tenant)
		if r.Count(Warning) != 2 || r.CountNewerWarnings() != want {
			t.Errorf("created at level %d: got %v, want two warnings, of which %d are newer", founding, r.Findings, want)
		}
	}
}
