package body

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger/ledgertest"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/server/domains"
)

// The ledger knows no kind whose fields have no names.
func TestEveryKindHasNames(t *testing.T) {
	f := ledgertest.New(t, domains.New().Kinds()...)
	for _, k := range f.Log.Kinds() {
		if TypeOf(k.Name) == nil {
			t.Errorf("%s: add it to the table in evidence/timeline/kinds", k.Name)
		}
	}
	for _, kind := range Kinds() {
		if typ := TypeOf(kind); len(fieldsOf(typ)) == 0 && typ != reflect.TypeFor[struct{}]() { // an empty body has nothing to name
			t.Errorf("%s: its type has no fields with numbers", kind)
		}
	}
}

func TestNames(t *testing.T) {
	id := ledgertest.ID("x")
	raw := ledgertest.New(t).Encode(meter.QuotaBody{Account: id, Meter: "llm.input_tokens", Period: meter.Month, Mode: meter.Block, Limit: 1 << 60})
	v, err := FromCBOR(meter.Set, raw)
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	if want := `"account":"id:` + id.String() + `"`; !strings.Contains(string(text), want) {
		t.Errorf("got %s, want %s in it", text, want)
	}
	again, err := FromJSON(meter.Set, text)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(raw, again); diff != "" {
		t.Errorf("body shown and made again (-want +got):\n%s", diff)
	}

	// Numbers do as well as names, and dimensions are text whatever they look like.
	for _, text := range []string{`{"quantities":{"tokens":3},"dims":{"7":"hex:00"}}`, `{"1":{"tokens":3},"5":{"7":"hex:00"}}`} {
		b, err := FromJSON(meter.Usage, []byte(text))
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		u, err := meter.DecodeUsageBody(b)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if diff := cmp.Diff([]meter.Dim{{Name: "7", Value: "hex:00"}}, u.Dims); diff != "" {
			t.Errorf("%s (-want +got):\n%s", text, diff)
		}
	}
	if _, err := FromJSON(meter.Usage, []byte(`{"quantity":{"tokens":3}}`)); err == nil || !strings.Contains(err.Error(), "quantities, lease") {
		t.Errorf("unknown field: got %v, want the names that there are", err)
	}
}

// FuzzBody holds what FromJSON makes, and what is shown of it, against one another.
func FuzzBody(f *testing.F) {
	f.Add("", `{"1":"id:wozeyzmu44tdiwht4ysfagme2y","2":[1,-1,true],"3":{"a":"hex:00ff"}}`)
	f.Add("", `{"a":18446744073709551615}`)
	f.Add("usage", `{"quantities":{"a":3},"dims":{"1":"id:"}}`)
	f.Add("quota.set", `{"limit":"18446744073709551615"}`)
	f.Fuzz(func(t *testing.T, kind, text string) {
		b, err := FromJSON(kind, []byte(text))
		if err != nil {
			return
		}
		if err := canon.Check(b); err != nil {
			t.Fatalf("body is not canonical: %v", err)
		}
		v, err := FromCBOR(kind, b)
		if err != nil {
			t.Fatalf("body cannot be shown: %v", err)
		}
		if _, err := json.Marshal(v); err != nil {
			t.Fatalf("shown body is not JSON: %v", err)
		}
	})
}
