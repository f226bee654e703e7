package domains

import (
	"slices"
	"testing"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/oversight"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
)

// What oversight takes for kinds that no approval can be used for is what policies judge, and that is neither judged as
// an action of its own nor done by the claim of its approval.
func TestUngrantedKinds(t *testing.T) {
	d := New()
	var want []string
	for _, k := range d.Kinds() {
		if k.Since > level.V2 { // listing a newer kind would make valid policies unpublishable
			continue
		}
		if k.Cedar && !oversight.Judges(k.Name) && !(performer{}).Performs(k.Name) {
			want = append(want, k.Name)
		}
	}
	slices.Sort(want)
	if got := oversightkind.Ungranted(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
