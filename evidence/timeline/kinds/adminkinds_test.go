package kinds

import (
	"slices"
	"testing"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/ledger/adminkinds"
)

func TestListsMatchAdminKinds(t *testing.T) {
	for _, name := range adminkinds.Names() {
		if Of(name).Body == nil {
			t.Errorf("%s has a row in adminkinds, but no body", name)
		}
		row, _ := adminkinds.Of(name)
		// A sign-in records the person's groups, which is routine.
		if row.Recorded == 0 && row.Mailed == 0 || name == kind.Person {
			continue
		}
		if slices.Contains(housekeeping, name) {
			t.Errorf("%s changes the control, but is hidden as housekeeping", name)
		}
		if !slices.Contains(Changes, name) {
			t.Errorf("%s changes the control, but is not in Changes", name)
		}
	}
}
