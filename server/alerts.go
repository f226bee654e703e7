package server

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/ops/alerts"
	"github.com/creto-systems/creto/ops/doctor"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
)

// surveyTimeout is how long a peer has to send its status.
const surveyTimeout = 5 * time.Second

// alertHost connects an alerts.Watcher to a node.
type alertHost struct{ s *Server }

// newWatcher returns nil if the node sends no alerts.
func (h alertHost) newWatcher() *alerts.Watcher {
	s := h.s
	if s.cfg.Alerts.Disabled || s.cfg.Channels.SMTPRelay == "" || !s.cfg.Inference.Enabled() {
		return nil
	}
	tools := newToolService(s)
	return alerts.New(alerts.Config{
		Gaps: func(ctx context.Context) ([]*cretov1.SupervisionGap, error) {
			return tools.LocalGaps(ctx, s.cfg.Inference.Tenant)
		},
		Self: s.identity.ID.String(), After: s.cfg.Alerts.After, File: s.cfg.Path(datadir.AlertsFile),
		Admins: s.channels.Admins(s.cfg.Inference.Tenant), Survey: h.survey, Logger: s.log.With("component", "alerts"),
	})
}

func (h alertHost) survey(ctx context.Context) []doctor.Node {
	nodes := doctor.Survey(ctx, []string{h.s.GRPCAddr()}, surveyTimeout, h.status)
	for i, n := range nodes {
		if n.ID == h.s.identity.ID.String() { // a call in the process has no headers
			nodes[i].FromSetup = h.s.cfg.FromSetup()
		}
	}
	return nodes
}

// status asks a member. It calls this node directly, which works even with an expired certificate.
func (h alertHost) status(ctx context.Context, addr string, opts ...grpc.CallOption) (*cretov1.StatusResponse, error) {
	s := h.s
	if addr == s.GRPCAddr() {
		return (&clusterService{s: s}).Status(ctx, &cretov1.StatusRequest{})
	}
	// The address book also has removed nodes, whose address a member may have taken over.
	for _, m := range s.raft.State().Servers {
		id, err := nhi.ParseID(m.ID)
		if err != nil || s.book.address(id) != addr {
			continue
		}
		conn, err := s.conns.to(id)
		if err != nil {
			return nil, err
		}
		return cretov1.NewClusterServiceClient(conn).Status(ctx, &cretov1.StatusRequest{}, opts...)
	}
	return nil, fmt.Errorf("no member is known at %s", addr)
}
