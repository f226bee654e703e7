package creto

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

type fakeAnswers struct {
	grpc.ClientStream
	recv func() (*cretov1.QueryCostResponse, error)
}

func (f fakeAnswers) Recv() (*cretov1.QueryCostResponse, error) { return f.recv() }

// A node that is silent, or goes away, is left for the next; one that reports progress may take its time.
func TestAnswerFailsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &Client{creds: funcCredentials(func() string { return "" }), conns: make([]nodeConn, 3), attempts: 3, timeout: time.Second}
		ask := func(ctx context.Context, _ *cretov1.QueryCostRequest, _ ...grpc.CallOption) (grpc.ServerStreamingClient[cretov1.QueryCostResponse], error) {
			node, calls := c.current.Load(), 0
			return fakeAnswers{recv: func() (*cretov1.QueryCostResponse, error) {
				switch calls++; {
				case node == 0:
					<-ctx.Done()
					return nil, status.FromContextError(ctx.Err()).Err()
				case calls == 1:
					return &cretov1.QueryCostResponse{Progress: &cretov1.Progress{Done: 1}}, nil
				case node == 1:
					return nil, unavailable()
				}
				time.Sleep(time.Minute)
				return &cretov1.QueryCostResponse{Amount: "7"}, ctx.Err()
			}}, nil
		}
		told := 0
		if r, err := Answer(t.Context(), c, ask, nil, func(_, _ uint64) { told++ }); err != nil || r.GetAmount() != "7" || told != 2 {
			t.Errorf("got %v, %v after %d reports of progress, want 7 after 2", r, err, told)
		}
	})
}
