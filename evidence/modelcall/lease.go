//go:build !js

package modelcall

import (
	"context"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// checkLease marks a call as unresolved if its gateway has stopped renewing it, and an open spare as
// unused unless it shows signs of use. A caller who may not list open calls learns of a dead gateway
// or a used spare only from a settlement.
func checkLease(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, r *Record, now int64) error {
	if r.Status != Open || r.Reservation.Spare == 0 && now < r.Leaf.Time+r.Reservation.Timeout {
		return nil
	}
	id := r.Leaf.Index
	page, err := cretov1.NewInferenceServiceClient(conn).ListCalls(ctx, &cretov1.ListCallsRequest{Tenant: tenant[:], FromId: id, PageSize: 1})
	if err != nil && status.Code(err) != codes.PermissionDenied {
		return fmt.Errorf("read call %d: %w", id, err)
	}
	open := &cretov1.OpenCall{Spare: r.Reservation.Spare > 0}
	if calls := page.GetCalls(); len(calls) > 0 && calls[0].GetId() == id {
		open = calls[0]
	}
	r.applyState(open)
	return nil
}
