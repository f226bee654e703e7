package apply

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
)

func TestFilesAreReadStrictly(t *testing.T) {
	id := nhi.ID{1}.String()
	for _, tt := range []struct{ text, ids, want string }{
		{"quotas: [{meter: x, period: day, limit: 0}]", "null", ""},
		{"quotas: [{meter: x, period: day}]", "{}", "no limit"},
		{"quotas: [{meter: x, period: day, limit: 1, mode: notify}]\nquotas: [{meter: y, period: day, limit: 5}]", "{}", "quotas stands twice"},
		{`{"accounts": {}} {"quotas": []}`, "{}", "something follows"},
		{"quotas: [{meter: x, period: 24h, limit: 1}, {meter: x, period: 12h, limit: 1}]", "{}", "takes the place of :x/24h"},
		{"quotas: [{meter: x, period: 07d, limit: 1}]", "{}", "not known"},
		{"accounts: {a: {type: No Type}}", "{}", "account a: type"},
		{"accounts: {a: {type: org}, b: {type: org}}", "a: " + id + "\nb: " + id, "a and b have the same id"},
	} {
		dir := filepath.Join(t.TempDir(), "no[pattern]")
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		for name, text := range map[string]string{"a.yaml": tt.text, idsFile: tt.ids, "." + idsFile: "left by a crash"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		_, ids, err := readWanted(dir)
		if tt.want == "" && (err != nil || ids == nil) || tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%s: got ids %#v and %v, want error %q", tt.text, ids, err, tt.want)
		}
	}
}
