package counter

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/ledger/level"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/kind"
)

func TestKindsOfLevel8MatchAdminKinds(t *testing.T) {
	recorded := adminkinds.Where(func(r adminkinds.Row) bool { return r.Recorded == level.Escapes })
	if diff := cmp.Diff(recorded, []string{ledger.KindTenantTwoAdmins, control.KindRename}); diff != "" {
		t.Errorf("recorded kinds (-table +code):\n%s", diff)
	}
	mailed := adminkinds.Where(func(r adminkinds.Row) bool { return r.Mailed == level.Escapes })
	got := slices.DeleteFunc(slices.Clone(settingKinds), func(name string) bool {
		row, _ := adminkinds.Of(name)
		return row.Mailed.At(level.ControlRecord)
	})
	got = append(got, kind.Away, meterkind.MoveAccount) // package notify adds the first, and follow finds the second
	got = append(got, kind.Enroll, kind.Join)           // if they are takeovers
	slices.Sort(got)
	if diff := cmp.Diff(mailed, got); diff != "" {
		t.Errorf("mailed kinds (-table +code):\n%s", diff)
	}
}
