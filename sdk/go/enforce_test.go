package creto

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/meter/enforce"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// recaller refuses a stream of recalls, or else greets its caller and keeps it open.
type recaller struct {
	cretov1.UnimplementedWatchServiceServer
	refusal error
}

func (r recaller) WatchRecalls(_ *cretov1.WatchRecallsRequest, s grpc.ServerStreamingServer[cretov1.WatchRecallsResponse]) error {
	if r.refusal != nil {
		return r.refusal
	}
	err := s.Send(new(cretov1.WatchRecallsResponse))
	<-s.Context().Done()
	return err
}

func (r recaller) register(s *grpc.Server) {
	cretov1.RegisterWatchServiceServer(s, r)
	cretov1.RegisterEventServiceServer(s, &fakeNode{submit: func(_ int, r *cretov1.SubmitRequest) (*cretov1.SubmitResponse, error) { return accept(r), nil }})
}

func TestRecallsAreSoughtAtTheNextNode(t *testing.T) {
	ca := newCA(t)
	var addrs []string
	for _, refusal := range []error{pushback(t), unavailable(), nil} {
		addrs = append(addrs, startNode(t, ca, spiffe.RoleNode, recaller{refusal: refusal}.register))
	}
	f := newEnforced(newAgent(t, dial(t, ca, Options{Addrs: addrs})), enforce.Config{})
	ctx, heard := context.WithCancel(t.Context())
	defer heard()
	var err error
	for range addrs {
		err = f.WatchRecalls(ctx, 0, func([]kind.Recall) { heard() })
	}
	if ctx.Err() == nil {
		t.Errorf("got %v, want to hear from the one node that takes the stream", err)
	}
}

// A connection carries only so many calls: enforcers that share a client must not use them up by listening.
func TestRecallsKeepNoCallWaiting(t *testing.T) {
	ca := newCA(t)
	addr := startNode(t, ca, spiffe.RoleNode, recaller{}.register, grpc.MaxConcurrentStreams(1))
	a := newAgent(t, dial(t, ca, Options{Addrs: []string{addr}, Attempts: 1, AttemptTimeout: recallSilence - time.Second}))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	err := enforced{a: a}.WatchRecalls(ctx, 0, func([]kind.Recall) {
		if _, err := a.Usage(ctx, used); err != nil {
			t.Errorf("usage beside a stream of recalls: %v", err)
		}
		cancel()
	})
	if ctx.Err() == nil {
		t.Error(err)
	}
}
