package policy

import (
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/billing/modelprice"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
)

// deniesModel reports whether hard rules deny a call on an account below a team.
func deniesModel(t *testing.T, hard string, team nhi.ID, model string) bool {
	t.Helper()
	engine, err := authz.Compile(authz.Bundle{Hard: []byte(hard)})
	if err != nil {
		t.Fatalf("%v in:\n%s", err, hard)
	}
	return engine.Decide(&authz.Request{
		PrincipalType: authz.TypeAgent, Principal: nhi.ID{8}.String(), Action: "inference.reserve", ResourceType: authz.TypeAccount,
		Resource: nhi.ID{9}.String(), Accounts: []string{team.String()}, Context: map[string]authz.Value{"model": authz.String(model)},
	}, nil, nil, authz.Epochs{}).Outcome != authz.Allow
}

func TestForbidModels(t *testing.T) {
	team, other := nhi.ID{1}, nhi.ID{2}
	known := []string{"azure/gpt-4o-mini", "gpt-3.5-turbo-1106", "openrouter/anthropic/claude-opus-4.1"}
	hard := ForbidModels(authz.DefaultHard, other, []string{"o3"}, nil)
	before := hard
	hard = ForbidModels(hard, team, []string{"gpt-4o-2024-08-06", "claude-sonnet-4", "gpt-3.5-turbo", "us.anthropic.claude-opus-4-1-20250805-v1:0"}, known)
	for want, names := range map[bool]string{
		true: "gpt-4o gpt-4o-2024-11-20 azure/eu/gpt-4o gpt-4o-latest claude-sonnet-4-0 claude-sonnet-4@20250514 eu.anthropic.claude-sonnet-4-20250514-v1:0 " +
			"gpt-3.5-turbo-1106 claude-opus-4-1 anthropic/claude-opus-4.1",
		false: "gpt-4o-mini gpt-4o-mini-2024-07-18 chatgpt-4o claude-sonnet-4-5 claude-sonnet-4-5-20250929 claude-opus-4 o3",
	} {
		for _, name := range strings.Fields(names) {
			if got := deniesModel(t, hard, team, name); got != want {
				t.Errorf("%s: got denied %t, want %t", name, got, want)
			}
		}
	}
	if deniesModel(t, hard, other, "gpt-4o") || !deniesModel(t, hard, other, "o3") {
		t.Errorf("got another result for the other team from:\n%s", hard)
	}
	if got := ForbidModels(hard, team, nil, known); got != before {
		t.Errorf("got %s after allowing all, want %s", got, before)
	}
}

func FuzzModelRules(f *testing.F) {
	for _, name := range []string{"gpt-4o", `a"||true||"`, `a\`, "*", "};", "vendor/", "-2024", "%s", "x.y/Z:latest"} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		ForbiddenModels(name)
		if modelprice.CheckName(name) != nil {
			return
		}
		team := nhi.ID{1}
		hard := ForbidModels(authz.DefaultHard, team, []string{name}, nil)
		if others, _ := SplitModelRules(hard); others != authz.DefaultHard || !slices.Equal(ForbiddenModels(hard)[team], []string{name}) {
			t.Errorf("cannot read back:\n%s", hard)
		}
		if !deniesModel(t, hard, team, name) || deniesModel(t, hard, team, "é") {
			t.Errorf("got a rule that does not deny exactly %q:\n%s", name, hard)
		}
	})
}
