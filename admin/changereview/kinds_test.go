package changereview

import (
	"reflect"
	"testing"

	"github.com/creto-systems/creto/access/change/adminkinds"
	"github.com/creto-systems/creto/evidence/timeline/kinds"
	"github.com/creto-systems/creto/ledger"
)

func TestEveryConfirmableKindIsDescribed(t *testing.T) {
	for _, name := range kinds.Names() {
		row, _ := adminkinds.Of(name)
		_, described := descriptions[name]
		if described != (ledger.ConfirmableOnRequest(name) || ledger.ConfirmableUnderTwoAdmins(name)) || described != (row.Confirmable != 0) {
			t.Errorf("%s: described is %t, which ConfirmableOnRequest or adminkinds contradicts", name, described)
		}
	}
	for name, d := range descriptions {
		body := reflect.TypeOf(kinds.Of(name).Body)
		if body == nil {
			t.Fatalf("%s has no body", name)
		}
		for _, field := range d.key {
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
