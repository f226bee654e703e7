package manifest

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
		{"quotas: [{meter: x, period: day}]", "{}", "limit is required"},
		{"quotas: [{meter: x, period: day, limit: -1}]", "{}", `line 1: quotas[0].limit is "-1": the amount "-1" is not a whole number`},
		{"quotas: [{budget: 1.250USD/month}]", "{}", `line 1: quotas[0].budget is "1.250USD/month": ambiguous number; write 1.25 or 1250`},
		{"quotas: [{meter: x, period: day, limit: 5, each: }]", "{}", "line 1: quotas[0].each is empty: give this key a value"},
		{"quotas: [{account: , budget: 5USD/day}]", "{}", "quotas[0].account is empty"},
		{"sign_in: {rules: [{group: g, budgets: }]}", "{}", "sign_in.rules[0].budgets is empty"},
		{"quotas: [{meter: x, period: day, limit: 1, mode: notify}]\nquotas: [{meter: y, period: day, limit: 5}]", "{}", "duplicate key quotas"},
		{`{"accounts": {}} {"quotas": []}`, "{}", "unexpected content"},
		{"quotas: [{meter: x, period: 24h, limit: 1}, {meter: x, period: 12h, limit: 1}]", "{}", "conflicts with :x/24h"},
		{"quotas: [{meter: x, period: 07d, limit: 1}]", "{}", "unknown period"},
		{"sign_in: {rules: [{group: /External\u00a0Staff}]}", "{}", `a.yaml: line 1: sign_in.rules[0].group is "/External\u00a0Staff": U+00A0`},
		{"quotas: [{budget: 5.000EUR/month}]", "{}", "write 5 or 5000"},
		{"meters: {m: {unit: s, description: 5\u00a0GB – “hot”}}", "{}", ""},
		{"accounts: {a: {type: No Type}}", "{}", "account a: type"},
		{"accounts: {a: {type: org}, b: {type: org}}", "a: " + id + "\nb: " + id, "a and b have the same ID"},
	} {
		dir := filepath.Join(t.TempDir(), "no[pattern]")
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		for name, text := range map[string]string{"a.yaml": tt.text, IDsFile: tt.ids, "." + IDsFile: "left by a crash"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		m, err := Load(dir)
		if tt.want == "" && (err != nil || m.IDs == nil) || tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%s: got %+v and %v, want error %q", tt.text, m, err, tt.want)
		}
	}
}
