package spec

import (
	"fmt"
	"strings"
	"testing"
)

func TestKeyWithoutAValueIsRefused(t *testing.T) {
	const (
		start    = "url: https://creto.example.com\nhosts: [10.0.0.1]\nadmins: [ada]\n"
		team     = "teams:\n  - name: t\n    "
		template = "sandboxes: {hosts: [10.0.0.2], templates: {\n  coder: {image: registry.example.com/coder:1,\n  %s }}}"
	)
	for keys, want := range map[string]string{
		team + "supervision: record":                   "",
		team + "supervision:":                          "give this key a value",
		team + "supervision: null":                     "give this key a value",
		team + "supervision: ''":                       "give this key a value",
		team + "approvers:\n#      groups: [a]":        "give this key a value",
		"\n\nprices:":                                  "prices is empty",
		"\n\nbackups:":                                 "backups is empty",
		"\n\nbackups: ''":                              "backups is empty",
		"\n\nteams:":                                   "teams is empty",
		"\n\nteams: []":                                "",
		"\nnode:\n  archive:":                          "node.archive is empty",
		team + "group:":                                "teams[0].group is empty",
		team + "budget:":                               "teams[0].budget is empty: give this key a value",
		team + "member_budget:":                        "teams[0].member_budget is empty: give this key a value",
		fmt.Sprintf(template, "max_budget: 20USD"):     "",
		fmt.Sprintf(template, "two_approvals:"):        "two_approvals is empty: give this key a value",
		fmt.Sprintf(template, "budget:"):               "give this key a value, or remove it",
		fmt.Sprintf(template, "max_budget:"):           "give this key a value, or remove it",
		fmt.Sprintf(template, "max_budget: 20.000USD"): "ambiguous number; write 20 or 20000",
		fmt.Sprintf(template, "budget: 1.250USD"):      "ambiguous number; write 1.25 or 1250",
	} {
		_, err := Load(writeTestFile(t.TempDir(), "creto.yaml", start+keys+"\n"))
		if want == "" && err != nil {
			t.Errorf("%q: got %v, want no error", keys, err)
		}
		if got := fmt.Sprint(err); want != "" && !(strings.Contains(got, want) && strings.Contains(got, "line 6")) {
			t.Errorf("%q: got %v, want line 6 and %q", keys, err, want)
		}
	}
}
