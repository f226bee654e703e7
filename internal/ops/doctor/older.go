package doctor

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// SkipOnOlderNodes reports whether it has skipped the checks of [Report.CheckTenant], because the nodes
// are too old to survey a tenant. It replaces such an error in t with the result of reading the tenant's
// settings, so that invalid credentials still fail and the other checks still run.
func (r *Report) SkipOnOlderNodes(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, t *Tenant) bool {
	if status.Code(t.Err) != codes.Unimplemented {
		return false
	}
	if _, t.Err = cretov1.NewIdentityServiceClient(conn).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: tenant[:]}); t.Err != nil {
		return false
	}
	r.check("expiry", "", Node{}).skip("the nodes are too old to report expiring access, gateways and unresolved calls")
	return true
}
