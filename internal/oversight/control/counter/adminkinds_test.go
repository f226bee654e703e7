package counter

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/internal/change/adminkinds"
	"github.com/creto-systems/creto/internal/oversight/control"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/oversight/kind"
)

func TestKindsOfLevel8MatchAdminKinds(t *testing.T) {
	recorded := adminkinds.Where(func(r adminkinds.Row) bool { return r.Recorded == level.Escapes })
	if diff := cmp.Diff(recorded, []string{control.KindRename}); diff != "" {
		t.Errorf("recorded kinds (-table +code):\n%s", diff)
	}
	mailed := adminkinds.Where(func(r adminkinds.Row) bool { return r.Mailed == level.Escapes })
	got := append([]string{kind.Away}, settingKinds...) // package notify adds substitutes itself
	slices.Sort(got)
	if diff := cmp.Diff(mailed, got); diff != "" {
		t.Errorf("mailed kinds (-table +code):\n%s", diff)
	}
}
