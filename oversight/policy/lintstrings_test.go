package policy

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestLintStrings(t *testing.T) {
	for condition, want := range map[string]string{
		"context.team == \"a\u00a0b\"":      `hard.cedar:3: in "a\u00a0b", U+00A0`,
		`context.region == "eu–west"`:       "U+2013",
		`context.team == "${TEAM}"`:         "${TEAM} is not expanded",
		`context.team == "a\u{a0}b"`:        "",
		`context.command like "*${IFS}*"`:   "",
		`context.path == "$HOME"`:           "",
		`context.url == "https://a.test/é"`: "",
	} {
		s := Source{Hard: "// \"“a”\"\n@id(\"a\") @reason(\"“b” – c\")\nforbid (principal, action, resource) when { " + condition + " };"}
		if got := strings.Join(s.Lint(), "\n"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", condition, got, want)
		}
	}
	if err := checkChains("- {name: c, steps: [{groups: [Sales – EMEA]}]}", nil); err == nil || !strings.Contains(err.Error(), "U+2013") {
		t.Errorf("got %v, want an error about the group's dash", err)
	}
}

func TestPublishedChainsLoadAgain(t *testing.T) {
	const group = "External\u00a0Staff"
	text, err := FormatChains([]*cretov1.Chain{{Name: "c", Steps: []*cretov1.Step{{Groups: []string{group}, TimeoutNs: 1e9}}}})
	if err != nil {
		t.Fatal(err)
	}
	if chains, err := ParseChains([]byte(text), nhi.ParseID); err != nil || chains[0].Steps[0].Groups[0] != group {
		t.Errorf("got %+v, %v; want the group %q", chains, err, group)
	}
}
