package ledger

import (
	"strings"
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// TestErasureState shows what is said of an erasure at each of its stages.
func TestErasureState(t *testing.T) {
	for want, e := range map[string]*cretov1.Erasure{
		"held":                      {Held: true},
		"going through the log":     {},
		"out of the state, still":   {Done: true},
		"out of this node's files,": {Done: true, Purged: true},
		"out of this node's files and its Raft log": {Done: true, Purged: true, LogClear: true},
	} {
		if got := erasureOf(e); !strings.HasPrefix(got.State, want) || got.Held != e.GetHeld() {
			t.Errorf("%v: got %+v, want %q", e, got, want)
		}
	}
}
