package node

import (
	"errors"
	"strings"

	"github.com/creto-systems/creto/internal/ops/doctor"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// problemReporter is an [InferenceGateway] that knows its health. The status leaves out any other.
type problemReporter interface {
	// Problem returns why the gateway cannot serve calls, or "". unregistered is true if it has not
	// started only because the ledger does not know its tenant or identity.
	Problem() (cause string, unregistered bool)
	// AddStatus adds what makes calls fail although the gateway works.
	AddStatus(*cretov1.GatewayStatus)
}

// gatewayHost describes the gateways in a node.
type gatewayHost struct{ s *Server }

// status reports a fault in a gateway's files before a missing tenant, which is expected until
// setup's second run.
func (h gatewayHost) status() (gateways []*cretov1.GatewayStatus) {
	s := h.s
	if g, ok := s.opt.Inference.(problemReporter); ok {
		cause, unregistered := g.Problem()
		if unregistered && h.lacksTenant(s.cfg.Inference.Tenant) {
			cause = doctor.NoTenant
		}
		st := &cretov1.GatewayStatus{Name: "inference", Error: strings.ToValidUTF8(cause, "?")}
		g.AddStatus(st)
		gateways = append(gateways, st)
	}
	if g := (mcpHost{s}).gateway(); g != nil {
		cause := g.Problem()
		if cause == "" && h.lacksTenant(s.cfg.MCP.Tenant) {
			cause = doctor.NoTenant
		}
		gateways = append(gateways, &cretov1.GatewayStatus{Name: "mcp", Error: cause})
	}
	return gateways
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
