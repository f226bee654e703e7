//go:build !js

package modelcall

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// ErrNoBody reports that a call's events were pruned, or that the caller may not read their bodies.
var ErrNoBody = errors.New("the call's body is pruned or not readable")

// Get returns one call, or a spare with the status Unused. It reads an open call from the ledger's
// state, which needs no right to read events and no search of the log.
func Get(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, id uint64) (*Record, error) {
	open, err := GetOpen(ctx, conn, tenant, id)
	if err == nil {
		return openRecord(open)
	}
	if !errors.Is(err, ErrEnded) && status.Code(err) != codes.PermissionDenied {
		return nil, err
	}
	e, err := getReservation(ctx, conn, tenant, id)
	if err != nil {
		return nil, err
	}
	r := &Record{Leaf: e.leaf, Status: Open}
	if r.Reservation, err = decodeReservation(e.payload); err != nil {
		return nil, fmt.Errorf("read call %d: %w", id, ErrNoBody)
	}
	end, err := awaitEnd(ctx, conn, tenant, e.leaf, 0)
	if end != nil {
		r.Status, r.End, r.EndLeaf, r.Sent = statusOf(end.leaf, end.body), end.body, end.leaf, end.body.Sent
	} else if r.Reservation.Spare > 0 {
		r.Status = Unused
	}
	return r, err
}

func openRecord(c *cretov1.OpenCall) (*Record, error) {
	held, err := money.ParseUnits(c.GetMaxCost())
	r := &Record{
		Leaf: &verify.Leaf{Index: c.GetId(), Time: c.GetReservedNs(), Agent: names.ToID(c.GetAgent()), Account: names.ToID(c.GetAccount())},
		Reservation: &kind.CallReserveBody{
			Deployment: c.GetDeployment(), Provider: c.GetProvider(), Model: c.GetModel(), Currency: c.GetCurrency(), MaxCost: held,
			EstimateReason: c.GetEstimateReason(), Session: c.GetSession(), Subagent: c.GetSubagent(),
		},
		Status: Open,
	}
	copy(r.Leaf.Link[:], c.GetLinkId())
	r.applyState(c)
	return r, err
}

// applyState updates the status of an open call from the ledger's state.
func (r *Record) applyState(c *cretov1.OpenCall) {
	switch {
	case IdleSpare(c):
		r.Status = Unused
	case c.GetUnresolved():
		r.Status = Unresolved
		r.End = &kind.CallSettleBody{Call: c.GetId(), Unresolved: true, Reason: c.GetReason(), RequestID: c.GetRequestId(), Reported: c.GetReported()}
	}
}
