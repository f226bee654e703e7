package policy

import "testing"

func FuzzParseChains(f *testing.F) {
	f.Add([]byte("- name: payments\n  hold: 1m\n  steps:\n  - {approve: 2, timeout: 1h}\n"))
	f.Add([]byte("- {name: a, min_assurance: slack, break_glass: [b], steps: [{groups: [c], remind: 5m}]}"))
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
