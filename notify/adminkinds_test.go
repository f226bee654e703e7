package notify

import (
	"maps"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/outbox"
)

func TestAnnouncedKindsMatchAdminKinds(t *testing.T) {
	ofChannels := []string{outbox.KindSet, outbox.KindRemove} // gather names these itself
	got := slices.Concat(announcedKinds, slices.Collect(maps.Keys(statusVerbs)), ofChannels)
	slices.Sort(got)
	want := adminkinds.Where(func(r adminkinds.Row) bool { return r.Mailed.At(level.ControlRecord) })
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("these lists run in Apply, so a new row needs a later level (-table +lists):\n%s", diff)
	}
}
