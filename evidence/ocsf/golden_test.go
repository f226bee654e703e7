package ocsf

import (
	"fmt"
	"hash/crc32"
	"reflect"
	"strings"
	"testing"

	"github.com/creto-systems/creto/evidence/timeline/kinds"
	logupdate "github.com/creto-systems/creto/ledger/update"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/test/clitest"
)

// TestMessages pins the message of every kind that has a phrase, because SIEM rules match on it.
func TestMessages(t *testing.T) {
	var got strings.Builder
	for _, name := range kinds.Names() {
		k := kinds.Of(name)
		in := entry(t, 1, name, example(reflect.TypeOf(k.Body), "").Interface(), nil)
		if k.Result != nil {
			in.Detail = canon.MustMarshal(example(reflect.TypeOf(k.Result), "").Interface())
		}
		if message := convert(t, in).Message; message != name+": accepted" {
			fmt.Fprintln(&got, message)
		}
	}
	clitest.Golden(t, "testdata/messages.golden", got.String())
}

// encodedFields has the types of the fields that hold CBOR and that a phrase reads.
var encodedFields = map[string]reflect.Type{"Body": reflect.TypeFor[registry.Link](), "Manifest": reflect.TypeFor[logupdate.Manifest]()}

// example returns a value of type t in which everything but booleans is set. Each value depends only
// on its field's name.
func example(t reflect.Type, field string) reflect.Value {
	v, n := reflect.New(t).Elem(), 1+crc32.ChecksumIEEE([]byte(field))%100
	if t.PkgPath() != "" { // an enumeration
		n = 1
	}
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[[]byte]() && encodedFields[field] != nil:
		v.SetBytes(canon.MustMarshal(example(encodedFields[field], "").Interface()))
	case v.CanInt(), v.CanUint():
		v.Set(reflect.ValueOf(n).Convert(t))
	case kind == reflect.String:
		v.SetString(field)
	case kind == reflect.Array:
		v.Index(0).Set(example(t.Elem(), field))
	case kind == reflect.Slice:
		v.Set(reflect.Append(v, example(t.Elem(), field)))
	case kind == reflect.Struct:
		for i := range t.NumField() {
			if f := t.Field(i); f.IsExported() {
				v.Field(i).Set(example(f.Type, f.Name))
			}
		}
	}
	return v
}
