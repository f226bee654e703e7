package ledgerbody

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
)

// encoding describes everything about a type that decides how it is encoded.
func encoding(t reflect.Type) string {
	text := t.Kind().String()
	if _, custom := reflect.PointerTo(t).MethodByName("UnmarshalCBOR"); custom {
		return t.String()
	}
	switch t.Kind() {
	case reflect.Struct:
		for f := range t.Fields() {
			text += fmt.Sprintf("{%s %s %s}", f.Name, f.Tag, encoding(f.Type))
		}
	case reflect.Array:
		text += fmt.Sprint(t.Len(), encoding(t.Elem()))
	case reflect.Slice, reflect.Pointer:
		text += encoding(t.Elem())
	}
	return text
}

func TestDeclarationsMatchTheLedger(t *testing.T) {
	for _, pair := range [][2]any{
		{Restore{}, ledger.Restore{}},
		{PrunedBody{}, ledger.PrunedBody{}},
		{RetentionBody{}, ledger.RetentionBody{}},
		{EraseSubjectBody{}, ledger.EraseSubjectBody{}},
		{ErasedLeavesBody{}, ledger.ErasedLeavesBody{}},
		{EraseTenantBody{}, ledger.EraseTenantBody{}},
		{SentBody{}, outbox.SentBody{}},
		{Enrolled{}, people.Enrolled{}},
	} {
		if got, want := encoding(reflect.TypeOf(pair[0])), encoding(reflect.TypeOf(pair[1])); got != want {
			t.Errorf("%T: got %s, want %s", pair[0], got, want)
		}
	}
	for _, pair := range [][2]any{
		{KindRestored, ledger.KindRestored},
		{KindRecovered, ledger.KindRecovered},
		{KindTenantRestored, ledger.KindTenantRestored},
		{KindPruned, ledger.KindPruned},
		{KindRetentionSet, ledger.KindRetentionSet},
		{KindEraseSubject, ledger.KindEraseSubject},
		{KindErasedLeaves, ledger.KindErasedLeaves},
		{KindEraseTenant, ledger.KindEraseTenant},
		{KindSent, outbox.KindSent},
		{Recovered, int(ledger.Recovered)},
		{RetainActivity, int(ledger.ClassOf(outbox.KindSent))},
		{RetainArguments, int(ledger.RetainArguments)},
	} {
		if pair[0] != pair[1] {
			t.Errorf("got %v, want %v", pair[0], pair[1])
		}
	}
}
