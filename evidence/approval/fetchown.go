//go:build !js

package approval

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// FetchAsPerson is Fetch for a caller who may lack its roles. It then asks a node to build the file,
// which a node does for a request of the caller's own agent.
func FetchAsPerson(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, request uint64, o FetchOptions) ([]byte, error) {
	file, denied := Fetch(ctx, conn, tenant, request, o)
	if status.Code(denied) != codes.PermissionDenied {
		return file, denied
	}
	req := &cretov1.GetApprovalEvidenceRequest{Tenant: tenant[:], RequestId: request, Witnessed: o.Witnessed}
	r, err := cretov1.NewEvidenceServiceClient(conn).GetApprovalEvidence(ctx, req)
	if status.Code(err) == codes.PermissionDenied {
		return nil, denied
	}
	return r.GetFile(), err
}
