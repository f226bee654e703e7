package server

import (
	"context"
	"errors"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// maxDrain bounds how long Drain waits for calls under way.
const maxDrain = 30 * time.Second

// drained are the methods that a drained node goes on to answer: operators', other nodes', and health.
func drained(method string) bool {
	switch methods[method].action {
	case roles.ClusterChange, roles.ClusterStatus, roles.ClusterRenew, roles.NodePeer:
		return true
	}
	return method == healthpb.Health_Check_FullMethodName || method == healthpb.Health_List_FullMethodName || method == healthpb.Health_Watch_FullMethodName
}

// Drain hands the leadership over first, so that what follows disturbs nobody, then refuses clients' calls and waits for those
// under way. Streams end, and their clients continue on another node.
func (c *clusterService) Drain(ctx context.Context, req *cretov1.DrainRequest) (*cretov1.DrainResponse, error) {
	s := c.s
	leader, err := s.elsewhere(ctx)
	if err != nil {
		return nil, err
	}
	running := 0
	if wait := time.Duration(req.GetWaitNs()); wait > 0 {
		running = gatewayHost{s}.drain(ctx, time.Duration(req.GetDelayNs()), wait)
		if err := ctx.Err(); err != nil { // refusing RPCs now would fail the MCP calls that still run
			return nil, err
		}
	}
	s.health.SetServingStatus(healthService, healthpb.HealthCheckResponse_NOT_SERVING)
	s.serving.Store(false)
	idle := s.drains.Begin()
	ctx, cancel := context.WithTimeout(ctx, maxDrain)
	defer cancel()
	select {
	case <-idle:
	case <-ctx.Done():
		return nil, &Error{Kind: KindUnavailable, Message: "calls are still in progress", Hint: "retry after the remaining calls finish", Cause: ctx.Err()}
	}
	s.log.InfoContext(ctx, "drained", "leader", leader)
	return &cretov1.DrainResponse{LeaderId: leader, RunningCalls: uint32(running)}, nil
}

// elsewhere returns the id of another node that leads, empty if there can be none.
func (s *Server) elsewhere(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	own := s.identity.ID.String()
	for {
		st := s.raft.State()
		if voters(st.Servers) < 2 {
			return "", nil
		}
		if st.Role == "leader" {
			if err := s.raft.Resign(ctx); err != nil && !errors.Is(err, consensus.ErrNotLeader) {
				return "", edge.Unavailable("leadership was not handed over", err)
			}
		}
		if id, err := nhi.ParseID(st.Leader.ID); err == nil && st.Leader.ID != own {
			// It leads in earnest once it answers.
			if _, err := s.leaderIndex(ctx, id); err == nil {
				return st.Leader.ID, nil
			}
		}
		timer := time.NewTimer(20 * time.Millisecond)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return "", edge.Unavailable("no other node has become leader", nil)
		}
	}
}

// yield is a duty of the leader: one that is drained hands over, unless the others are impaired
// and would hand back.
func (s *Server) yield(ctx context.Context) error {
	if !s.drains.On() || voters(s.raft.State().Servers) < 2 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, handTimeout)
	defer cancel()
	return s.raft.TransferLeadership(ctx)
}

func voters(all []consensus.Server) (n int) {
	for _, m := range all {
		if m.Voter {
			n++
		}
	}
	return n
}
