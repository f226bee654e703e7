//go:build !js

package modelcall

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// reportGrace is how long after a call's deadline a search expects the report that it is unresolved.
const reportGrace = time.Minute

// FindEndings returns the indexes, from an index on, of the leaves that settle or resolve some calls
// or report them as unresolved.
func FindEndings(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, calls []uint64, from uint64) (indexes []uint64, err error) {
	if len(calls) == 0 {
		return nil, nil
	}
	wanted, ended := map[uint64]bool{}, map[uint64]bool{}
	for _, id := range calls {
		wanted[id], ended[id] = true, true
	}
	var until int64 // the last deadline of those that are still open
	for call, err := range ListOpen(ctx, conn, tenant, Filter{}) {
		if err != nil {
			return nil, err
		}
		if wanted[call.GetId()] {
			delete(ended, call.GetId())
			until = max(until, call.GetDeadlineNs()+int64(reportGrace))
		}
	}
	// Resolutions are rare, and finding them first lets the search of settlements stop early.
	for _, name := range []string{kind.CallResolved, kind.CallSettle} {
		filter := &cretov1.EventFilter{Kind: name, FromIndex: from}
		for e, err := range acceptedEvents(ctx, conn, &cretov1.ListEventsRequest{Tenant: tenant[:], Filter: filter}) {
			if err != nil {
				return nil, err
			}
			if len(ended) == 0 && e.leaf.Time > until {
				break
			}
			body, err := kind.ReadCallUsage(e.leaf, e.payload)
			if err != nil || !wanted[body.Call] { // the payload may be pruned
				continue
			}
			if indexes = append(indexes, e.leaf.Index); name == kind.CallResolved {
				if cause := e.leaf.Cause; cause != nil && cause.Index >= from { // it names the administrator
					indexes = append(indexes, cause.Index)
				}
				// An earlier report may have shrunk the hold.
				until = max(until, e.leaf.Time)
			}
			if !body.Unresolved {
				delete(ended, body.Call)
			}
		}
	}
	slices.Sort(indexes)
	return indexes, nil
}

// FindHolds returns the indexes, below an index, of the leaves that say what some calls held: each
// reservation, and the report that shrank it. It skips pruned calls.
func FindHolds(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, calls []uint64, below uint64) (indexes []uint64, err error) {
	for _, id := range calls {
		reserve, err := getReservation(ctx, conn, tenant, id)
		if status.Code(err) == codes.OutOfRange {
			continue
		}
		if err != nil {
			return nil, err
		}
		indexes = append(indexes, id)
		filter := &cretov1.EventFilter{
			Kind: kind.CallSettle, Agent: reserve.leaf.Agent[:], FromIndex: id + 1, ToIndex: below, ToTimeNs: reserve.leaf.Time + int64(kind.MaxCallTimeout),
		}
		for e, err := range acceptedEvents(ctx, conn, &cretov1.ListEventsRequest{Tenant: tenant[:], Filter: filter}) {
			if err != nil {
				return nil, err
			}
			if body, err := kind.ReadCallUsage(e.leaf, e.payload); err == nil && body.Call == id {
				if body.HoldCost > 0 {
					indexes = append(indexes, e.leaf.Index)
				}
				break
			}
		}
	}
	return indexes, nil
}
