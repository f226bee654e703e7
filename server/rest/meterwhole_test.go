package rest

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/grpc"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// streamed answers as a node does that reads for long.
type streamed struct {
	cretov1.CatalogServiceClient
	grpc.ClientStream
	messages []*cretov1.QueryMeterResponse
}

func (s *streamed) StreamMeter(context.Context, *cretov1.QueryMeterRequest, ...grpc.CallOption) (grpc.ServerStreamingClient[cretov1.QueryMeterResponse], error) {
	return s, nil
}

func (s *streamed) Recv() (m *cretov1.QueryMeterResponse, _ error) {
	m, s.messages = s.messages[0], s.messages[1:]
	return m, nil
}

// A question is answered whole or not at all.
func TestMeterQueryIsWhole(t *testing.T) {
	for _, c := range []struct {
		how          string
		whole, exact bool
		want         error
	}{{"average", true, false, nil}, {"unique_count", true, true, nil}, {"unique_count", true, false, errTooFar}, {"sum", false, true, errPruned}} {
		rows, err := wholeMeter(t.Context(), &streamed{messages: []*cretov1.QueryMeterResponse{
			{Progress: &cretov1.Progress{Done: 1}},
			{Meter: &cretov1.Meter{Aggregation: c.how}, Whole: c.whole, Rows: []*cretov1.MeterRow{{Value: "7", Exact: c.exact}}},
		}}, nil)
		if !errors.Is(err, c.want) || (len(rows) == 1) != (err == nil) {
			t.Errorf("%+v: got %v, %v", c, rows, err)
		}
	}
}
