package doctor

import (
	"testing"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestEachPairOfPeopleGetsAWarning(t *testing.T) {
	pair := func(a, b byte) *cretov1.PeoplePair {
		return &cretov1.PeoplePair{First: nhi.ID{a}.String(), Second: nhi.ID{b}.String()}
	}
	tenant := &Tenant{Check: &cretov1.PeopleCheck{Pairs: []*cretov1.PeoplePair{pair(2, 1), pair(3, 4)}}}
	for i, name := range []string{"ada", "Ada", "omar", "omar-adm"} {
		tenant.People = append(tenant.People, &cretov1.Approver{Id: nhi.ID{byte(i + 1)}.String(), Name: name, Status: "active"})
	}
	r := new(Report)
	r.checkPeople(tenant)
	if r.Count(Warning) != 2 {
		t.Errorf("got %v, want two warnings", r.Findings)
	}
}
