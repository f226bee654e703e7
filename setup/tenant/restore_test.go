package tenant

import (
	"testing"

	"github.com/creto-systems/creto/setup/recovery"
)

func TestFollowsRestore(t *testing.T) {
	for _, c := range []struct {
		name, last, recorded string
		marked, want         bool
	}{
		{"never restored", neverRestored, "", false, false},
		{"restored by release 0.5", "a", "", false, false},
		{"restored, with an old or lost state file", "a", "", true, true},
		{"recovered since the last run", "a", neverRestored, false, true},
		{"restored again", "b", "a", true, true},
		{"already applied", "a", "a", true, false},
	} {
		read := &merger{cfg: &Config{Recovery: &recovery.Data{Restored: c.marked}}, state: &State{Restore: c.recorded}}
		if got := read.followsRestore(c.last); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}
