package policy

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
)

func TestForTeams(t *testing.T) {
	teams := []Team{{"eng", nhi.ID{1}, "/engineering"}, {"R & D", nhi.ID{2}, `a "b"`}}
	source := ForTeams(teams)
	if rules, limited := strings.Count(source.Soft, "@id("), strings.Count(source.Soft, "when { resource in [Account"); rules != limited {
		t.Errorf("got %d rules, of which %d are limited to teams, want all", rules, limited)
	}
	if warnings := source.Lint(); len(warnings) > 0 {
		t.Errorf("got the warnings %q, want none", warnings)
	}
	body, err := source.Body(PlaceholderID)
	if err != nil {
		t.Fatal(err)
	}
	p, err := Compile(body)
	if err != nil {
		t.Fatal(err)
	}
	starter, _ := starter(t, "engineering")
	for _, command := range []string{"go test ./...", "git push -f", "npm publish", "git reset --hard", "cat .env", "unlisted", "echo x >.git/config"} {
		input := map[string]string{"command": command}
		want := decideTool(t, starter, "Bash", input).Outcome
		for team, chain := range map[nhi.ID]string{{1}: "tools-eng", {2}: "tools-" + nhi.ID{2}.String(), {3}: ""} {
			got, err := p.Evaluate(AnyAgent(), Action{Operation: "tool.Bash", Resource: "account:" + nhi.ID{9}.String(), Ancestors: []nhi.ID{team}, Parameters: input})
			switch {
			case err != nil:
				t.Fatal(err)
			case chain == "" && got.Outcome != Allow:
				t.Errorf("%s in another team: got %s, want allow", command, got.Outcome)
			case chain != "" && (got.Outcome != want || want == Approval && !slices.Contains(got.Chains, chain)):
				t.Errorf("%s: got %s by %v, want %s by %s", command, got.Outcome, got.Chains, want, chain)
			}
		}
	}
	for i := len(teams); i < 20; i++ {
		teams = append(teams, Team{fmt.Sprint("engineering-", i), nhi.ID{1, byte(i)}, "group"})
	}
	if _, err := ForTeams(teams).Body(PlaceholderID); err != nil {
		t.Errorf("%d teams: %v", len(teams), err)
	}
}
