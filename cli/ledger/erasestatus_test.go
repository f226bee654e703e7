package ledger

import (
	"math"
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
		if got := erasureOf(e, nil); !strings.HasPrefix(got.State, want) || got.Held != e.GetHeld() {
			t.Errorf("%v: got %+v, want %q", e, got, want)
		}
	}
}

func TestOverdueErasureFails(t *testing.T) {
	const due = math.MaxInt64 - 1
	for _, c := range []struct {
		now            int64
		complete, want bool
	}{{due, false, false}, {due + 1, false, true}, {due + 1, true, false}} {
		v := erasureOf(&cretov1.Erasure{Done: true, Purged: true, LogClear: c.complete, CompleteByNs: due}, &cretov1.ReadInfo{TimeNs: c.now})
		if strings.HasPrefix(v.State, "overdue") != c.want || (overdueError(v.Overdue) != nil) != c.want {
			t.Errorf("%+v: got the state %q", c, v.State)
		}
	}
}
