package policy

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi/authz"
)

func TestAddGroupChains(t *testing.T) {
	const rule = `@id("r") @oversight("group.finance") forbid (principal, action == Action::"refund", resource);`
	const defined = "- {name: group.finance, steps: [{groups: [cfo], approve: 2, timeout: 1h}]}"
	for _, tt := range []struct{ name, chains, want string }{
		{"no file", "", "groups: [finance]"},
		{"another chain", "[{name: other, steps: [{groups: [ops], approve: 1, timeout: 1h}]}]", "groups: [finance]"},
		{"the files define it", defined, defined},
	} {
		s := &Source{Hard: authz.DefaultHard, Soft: rule, Chains: tt.chains}
		if err := s.AddGroupChains(); err != nil || !strings.Contains(s.Chains, tt.want) {
			t.Errorf("%s: got %q and %v, want %q", tt.name, s.Chains, err, tt.want)
		}
		if _, err := s.Body(PlaceholderID); err != nil {
			t.Errorf("%s: %v", tt.name, err)
		}
	}
}
