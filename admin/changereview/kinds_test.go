package changereview

import (
	"reflect"
	"slices"
	"testing"

	"github.com/creto-systems/creto/evidence/timeline/kinds"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/adminkinds"
)

func describedKinds() []string {
	return slices.DeleteFunc(kinds.Names(), func(name string) bool { return kinds.Of(name).Action == "" })
}

func TestEveryConfirmableKindIsDescribed(t *testing.T) {
	for _, name := range kinds.Names() {
		row, _ := adminkinds.Of(name)
		described := kinds.Of(name).Action != ""
		if described != (ledger.ConfirmableOnRequest(name) || ledger.ConfirmableUnderTwoAdmins(name)) || described != (row.Confirmable != 0) {
			t.Errorf("%s: described is %t, which ConfirmableOnRequest or adminkinds contradicts", name, described)
		}
	}
	for _, name := range describedKinds() {
		body := reflect.TypeOf(kinds.Of(name).Body)
		if body == nil {
			t.Fatalf("%s has no body", name)
		}
		for _, field := range kinds.Of(name).Key {
			if _, ok := body.FieldByName(field); !ok {
				t.Errorf("the body of %s has no field %s", name, field)
			}
		}
	}
}

func TestFieldLabel(t *testing.T) {
	for name, want := range map[string]string{"TopUpBelow": "Top up below", "InferenceURL": "Inference URL", "tax id": "Tax id", "": "", "élan": "Élan"} {
		if got := fieldLabel(name); got != want {
			t.Errorf("%q: got %q, want %q", name, got, want)
		}
	}
}
