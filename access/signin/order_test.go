package signin

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/access/kind"
)

func TestSortLike(t *testing.T) {
	rules := func(groups string) (list []kind.Rule) {
		for group := range strings.FieldsSeq(groups) {
			list = append(list, kind.Rule{Group: group})
		}
		return list
	}
	sorted := rules("new a1 a2 b1 last")
	SortLike(sorted, &kind.RulesBody{Rules: rules("a1 b1 a2")})
	var got []string
	for _, r := range sorted {
		got = append(got, r.Group)
	}
	if want := "new a1 b1 a2 last"; strings.Join(got, " ") != want {
		t.Errorf("got %q, want %s", got, want)
	}
}
