package server

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/consensus"
)

// A member is healthy while it answers, is not far behind and needs no state; it is stable from the last time on that this began, and every
// leadership begins anew.
func TestStability(t *testing.T) {
	var s stability
	start := time.Unix(1000, 0)
	const silent = 3 * time.Second
	at := func(sec int) time.Time { return start.Add(time.Duration(sec) * time.Second) }
	look := func(term uint64, sec int, p consensus.Peer) memberHealth {
		t.Helper()
		p.ID = "b"
		all := s.look(consensus.Status{ID: "a", Role: "leader", Term: term, LastIndex: 5000, Peers: []consensus.Peer{p}}, at(sec), silent)
		if !all["a"].healthy {
			t.Errorf("at %d: the leader calls itself ill", sec)
		}
		return all["b"]
	}
	well := func(sec int) consensus.Peer { return consensus.Peer{LastIndex: 4990, Contact: at(sec)} }
	for _, step := range []struct {
		name    string
		term    uint64
		sec     int
		peer    consensus.Peer
		healthy bool
		since   int
	}{
		{"never heard of", 1, 0, consensus.Peer{LastIndex: 5000}, false, 0},
		{"well", 1, 1, well(1), true, 1},
		{"well, later", 1, 20, well(19), true, 1},
		{"silent", 1, 24, well(20), false, 0},
		{"back", 1, 25, well(25), true, 25},
		{"far behind", 1, 26, consensus.Peer{LastIndex: 5000 - maxPromoteLag - 1, Contact: at(26)}, false, 0},
		{"caught up", 1, 27, well(27), true, 27},
		{"needs state", 1, 28, consensus.Peer{LastIndex: 4990, Contact: at(28), NeedsState: true}, false, 0},
		{"has it", 1, 29, well(29), true, 29},
		{"under a new leadership", 2, 60, well(60), true, 60},
	} {
		h := look(step.term, step.sec, step.peer)
		want := time.Time{}
		if step.healthy {
			want = at(step.since)
		}
		if h.healthy != step.healthy || !h.since.Equal(want) {
			t.Errorf("%s: got healthy %v since %v, want %v since %v", step.name, h.healthy, h.since, step.healthy, want)
		}
	}
	if s.look(consensus.Status{ID: "a", Role: "follower", Term: 2}, at(61), silent) != nil {
		t.Error("a follower says who is healthy")
	}
}

// No voter is removed where fewer than the minimum quorum, or no healthy majority, would remain.
func TestSpares(t *testing.T) {
	voters := func(ids ...string) (out []consensus.Server) {
		for _, id := range ids {
			out = append(out, consensus.Server{ID: id, Voter: true})
		}
		return append(out, consensus.Server{ID: "n"})
	}
	well := func(ids ...string) map[string]memberHealth {
		out := make(map[string]memberHealth)
		for _, id := range ids {
			out[id] = memberHealth{healthy: true}
		}
		return out
	}
	for name, x := range map[string]struct {
		servers []consensus.Server
		all     map[string]memberHealth
		least   int
		ok      bool
	}{
		"four, all well":                    {voters("a", "b", "c", "d"), well("a", "b", "c", "d"), 3, true},
		"four, the one that goes is ill":    {voters("a", "b", "c", "d"), well("a", "b", "c"), 3, true},
		"four, two others are ill":          {voters("a", "b", "c", "d"), well("a", "d"), 3, false},
		"three":                             {voters("a", "b", "d"), well("a", "b", "d"), 3, false},
		"three, and two are enough":         {voters("a", "b", "d"), well("a", "b", "d"), 2, true},
		"three, two are enough, one is ill": {voters("a", "b", "d"), well("a", "d"), 2, false},
		"nobody knows how they are":         {voters("a", "b", "c", "d"), nil, 3, true},
	} {
		if err := spared(x.servers, "d", x.all, x.least); (err == nil) != x.ok {
			t.Errorf("%s: got %v, want it to be allowed: %v", name, err, x.ok)
		}
	}
}
