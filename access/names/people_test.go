package names

import (
	"slices"
	"testing"

	"github.com/creto-systems/creto/nhi"
)

func TestPeopleMatch(t *testing.T) {
	ada, grace, bob := nhi.ID{1}, nhi.ID{2}, nhi.ID{3}
	var people People
	people.Add(ada, "ada", "")
	people.Add(grace, "Grace Hopper", "gh@example.com")
	people.Add(bob, "bob"+Suffix(bob), "")
	for label, want := range map[string][]nhi.ID{
		"ADA": {ada}, "\u0430da": {ada}, "ada@example.com": {ada}, "GH@example.com": {grace}, "gh": {grace}, "bob": {bob},
		"gh@example.org": nil, "adam": nil, "": nil, "@example.com": nil,
	} {
		if got := people.Match(label); !slices.Equal(got, want) {
			t.Errorf("%q: got %v, want %v", label, got, want)
		}
	}
}
