package domains

import (
	"reflect"
	"testing"

	"github.com/creto-systems/creto/ledger"
)

func TestWrappersPassARestoreOn(t *testing.T) {
	restorer, checked := reflect.TypeFor[ledger.Restorer](), 0
	for _, k := range New().Kinds() {
		for outer := reflect.ValueOf(k.Handler); outer.Kind() == reflect.Struct; {
			field := outer.FieldByName("Handler")
			if !field.IsValid() || field.Kind() != reflect.Interface {
				break
			}
			inner := field.Elem()
			if inner.Type().Implements(restorer) {
				checked++
				if !outer.Type().Implements(restorer) {
					t.Errorf("%s: %s hides Restored of %s", k.Name, outer.Type(), inner.Type())
				}
			}
			outer = inner
		}
	}
	if checked == 0 {
		t.Error("found no wrapped restorer")
	}
}
