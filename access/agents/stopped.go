package agents

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// StatusStopped is the status of an otherwise active agent that a kill switch stops.
const StatusStopped = "stopped"

// MarkStopped sets the status of each active agent that a kill switch stops, directly or through its
// delegation chain. It changes nothing if the caller may not read kill switches.
func (m *Manager) MarkStopped(ctx context.Context, list []Info) error {
	r, err := cretov1.NewApprovalServiceClient(m.conn()).GetControls(ctx, &cretov1.GetControlsRequest{Tenant: m.Tenant[:]})
	if status.Code(err) == codes.PermissionDenied {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read kill switches: %w", err)
	}
	stopped := make(map[nhi.ID]bool)
	for _, s := range r.GetKillSwitches() {
		id, _ := nhi.ParseID(s.GetAgent()) // the tenant's switch has no agent, which gives the zero ID
		stopped[id] = true
	}
	for i, info := range list {
		byChain := slices.ContainsFunc(info.Chain, func(l *cretov1.Link) bool { return stopped[nhi.ID(l.GetIssuer())] })
		if info.Status == registry.Active.String() && (stopped[nhi.ID{}] || stopped[info.ID] || byChain) {
			list[i].Status = StatusStopped
		}
	}
	return nil
}
