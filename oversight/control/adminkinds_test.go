package control

import (
	"maps"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/ledger/level"
)

func TestConfigurationKindsMatchAdminKinds(t *testing.T) {
	got := slices.Sorted(maps.Keys(phrases))
	got = append(got, StateKinds...)
	slices.Sort(got)
	want := adminkinds.Where(func(r adminkinds.Row) bool { return r.Recorded.At(level.ControlRecord) })
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("phrases and StateKinds are released, so a new row needs a later level (-table +lists):\n%s", diff)
	}
}

func TestStateKindsMatchAdminKinds(t *testing.T) {
	want := adminkinds.Where(func(r adminkinds.Row) bool { return r.State && r.Recorded.At(level.ControlRecord) })
	if diff := cmp.Diff(want, slices.Sorted(slices.Values(StateKinds))); diff != "" {
		t.Errorf("StateKinds is released, so a new row needs a later level (-table +list):\n%s", diff)
	}
}
