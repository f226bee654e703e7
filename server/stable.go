package server

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
)

// contactBeats is how many heartbeat timeouts a healthy member may have been silent: it is sent ten heartbeats in each.
const contactBeats = 3

// stability is since when the leader finds each member healthy: in contact, and not far behind. It begins anew with each leadership.
type stability struct {
	mu    sync.Mutex
	term  uint64               // guarded by mu
	since map[string]time.Time // guarded by mu
}

// memberHealth is what a leader says about a member.
type memberHealth struct {
	lag     uint64
	contact time.Duration // since it last answered; negative if it never did
	healthy bool
	since   time.Time // healthy since; zero if it is not
	needs   bool      // state of another node
}

// watch is a duty of the leader: it looks at all members.
func (s *Server) watch(context.Context) error {
	s.look()
	return nil
}

// look returns the health of every member by id, if this node leads.
func (s *Server) look() map[string]memberHealth {
	return s.stable.look(s.raft.State(), time.Now(), contactBeats*s.cfg.Raft.Heartbeat)
}

// look is what a leader of this status says at now: silent is how long a healthy member may have been.
func (s *stability) look(st consensus.Status, now time.Time, silent time.Duration) map[string]memberHealth {
	if st.Role != "leader" {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.term != st.Term || s.since == nil {
		s.term, s.since = st.Term, make(map[string]time.Time)
	}
	out := map[string]memberHealth{st.ID: {healthy: true, since: now}}
	seen := make(map[string]bool)
	for _, p := range st.Peers {
		seen[p.ID] = true
		h := memberHealth{contact: -1, needs: p.NeedsState}
		if p.LastIndex < st.LastIndex {
			h.lag = st.LastIndex - p.LastIndex
		}
		if !p.Contact.IsZero() {
			h.contact = now.Sub(p.Contact)
		}
		h.healthy = h.contact >= 0 && h.contact < silent && h.lag <= maxPromoteLag && !h.needs
		if !h.healthy {
			delete(s.since, p.ID)
		} else if s.since[p.ID].IsZero() {
			s.since[p.ID] = now
		}
		h.since = s.since[p.ID]
		out[p.ID] = h
	}
	for id := range s.since {
		if !seen[id] {
			delete(s.since, id)
		}
	}
	return out
}

// healths is look wherever this node stands: one that does not lead asks the leader. nil: nobody knows.
func (s *Server) healths(ctx context.Context) map[string]memberHealth {
	if all := s.look(); all != nil {
		return all
	}
	r := s.leaderStatus(ctx)
	if r.GetRole() != "leader" {
		return nil
	}
	out := make(map[string]memberHealth)
	for _, m := range r.GetMembers() {
		if m.GetKnown() {
			h := memberHealth{lag: m.GetLag(), healthy: m.GetHealthy(), needs: m.GetNeedsState()}
			if h.healthy {
				h.since = time.Now().Add(-time.Duration(m.GetHealthySeconds() * float64(time.Second)))
			}
			out[m.GetNodeId()] = h
		}
	}
	return out
}

// tolerance is how many more voters may fail before writes stop, 0 if they may not or have stopped already.
func tolerance(servers []consensus.Server, all map[string]memberHealth) uint32 {
	voters, healthy := 0, 0
	for _, m := range servers {
		if m.Voter {
			voters++
			if all[m.ID].healthy {
				healthy++
			}
		}
	}
	return uint32(max(0, healthy-(voters/2+1)))
}

// settled refuses a vote to a node that has not been healthy for long: one that comes and goes would take the failure tolerance of the
// others with it.
func (s *Server) settled(ctx context.Context, id nhi.ID) error {
	h, ok := s.healths(ctx)[id.String()]
	wait := s.cfg.Membership.Stabilization
	if !ok || !h.healthy {
		return &Error{Kind: KindUnavailable, Message: "the node is not healthy: it does not answer, or is far behind", Hint: "start it, and try again when it has caught up"}
	}
	if d := time.Since(h.since); d < wait {
		return &Error{
			Kind: KindUnavailable, Message: fmt.Sprintf("the node has been healthy for %v of the required %v", d.Round(time.Millisecond), wait),
			Hint: "try again then", After: wait - d,
		}
	}
	return nil
}

// addressFree refuses an address that another member has: Raft's configuration would refuse the change when it is in the log already.
func (s *Server) addressFree(id nhi.ID, address string) error {
	for _, m := range s.raft.State().Servers {
		if m.Addr == address && m.ID != id.String() {
			return &Error{
				Kind: KindConflict, Message: fmt.Sprintf("member %s already uses address %s", m.ID, address),
				Hint: "let the new node listen on another address or port, or remove that member first",
			}
		}
	}
	return nil
}

// spares refuses to remove a voter where fewer than the least quorum, or no healthy majority, would remain.
func (s *Server) spares(ctx context.Context, id nhi.ID) error {
	st := s.raft.State()
	is, found := findServer(st.Servers, id.String())
	if !found || !is.Voter {
		return nil
	}
	ms, err := members(s.ledger)
	if err != nil {
		return err
	}
	return spared(staying(st.Servers, ms), is.ID, s.healths(ctx), s.cfg.Membership.MinQuorum)
}

// staying are the servers but those that the log has taken out already, which the Raft configuration may still have.
func staying(servers []consensus.Server, ms []ledger.Member) []consensus.Server {
	return slices.DeleteFunc(slices.Clone(servers), func(m consensus.Server) bool {
		return slices.ContainsFunc(ms, func(l ledger.Member) bool {
			return l.ID.String() == m.ID && (l.State == ledger.MemberRegistered || l.State == ledger.MemberRemoved)
		})
	})
}

// spared is spares for a voter among servers, whose health is all; nil: nobody knows it.
func spared(servers []consensus.Server, id string, all map[string]memberHealth, least int) error {
	left, healthy := 0, 0
	for _, m := range servers {
		if m.Voter && m.ID != id {
			left++
			if all[m.ID].healthy {
				healthy++
			}
		}
	}
	switch {
	case left < least:
		return &Error{
			Kind: KindConflict, Message: fmt.Sprintf("%d voters would remain, but %d are required", left, least),
			Hint: "let another node join and promote it first, or force the removal",
		}
	case all != nil && healthy <= left/2:
		return &Error{
			Kind: KindConflict, Message: fmt.Sprintf("of the %d voters that would remain, only %d are reachable and caught up", left, healthy),
			Hint: "bring the others back first, or force the removal",
		}
	}
	return nil
}
