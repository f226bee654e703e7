package consensus

import (
	"errors"
	"os"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/creto-systems/creto/test/lane"
)

// A log that was begun offline, for a state that is in no log, keeps nothing from before the command that goes on from it: a member that
// joins with nothing cannot be given the log from its beginning, and is given the state.
func TestOfflineLogKeepsNothingBefore(t *testing.T) {
	lane.Integration(t)
	c, sms := truncatingCluster(t, 1, nil)
	l := c.leader()
	c.stop(l.id)
	if err := os.RemoveAll(l.dir); err != nil {
		t.Fatal(err)
	}
	sms[l.id].entries, sms[l.id].applied = nil, 0
	o, err := OpenOffline(l.dir, true)
	if err != nil {
		t.Fatal(err)
	}
	if err := o.Continue(0, []Server{{ID: l.id, Addr: c.addrOf(l), Voter: true}}, []byte("gone on")); err != nil {
		t.Fatal(err)
	}
	if err := o.Close(); err != nil {
		t.Fatal(err)
	}
	c.start(l.id)
	c.propose(c.leader(), "and on")
	c.eventually("a log that begins with the command", func() bool {
		first, err := l.node.Retained()
		return err == nil && first == 2
	})
	var e raft.Log
	if err := l.node.store.GetLog(1, &e); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("the entry that was dropped: got %v, %v, want ErrLogNotFound", e, err)
	}
	// It still does after a start.
	c.stop(l.id)
	c.start(l.id)
	c.propose(c.leader(), "and further on")
	if first, err := l.node.Retained(); err != nil || first != 2 {
		t.Errorf("after a start: got a log from entry %d, %v, want 2", first, err)
	}
}
