package server

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/access/upstream"
	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/ops/doctor"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const diskInterval = time.Second

// gatewayHost describes the gateways in a node.
type gatewayHost struct{ s *Server }

// status reports a fault in a gateway's files before a missing tenant, which is expected until
// setup's second run.
func (h gatewayHost) status() (gateways []*cretov1.GatewayStatus) {
	s := h.s
	if g := s.opt.Inference; g != nil {
		cause, unregistered := g.Problem()
		if unregistered && h.lacksTenant(s.cfg.Inference.Tenant) {
			cause = doctor.NoTenant
		}
		st := &cretov1.GatewayStatus{Name: "inference", Error: strings.ToValidUTF8(cause, "?")}
		g.AddStatus(st)
		upstreamHost(h).addStatus(st, upstream.Provider)
		gateways = append(gateways, st)
	}
	if g := (mcpHost{s}).gateway(); g != nil {
		cause := g.Problem()
		if cause == "" && h.lacksTenant(s.cfg.MCP.Tenant) {
			cause = doctor.NoTenant
		}
		st := &cretov1.GatewayStatus{Name: "mcp", Error: cause}
		upstreamHost(h).addStatus(st, upstream.MCPServer)
		gateways = append(gateways, st)
	}
	return gateways
}

// watchDisk tells the inference gateway when no voter has room. A leader with a full disk stays only
// then, so a node with room need not ask.
func (h gatewayHost) watchDisk(ctx context.Context) error {
	g := h.s.opt.Inference
	if g == nil {
		return nil
	}
	isFullLeader := func(m *cretov1.Member) bool { return m.GetLeader() && m.GetImpairment() == string(consensus.DiskFull) }
	for {
		st := h.s.raft.State()
		g.SetDiskFull(st.Impairment == consensus.DiskFull &&
			(st.Leader.ID == st.ID || slices.ContainsFunc(h.s.leaderStatus(ctx).GetMembers(), isFullLeader)))
		if err := ctxtime.Sleep(ctx, diskInterval); err != nil {
			return err
		}
	}
}

// lacksTenant reports whether this node's state shows that a tenant does not exist.
func (h gatewayHost) lacksTenant(id nhi.ID) bool {
	snap, err := h.s.ledger.Read()
	if err != nil {
		return errors.Is(err, ledger.ErrNoLedger)
	}
	defer snap.Close()
	_, err = snap.Tenant(id)
	return errors.Is(err, ledger.ErrNotFound)
}
