package python

import (
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/evidence/timeline/kinds"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/webauthn"
	oversight "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/test/lane"
)

// bodyTables are the tables of creto_verify/bodies.py.
type bodyTables struct {
	Layouts map[string]string
	Enums   map[string][]any

	compared map[string]bool
}

func readBodyTables(t *testing.T) *bodyTables {
	const script = `import json
from creto_verify.bodies import ENUMS, LAYOUTS
print(json.dumps({"Layouts": LAYOUTS, "Enums": {name: list(values) for name, values in ENUMS.items()}}))`
	cmd := exec.CommandContext(t.Context(), lane.Python(t), "-B", "-c", script)
	cmd.Dir = "../../sdk/python"
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("read the tables: %v\n%s", err, out)
	}
	tables := &bodyTables{compared: map[string]bool{}}
	if err := json.Unmarshal(out, tables); err != nil {
		t.Fatal(err)
	}
	return tables
}

// TestVerifierLayouts compares each layout of the Python verifier with the Go type that writes it.
func TestVerifierLayouts(t *testing.T) {
	lane.E2E(t)
	tables := readBodyTables(t)
	roots := map[string]any{"call file": modelcall.Evidence{}, "approval file": approval.Evidence{}, "chain": oversight.Chain{}}
	for _, name := range kinds.Names() {
		roots[name] = kinds.Of(name).Body
		roots[name+" detail"] = kinds.Of(name).Result
	}
	for name := range tables.Layouts {
		if root := roots[name]; root != nil {
			tables.compare(t, name, name, reflect.TypeOf(root))
		}
	}
	for name := range tables.Layouts {
		if !tables.compared[name] {
			t.Errorf("the layout %q belongs to no Go type", name)
		}
	}
}

var layoutField = regexp.MustCompile(`(\d+\??) \w+:(\S+)`)

// compare checks a type of the Python verifier against a Go type.
func (b *bodyTables) compare(t *testing.T, path, python string, goType reflect.Type) {
	if goType.Kind() == reflect.Pointer {
		goType = goType.Elem()
	}
	layout, isLayout := b.Layouts[python]
	switch {
	case python == "any":
	case isLayout && goType.Kind() == reflect.Struct:
		b.compared[python] = true
		want := cborFields(goType)
		for _, field := range layoutField.FindAllStringSubmatch(layout, -1) {
			key := field[1]
			if want[key] == nil {
				t.Errorf("%s: Python has the field %s, and %s has not", path, key, goType)
				continue
			}
			b.compare(t, path+"/"+key, field[2], want[key])
			delete(want, key)
		}
		if len(want) > 0 {
			t.Errorf("%s: bodies.py lacks the fields %s of %s", path, slices.Sorted(maps.Keys(want)), goType)
		}
	case python[0] == '[' && goType.Kind() == reflect.Slice, python[0] == '{' && goType.Kind() == reflect.Map:
		b.compare(t, path, python[1:len(python)-1], goType.Elem())
	case b.Enums[python] != nil:
		if _, text := b.Enums[python][0].(string); text != (goType.Kind() == reflect.String) {
			t.Errorf("%s: got the enum %s, want %s", path, python, goType)
		}
	case !slices.Contains(scalarNames(goType), python):
		t.Errorf("%s: got %s, want %s", path, python, goType)
	}
}

// cborFields returns a struct's fields by key, with a question mark if the field can be omitted.
func cborFields(goType reflect.Type) map[string]reflect.Type {
	fields := map[string]reflect.Type{}
	for f := range goType.Fields() {
		key, options, _ := strings.Cut(f.Tag.Get("cbor"), ",")
		if _, err := strconv.Atoi(key); err != nil {
			continue
		}
		if strings.Contains(options, "omit") {
			key += "?"
		}
		fields[key] = f.Type
	}
	return fields
}

// scalarNames returns the Python types that accept every value of a Go type.
func scalarNames(goType reflect.Type) []string {
	switch zero := reflect.Zero(goType); {
	case zero.CanUint():
		return []string{"uint"}
	case zero.CanInt():
		return []string{"int"}
	case goType.Kind() == reflect.Bool:
		return []string{"bool"}
	case goType.Kind() == reflect.String:
		return []string{"text"}
	case goType.Kind() == reflect.Array && goType.Elem().Kind() == reflect.Uint8:
		return []string{"bytes", map[int]string{16: "id", 32: "digest"}[goType.Len()]}
	case goType.Kind() == reflect.Slice && goType.Elem().Kind() == reflect.Uint8:
		return []string{"bytes"}
	}
	return nil
}

// TestVerifierEnums requires that the Python verifier knows the values that Go does, and no others.
func TestVerifierEnums(t *testing.T) {
	lane.E2E(t)
	encodes := func(b interface{ Encode() ([]byte, error) }) bool {
		_, err := b.Encode()
		return err == nil
	}
	numbers := func(known func(n uint8) bool) (values []uint8) {
		for n := range uint8(64) {
			if known(n) {
				values = append(values, n)
			}
		}
		return values
	}
	want := map[string]any{
		"algorithm": []webauthn.Algorithm{webauthn.RS256, webauthn.EdDSA, webauthn.ES256},
		"role": []string{
			oversight.CauseSuggestion, oversight.CauseStarter, oversight.CauseAgent, oversight.CauseDelegation, oversight.CauseToken, oversight.CauseBinding,
		},
		"supervision": []string{callerteam.Off, callerteam.Record, callerteam.Enforce},
		"assurance": numbers(func(n uint8) bool {
			_, ok := oversight.ParseAssurance(oversight.Assurance(n).String())
			return ok || n == 0
		}),
		"choice": numbers(func(n uint8) bool {
			_, ok := oversight.ParseChoice(oversight.Choice(n).String())
			return ok
		}),
		"state": numbers(func(n uint8) bool {
			_, ok := oversight.ParseState(oversight.State(n).String())
			return ok || n == 0
		}),
		"data_class":    numbers(func(n uint8) bool { return meter.DataClass(n).String() != "unknown" }),
		"identity_type": numbers(func(n uint8) bool { return registry.Type(n).Valid() }),
		"outcome": numbers(func(n uint8) bool {
			return encodes(&oversight.ReportBody{Request: 1, Result: oversight.Result(n)})
		}),
		"vote": numbers(func(n uint8) bool {
			return encodes(&oversight.VoteBody{Request: 1, Choice: oversight.Choice(n), ActionDigest: nhi.Digest{1}, RequestDigest: nhi.Digest{1}})
		}),
	}
	for name, values := range readBodyTables(t).Enums {
		if got, want := fmt.Sprint(values), fmt.Sprint(want[name]); got != want {
			t.Errorf("the enum %s: got %s, want %s", name, got, want)
		}
	}
}
