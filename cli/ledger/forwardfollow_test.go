package ledger

import (
	"context"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/cursor"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// interruptedLog sends one event and fails. Afterward, the event at that index is after.
type interruptedLog struct {
	cretov1.UnimplementedEventServiceServer
	before, after *cretov1.EventView
	failed        atomic.Bool
}

func (l *interruptedLog) TailEvents(_ *cretov1.TailEventsRequest, stream grpc.ServerStreamingServer[cretov1.EventView]) error {
	if l.failed.Swap(true) {
		return status.Error(codes.Aborted, "resumed")
	}
	if err := stream.Send(l.before); err != nil {
		return err
	}
	return status.Error(codes.Unavailable, "outage")
}

func (l *interruptedLog) GetEvent(context.Context, *cretov1.GetEventRequest) (*cretov1.GetEventResponse, error) {
	if l.after == nil {
		return nil, status.Error(codes.NotFound, "no such event")
	}
	return &cretov1.GetEventResponse{Event: l.after}, nil
}

type logStart struct{}

func (logStart) Next() uint64              { return 0 }
func (logStart) Last() (cursor.Mark, bool) { return cursor.Mark{}, false }

func TestForwarderComparesHistoryAfterAnOutage(t *testing.T) {
	eventAt := func(time int64) *cretov1.EventView {
		leaf, err := (&verify.Leaf{V: 1, Slot: 1, Index: 2, Time: time, Kind: kind.CallResolved, Payload: nhi.Digest{1}, Cause: &verify.Cause{}}).Encode()
		if err != nil {
			t.Fatal(err)
		}
		hash := verify.LeafHash(leaf)
		return &cretov1.EventView{Index: 2, Leaf: leaf, LeafHash: hash[:]}
	}
	for name, after := range map[string]*cretov1.EventView{"same": eventAt(1), "replaced": eventAt(2), "lost": nil} {
		t.Run(name, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			server := grpc.NewServer()
			cretov1.RegisterEventServiceServer(server, &interruptedLog{before: eventAt(1), after: after})
			go func() { _ = server.Serve(listener) }()
			defer server.Stop()
			conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()

			ignore := func(*cretov1.EventView, eventView, bool) error { return nil }
			err = new(forwardOptions).follow(t.Context(), &cmdenv.Env{Err: io.Discard}, conn, nhi.ID{1}, logStart{}, "", ignore)
			failure, _ := errors.AsType[*exit.Failure](err)
			stopped, resumed := failure != nil && failure.Code == exit.Consistency, status.Code(err) == codes.Aborted
			if resumed != (name == "same") || stopped == resumed {
				t.Errorf("got %v, want the forwarder to resume only with the same history", err)
			}
		})
	}
}
