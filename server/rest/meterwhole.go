package rest

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// queryTime is how long a query of OpenMeter's may take: less than the listener allows for an answer, so that a refusal gets through.
const queryTime = 50 * time.Second

// Errors of questions whose answer would be a part that looks like the whole: OpenMeter's answers have no place to say so.
var (
	errPruned = errors.New("events in this range have been pruned: use a later start time")
	errTooFar = errors.New("query range too large: use a shorter range, fewer groups or larger windows")
)

// wholeMeter returns all rows of a question, or none.
func wholeMeter(ctx context.Context, c cretov1.CatalogServiceClient, req *cretov1.QueryMeterRequest) ([]*cretov1.MeterRow, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var r *cretov1.QueryMeterResponse
	stream, err := c.StreamMeter(ctx, req)
	for err == nil && (r == nil || r.GetProgress() != nil) {
		r, err = stream.Recv()
	}
	atLeast := func(row *cretov1.MeterRow) bool { return !row.GetExact() }
	switch {
	case err != nil:
		return nil, err
	case !r.GetWhole():
		return nil, errPruned
	case r.GetMeter().GetAggregation() == kind.UniqueCount.String() && slices.ContainsFunc(r.GetRows(), atLeast):
		return nil, errTooFar
	}
	return r.GetRows(), nil
}
