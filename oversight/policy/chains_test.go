package policy

import (
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

func TestChainDurations(t *testing.T) {
	chains, err := ParseChains([]byte("- {name: a, hold: 1h30m, steps: [{timeout: 2d}]}"), PlaceholderID)
	if err != nil || chains[0].Hold != int64(90*time.Minute) || chains[0].Steps[0].Timeout != int64(48*time.Hour) {
		t.Errorf("got %v, %v; want a hold of 90m and a timeout of 48h", chains, err)
	}
	for step, want := range map[string]string{
		"approve: 1":                           "step 1: timeout is required",
		"timeout: 1h, team: true, groups: [a]": "team cannot be combined with eligible or groups",
		"timeout: 60":                          "expected a duration with a unit",
		"timeout: -1d":                         "expected a duration with a unit",
		"timeout: 213504d":                     "expected a duration with a unit", // would overflow to 25m
	} {
		if _, err := ParseChains([]byte("- {name: a, steps: [{"+step+"}]}"), PlaceholderID); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", step, err, want)
		}
	}
}

func TestTeamStepRoundTrip(t *testing.T) {
	chains, err := ParseChains([]byte("- {name: a, steps: [{team: true, approve: 1, timeout: 1h}]}"), PlaceholderID)
	if err != nil {
		t.Fatal(err)
	}
	encoded, err := kind.EncodeChains(chains)
	if err != nil {
		t.Fatal(err)
	}
	published, err := kind.DecodeChains(encoded)
	if err != nil || !kind.AsksTeam(published...) {
		t.Fatalf("got %v, %v; want a team step", published, err)
	}
	if step := chainFile(published[0], nhi.ID.String).Steps[0]; !step.Team || len(step.Groups) > 0 {
		t.Errorf("got %+v, want a team step without groups", step)
	}
}

func FuzzParseChains(f *testing.F) {
	f.Add([]byte("- name: payments\n  hold: 1m\n  steps:\n  - {approve: 2, timeout: 1h}\n"))
	f.Add([]byte("- {name: a, min_assurance: slack, break_glass: [b], steps: [{groups: [c], timeout: 2d, remind: 5m}]}"))
	f.Fuzz(func(t *testing.T, b []byte) {
		chains, _ := ParseChains(b, PlaceholderID)
		for _, c := range chains {
			for _, s := range c.Steps {
				if s.Deny == 0 {
					t.Fatalf("chain %q has a step that is denied without a vote", c.Name)
				}
			}
		}
	})
}
