package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

var (
	errNoSuccessor = errors.New("no other voter answers and has the whole log")
	errNotFollowed = errors.New("no other node was elected in time")
)

// handOverPoll is between two looks at how far a hand-over is. It is short because proposals are refused meanwhile.
const handOverPoll = time.Millisecond

// TransferLeadership hands the leadership to a voter that has the whole log. Proposals and membership changes are refused meanwhile, those under way
// are waited for. After two election timeouts at most this node goes on to lead, with an error that matches [ErrAmbiguous]: an election may still follow.
//
// The library's own hand-over is not used: a leader that falls during one can be left refusing every proposal when it leads again
// (TestHazardHandOverNeverEnds).
func (n *Node) TransferLeadership(ctx context.Context) error {
	if err := n.unusable(); err != nil {
		return fmt.Errorf("transfer leadership: %w", err)
	}
	if n.raft.State() != raft.Leader || n.yielding.Swap(true) {
		return fmt.Errorf("transfer leadership: %w", &NotLeaderError{Leader: n.leader()})
	}
	defer n.yielding.Store(false)
	if err := n.yield(ctx, n.raft.CurrentTerm()); err != nil {
		return fmt.Errorf("transfer leadership: %w: %w", ErrAmbiguous, err)
	}
	return nil
}

// yield ends this node's leadership of term.
func (n *Node) yield(ctx context.Context, term uint64) error {
	leads := func() bool { return n.rawLeading() && n.raft.CurrentTerm() == term }
	began := time.Now()
	var to *Server
	err := n.until(ctx, n.cfg.Election, func() bool {
		to = n.successor(began)
		return to != nil && len(n.slots) == 0 || !leads()
	})
	switch {
	case err != nil:
		return err
	case !leads():
		return nil
	case to == nil:
		return errNoSuccessor
	}
	asked := make(chan error, 1)
	go func() { asked <- n.askToLead(*to) }() // ends with the request
	var refused error
	err = n.until(ctx, n.cfg.Election, func() bool {
		select {
		case refused = <-asked:
		default:
		}
		return refused != nil || !leads()
	})
	if err == nil && leads() {
		err = cmp.Or(refused, errNotFollowed)
	}
	return err
}

// successor is a voter that has answered since a time and has all that this log has, nil if there is none.
func (n *Node) successor(since time.Time) *Server {
	last := n.raft.LastIndex()
	for _, s := range n.successors() {
		if n.trans.progress.match(s.ID) >= last && n.trans.progress.peer(s.ID).Contact.After(since) {
			return &s
		}
	}
	return nil
}

// askToLead has another node ask for an election at once, in which the others may vote although they have a leader.
func (n *Node) askToLead(to Server) error {
	return n.trans.TimeoutNow(raft.ServerID(to.ID), raft.ServerAddress(to.Addr), &raft.TimeoutNowRequest{RPCHeader: n.trans.header()}, &raft.TimeoutNowResponse{})
}

// Campaign has a voter that knows no leader ask for an election now, instead of after a heartbeat timeout. It skips the pre-vote, so it would depose a leader
// that this node has not heard from yet: it is for whoever knows that there is none, having started all voters. It does not wait for the result.
func (n *Node) Campaign() {
	if self, ok := n.server(n.cfg.NodeID); !ok || !self.Voter || n.unusable() != nil {
		return
	}
	if _, leader := n.raft.LeaderWithID(); leader != "" || n.raft.State() != raft.Follower {
		return
	}
	n.trans.enqueue(raft.RPC{
		Command:  &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}},
		RespChan: make(chan raft.RPCResponse, 1),
	})
}

// until returns when ok, or d later. An error says that ctx or the node ended first.
func (n *Node) until(ctx context.Context, d time.Duration, ok func() bool) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	ticker := time.NewTicker(handOverPoll)
	defer ticker.Stop()
	for !ok() {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-n.dead:
			return n.failure()
		case <-n.closed:
			return ErrClosed
		case <-timer.C:
			return nil
		case <-ticker.C:
		}
	}
	return nil
}

// runHandOver hands the leadership over when a part of this node has found it unfit to lead.
func (n *Node) runHandOver(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.dead:
			return
		case <-n.unfit:
		}
		if err := n.TransferLeadership(ctx); err != nil {
			n.log.WarnContext(ctx, "leadership was not handed over", "error", err.Error())
		}
	}
}
