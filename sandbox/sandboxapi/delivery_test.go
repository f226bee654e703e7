package sandboxapi

import (
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

func TestOwnerOfAWorkloadIsNoRequester(t *testing.T) {
	owner := nhi.ID{'o'}
	starter := nhi.ID{'s'}
	for name, c := range map[string]struct {
		token registry.Provenance
		want  nhi.ID
	}{
		"a person's agent":     {registry.Provenance{Maker: owner}, owner},
		"an identified job":    {registry.Provenance{Job: 1, Starters: []nhi.ID{starter}}, starter},
		"an unidentified job":  {registry.Provenance{Job: 1}, nhi.ID{}},
		"an ambiguous starter": {registry.Provenance{Job: 1, Starters: []nhi.ID{owner, starter}}, nhi.ID{}},
		"another workload":     {registry.Provenance{Workload: true}, nhi.ID{}},
	} {
		got := requester(c.token, owner)
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
