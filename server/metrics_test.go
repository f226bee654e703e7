package server

import (
	"context"
	"log/slog"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// noStream is a call of which nothing is read.
type noStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s noStream) Context() context.Context { return s.ctx }

// A call that panics is an internal error to its caller, and counted as one.
func TestInternalErrorsAreCounted(t *testing.T) {
	calls := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "calls"}, []string{"method", "code"})
	w := &wrapper{log: slog.New(slog.DiscardHandler), calls: calls, guard: &guard{local: true}}
	err := w.stream(nil, noStream{ctx: t.Context()}, &grpc.StreamServerInfo{FullMethod: "/creto.v1.EventService/GetEvent"},
		func(any, grpc.ServerStream) error { panic("broken") })
	if status.Code(err) != codes.Internal || status.Convert(err).Message() != "internal error" {
		t.Errorf("got %v, want internal error and no cause", err)
	}
	var m dto.Metric
	if err := calls.WithLabelValues("/creto.v1.EventService/GetEvent", "Internal").Write(&m); err != nil || m.GetCounter().GetValue() != 1 {
		t.Errorf("got %v internal errors, %v, want 1", m.GetCounter().GetValue(), err)
	}
}
