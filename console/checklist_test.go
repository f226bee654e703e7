package console

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/oversight/policy"
)

func TestChecklistText(t *testing.T) {
	const login = "https://creto.example.org"
	for name, c := range map[string]struct {
		list       checklist
		want, omit []string
	}{
		"member": {
			checklist{Gateway: true, Personal: true, Login: login},
			[]string{"creto login " + login, "creto run -- claude"}, []string{"passkey", "/teams/new", "creto dev"},
		},
		"admin without a personal agent": {
			checklist{Admin: true, Gateway: true, Prices: true, Account: true, Login: login},
			[]string{"Add a passkey", "/agents/new", "creto login " + login}, []string{"/prices", "/teams/new", "creto dev"},
		},
		"admin without a gateway": {checklist{Admin: true}, []string{"/prices", "/teams/new", "creto setup"}, []string{"creto run", "creto dev"}},
		"development": {
			checklist{Admin: true, Dev: true, Gateway: true, Prices: true},
			[]string{"creto run --agent bot -- claude", "creto dev --sample"}, []string{"--upstream", "creto login"},
		},
	} {
		var page strings.Builder
		if err := parsedPage(t, "overview").ExecuteTemplate(&page, "checklist", []any{new(session), &c.list}); err != nil {
			t.Fatal(err)
		}
		for _, text := range slices.Concat(c.want, c.omit) {
			if got, want := strings.Contains(page.String(), text), slices.Contains(c.want, text); got != want {
				t.Errorf("%s: contains %q: got %v, want %v", name, text, got, want)
			}
		}
	}
}

func TestEveryStarterIsOffered(t *testing.T) {
	if got, want := slices.Sorted(maps.Keys(starterSummaries)), policy.Starters(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
