package accessapi

import (
	"slices"
	"strings"
	"testing"
)

func TestNoRuleNamesTheGroups(t *testing.T) {
	groups := append([]string{"/engineering", "a\nb"}, slices.Repeat([]string{strings.Repeat("x", 300)}, 98)...)
	got := noRule(Person{Groups: groups}).Error()
	if !strings.Contains(got, `sent ["/engineering" "a\nb" "xx`) || !strings.Contains(got, "and 94 more") || len(got) > 500 {
		t.Errorf("got %s, want the first groups, quoted, in at most 500 bytes", got)
	}
}
