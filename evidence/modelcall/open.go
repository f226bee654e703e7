//go:build !js

package modelcall

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Errors about a call ID.
var (
	ErrNotCall = errors.New("not a model call")
	ErrEnded   = errors.New("already settled or resolved")
	ErrRunning = errors.New("still running")
)

// ListOpen yields the calls whose maximum cost is still held, oldest first, including idle
// spares. It ends after an error.
func ListOpen(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, f Filter) iter.Seq2[*cretov1.OpenCall, error] {
	return func(yield func(*cretov1.OpenCall, error) bool) {
		req := &cretov1.ListCallsRequest{Tenant: tenant[:], PageSize: 1000}
		for {
			page, err := cretov1.NewInferenceServiceClient(conn).ListCalls(ctx, req)
			if err != nil {
				yield(nil, err)
				return
			}
			for _, c := range page.GetCalls() {
				if f.matches(c) && !yield(c, nil) {
					return
				}
			}
			if page.GetNextId() <= req.FromId {
				return
			}
			req.FromId = page.GetNextId()
		}
	}
}

// IdleSpare reports whether an open call is a spare reservation that shows no sign of use.
func IdleSpare(c *cretov1.OpenCall) bool {
	return !kind.CallState{Spare: c.GetSpare(), RequestID: c.GetRequestId(), Unresolved: c.GetUnresolved()}.IsCall()
}

// GetOpen returns one open call. The error matches ErrEnded or ErrNotCall if there is none.
func GetOpen(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, id uint64) (*cretov1.OpenCall, error) {
	page, err := cretov1.NewInferenceServiceClient(conn).ListCalls(ctx, &cretov1.ListCallsRequest{Tenant: tenant[:], FromId: id, PageSize: 1})
	if err != nil {
		return nil, err
	}
	if calls := page.GetCalls(); len(calls) > 0 && calls[0].GetId() == id {
		return calls[0], nil
	}
	if _, err := getReservation(ctx, conn, tenant, id); err != nil {
		return nil, err
	}
	return nil, fmt.Errorf("call %d is %w", id, ErrEnded)
}

// getReservation returns an accepted reservation.
func getReservation(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, id uint64) (*event, error) {
	r, err := cretov1.NewEventServiceClient(conn).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant[:], Index: id, WithoutSignature: true})
	if err != nil {
		return nil, fmt.Errorf("read call %d: %w", id, err)
	}
	leaf, err := verify.DecodeLeaf(r.GetEvent().GetLeaf())
	switch {
	case err != nil:
		return nil, fmt.Errorf("read call %d: %w", id, err)
	case leaf.Kind != kind.CallReserve:
		return nil, fmt.Errorf("event %d is %w: its kind is %s", id, ErrNotCall, leaf.Kind)
	case !leaf.Outcome.Code.Accepted():
		return nil, fmt.Errorf("event %d is %w: the reservation was refused (%s)", id, ErrNotCall, leaf.Outcome.Code)
	}
	return &event{leaf, r.GetEvent().GetPayload()}, nil
}
