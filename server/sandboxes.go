package server

import (
	"context"

	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/sandbox/sandboxapi"
)

// newSandboxService wires the services of long-lived sandboxes to the node.
func (s *Server) newSandboxService() *sandboxapi.Service {
	return sandboxapi.New(sandboxapi.Config{
		Sandbox: s.domains.Sandbox, Approvals: s.approvalConfig(), Submit: (&eventService{s: s}).Submit,
		Peer: sandboxPeer, Payloads: mayReadPayloads, RevocationIsNear: signin.RevocationIsNear, Now: s.now, Work: s.runWork,
	})
}

// sandboxPeer returns the sandbox node that makes a call. The guard has checked its SVID.
func sandboxPeer(ctx context.Context) (nhi.ID, bool) {
	p := callerOf(ctx).principal
	return p.ID, p.System && p.Role == spiffe.RoleSandbox
}
