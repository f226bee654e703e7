package node

import (
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/internal/readyfile"
)

func TestReadyFileMatchesClients(t *testing.T) {
	fields := func(typ reflect.Type) (list []string) {
		for _, f := range reflect.VisibleFields(typ) {
			list = append(list, f.Name+" "+f.Type.String()+" "+f.Tag.Get("json"))
		}
		return list
	}
	if diff := cmp.Diff(fields(reflect.TypeFor[ReadyFile]()), fields(reflect.TypeFor[readyfile.File]())); diff != "" {
		t.Errorf("the fields differ (-node.ReadyFile +readyfile.File):\n%s", diff)
	}
}
