package signinrule

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/nhi"
)

func TestFindOverlap(t *testing.T) {
	enforcing := nhi.ID{3}
	rules := &kind.RulesBody{Rules: []kind.Rule{
		New("everyone", nhi.ID{1}, nil, false), New("data", nhi.ID{2}, nil, true), New("platform", enforcing, nil, true), New("sales", nhi.ID{4}, nil, false),
	}}
	for groups, want := range map[string]Overlap{
		"":                       {},
		"everyone sales":         {},
		"platform sales":         {},
		"everyone data":          {"everyone", "off", "data", "record"},
		"data platform":          {"data", "record", "platform", "enforce"},
		"platform data everyone": {"everyone", "off", "platform", "enforce"},
	} {
		got, found := FindOverlap(rules, strings.Fields(groups), func(id nhi.ID) bool { return id == enforcing })
		if found != (want != Overlap{}) || found && got != want {
			t.Errorf("%q: got %+v, %t, want %+v", groups, got, found, want)
		}
	}
}
