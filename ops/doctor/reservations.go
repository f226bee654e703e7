package doctor

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// settleWithin is how long after its expiry a reservation counts as abandoned.
const settleWithin = 10 * time.Minute

// Reservations are those of a tenant that hold units.
type Reservations struct {
	List []*cretov1.HeldReservation
	Err  error
}

func surveyReservations(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (r Reservations) {
	req := &cretov1.ListReservationsRequest{Tenant: tenant[:], PageSize: 1000}
	r.List, r.Err = paging.All(ctx, cretov1.NewMeterServiceClient(conn).ListReservations, req, (*cretov1.ListReservationsResponse).GetReservations)
	return r
}

// checkReservations warns of expired reservations that nobody has settled.
func (r *Report) checkReservations(held Reservations, now int64) {
	c := r.check("reservations", "", Node{})
	count, oldest := 0, time.Duration(0)
	for _, h := range held.List {
		if age := time.Duration(now - h.GetExpiresNs()); age > settleWithin {
			count, oldest = count+1, max(oldest, age)
		}
	}
	switch {
	case held.Err != nil:
		c.notChecked("cannot list reservations", held.Err)
	case count > 0:
		c.warn("list them with `creto quota reservations`, and free their units with `creto quota release ID...`",
			"expired reservations that still hold units: %d; the oldest expired %s ago", count, span(oldest))
	}
}
