package domains

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/access/change/adminkinds"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
)

func TestEveryAdministrativeKindHasARow(t *testing.T) {
	var administrative []string
	for _, k := range ledgertest.New(t, New().Kinds()...).Log.Kinds() {
		if isWork := k.Right.Roles != 0 && !k.Right.Admin; k.System || isWork {
			continue
		}
		administrative = append(administrative, k.Name)
		row, _ := adminkinds.Of(k.Name)
		for _, since := range []adminkinds.Since{row.Recorded, row.Mailed, row.Confirmable} {
			if since != 0 && (uint32(since) < k.Since || since > level.Supported) {
				t.Errorf("%s exists from level %d to %d, but its row names level %d", k.Name, k.Since, level.Supported, since)
			}
		}
		if got := ledger.ConfirmableOnRequest(k.Name) || ledger.ConfirmableUnderTwoAdmins(k.Name); got != row.Confirmable.At(level.Supported) {
			t.Errorf("%s: ConfirmableOnRequest is %t, but its row has Confirmable: %d", k.Name, got, row.Confirmable)
		}
	}
	slices.Sort(administrative)
	if diff := cmp.Diff(administrative, adminkinds.Names()); diff != "" {
		t.Errorf("access/change/adminkinds needs one row for each administrative kind (-kinds +rows):\n%s", diff)
	}
}
