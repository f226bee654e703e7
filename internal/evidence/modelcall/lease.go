//go:build !js

package modelcall

import (
	"context"
	"fmt"
	"slices"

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
	if r.Reservation.Spare > 0 && !slices.ContainsFunc(page.GetCalls(), func(c *cretov1.OpenCall) bool { return c.GetId() == id && !IdleSpare(c) }) {
		r.Status = Unused
	}
	for _, c := range page.GetCalls() {
		if c.GetId() == id && c.GetUnresolved() {
			r.markUnresolved(c)
		}
	}
	return nil
}
