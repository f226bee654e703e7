package consensus

import (
	"slices"
	"testing"
	"time"
)

func TestRecovered(t *testing.T) {
	for _, tt := range []struct {
		name        string
		uncommitted int // commands at the end of the log
		crash, lose bool
		want        []string // lost commands
	}{
		{name: "clean stop"},
		{name: "clean stop with uncommitted commands", uncommitted: 3},
		{name: "crash with complete state", crash: true},
		{name: "crash that loses state", crash: true, lose: true, want: []string{"revoke"}},
		{name: "clean stop that loses state", uncommitted: 3, lose: true, want: []string{"revoke"}},
		// The next leader's log stays shorter than this node's was.
		{name: "crash with uncommitted commands", uncommitted: 20, crash: true, want: slices.Repeat([]string{"pending"}, 20)},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := newCluster(t, 3, nil, nil)
				defer c.stopAll()
				m := c.leader()
				flushed := c.propose(m, "create")
				c.propose(m, "revoke")
				if _, err := m.node.tick(t.Context()); err != nil {
					t.Fatal(err)
				}
				c.net.Isolate(m.id, true)
				for range tt.uncommitted {
					m.node.ProposeAsync([]byte("pending"))
				}
				time.Sleep(2 * time.Second)
				c.leader(m.id)
				if tt.crash {
					// The record of this clean stop must not outlive the next process.
					c.stop(m.id)
					c.start(m.id)
					m.node.fatal(ExitStorage, ErrDiskIO)
				}
				c.stop(m.id)
				if tt.lose {
					m.sm.rollBack(flushed)
				}

				for range 2 { // a clean restart changes nothing
					c.stop(m.id)
					c.start(m.id)
					time.Sleep(2 * time.Second)
					var lost []string
					err := m.node.LostCommands(func(e Entry) bool { lost = append(lost, string(e.Data)); return true })
					if err != nil || !slices.Equal(lost, tt.want) || m.node.Recovered() != (tt.want == nil) {
						t.Fatalf("got recovered %v, lost %q, %v, want lost %q", m.node.Recovered(), lost, err, tt.want)
					}
				}

				c.net.Isolate(m.id, false)
				c.eventually("recovered", m.node.Recovered)
				if got := m.sm.data(); !slices.Equal(got, []string{"create", "revoke"}) {
					t.Errorf("recovered with commands %q", got)
				}
			})
		})
	}
}
