package twoadmins

import (
	"reflect"
	"slices"
	"testing"

	"github.com/creto-systems/creto/oversight"
)

// One admin can change any field that onlyTightensTeam does not compare.
func TestEveryTeamFieldIsJudged(t *testing.T) {
	judged := []string{"Supervision", "Groups", "People", "OwnLogin", "OtherPrograms"}
	for field := range reflect.TypeFor[oversight.Team]().Fields() {
		if field.Name != "Index" && !slices.Contains(judged, field.Name) {
			t.Errorf("compare %s in onlyTightensTeam and in onlyTightens of setup/tenant, then list it here", field.Name)
		}
	}
}
