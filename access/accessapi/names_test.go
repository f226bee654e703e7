package accessapi

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
)

func TestNamesFromLabels(t *testing.T) {
	id := nhi.ID{1}.String()
	for _, c := range []struct{ label, person, agent string }{
		{"Ada.Lovelace@example.com", "Ada.Lovelace@example.com", "ada-lovelace-agent"},
		{"", "person", "person-agent"},
		{"山田 太郎", "山田 太郎", "personal-agent"},
		{"--as admin\x1b[2J\n", "as admin [2J", "as-admin-2j-agent"},
		{"=cmd()\u202e", "cmd()", "cmd-agent"},
		{"../keys/admin", "keys admin", "keys-admin-agent"},
		{id, "person-" + id, "person-" + id + "-agent"},
		{strings.Repeat("a", 500), strings.Repeat("a", 100), strings.Repeat("a", 40) + "-agent"},
	} {
		if person := personName(c.label); person != c.person || agentName(person) != c.agent {
			t.Errorf("%q: got %q and %q, want %q and %q", c.label, person, agentName(person), c.person, c.agent)
		}
	}
}
