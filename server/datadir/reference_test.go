package datadir

import (
	"fmt"
	"os"
	"reflect"
	"regexp"
	"strconv"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/test/lane"
)

// TestDocumentedDefaults compares the literal defaults in the reference with EnsureDefaults. It
// does not cover the defaults that other packages apply.
func TestDocumentedDefaults(t *testing.T) {
	lane.Reads(t, "docs/reference/node-config.md")
	page, err := os.ReadFile("../../docs/reference/node-config.md")
	if err != nil {
		t.Fatal(err)
	}
	want := Config{DataDir: t.TempDir()}
	want.EnsureDefaults()
	encoded, err := want.YAML()
	if err != nil {
		t.Fatal(err)
	}
	var defaults map[string]any
	if err := yaml.Unmarshal(encoded, &defaults); err != nil {
		t.Fatal(err)
	}
	checked := 0
	row := regexp.MustCompile("(?m)^- `(\\w+)[.](\\w+)` [(]\\w+[)]: .* Default: (?:`(\\S+)`|(\\d+) MiB)[.]$")
	for _, m := range row.FindAllStringSubmatch(string(page), -1) {
		section, key, value := m[1], m[2], m[3]
		if keys, _ := defaults[section].(map[string]any); keys[key] == nil {
			continue
		}
		if mib, err := strconv.Atoi(m[4]); err == nil {
			value = strconv.Itoa(mib << 20)
		}
		got := want
		err := yaml.Unmarshal(fmt.Appendf(nil, "%s:\n  %s: %s", section, key, value), &got)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s.%s: documented default is %s, actual defaults are %v (error: %v)", section, key, value, defaults[section], err)
		}
		checked++
	}
	if checked == 0 {
		t.Error("found no defaults in the reference")
	}
}
