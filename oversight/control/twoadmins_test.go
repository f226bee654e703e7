package control

import (
	"maps"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger/adminkinds"
)

func TestEachProtectedKindHasAPhrase(t *testing.T) {
	want := adminkinds.Where(func(r adminkinds.Row) bool { return r.Exempt != adminkinds.Always })
	if diff := cmp.Diff(want, slices.Sorted(maps.Keys(protectedPhrases))); diff != "" {
		t.Errorf("protected kinds (-table +phrases):\n%s", diff)
	}
}
