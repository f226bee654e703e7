package request

import (
	"context"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// FetchSettings reads a tenant's settings through the API. They are empty if it fails.
func FetchSettings(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (*SettingsBody, error) {
	r, err := cretov1.NewChangeServiceClient(conn).GetChangeSettings(ctx, &cretov1.GetChangeSettingsRequest{Tenant: tenant[:]})
	b := &SettingsBody{Enabled: r.GetEnabled()}
	for _, raw := range r.GetProposers() {
		var id nhi.ID
		copy(id[:], raw)
		b.Proposers = append(b.Proposers, id)
	}
	return b, err
}
