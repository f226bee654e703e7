package domains

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
)

var signersOf = map[adminkinds.Signers]string{
	adminkinds.Authority: nobody, adminkinds.Admins: admins, adminkinds.DelegatedAdmins: optedIn, adminkinds.Registrars: deputies,
}

func TestEveryAdministrativeKindHasARow(t *testing.T) {
	var administrative []string
	for _, k := range ledgertest.New(t, New().Kinds()...).Log.Kinds() {
		if isWork := k.Right.Roles != 0 && !k.Right.Admin; k.System || isWork {
			continue
		}
		administrative = append(administrative, k.Name)
		row, _ := adminkinds.Of(k.Name)
		for _, since := range []adminkinds.Since{row.Recorded, row.Mailed} {
			if since != 0 && (uint32(since) < k.Since || since > level.Supported) {
				t.Errorf("%s exists from level %d to %d, but its row names level %d", k.Name, k.Since, level.Supported, since)
			}
		}
		if row.Confirmable > level.Supported {
			t.Errorf("%s is confirmable from level %d, which does not exist", k.Name, row.Confirmable)
		}
		if want := signersOf[row.Signers]; row.Signers != 0 && rightsTable[k.Name].who != want {
			t.Errorf("%s: %q can sign it, but its row says %q", k.Name, rightsTable[k.Name].who, want)
		}
	}
	slices.Sort(administrative)
	if diff := cmp.Diff(administrative, adminkinds.Names()); diff != "" {
		t.Errorf("ledger/adminkinds needs one row for each administrative kind (-kinds +rows):\n%s", diff)
	}
}
