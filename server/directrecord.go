package server

import (
	"context"
	"log/slog"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// maxDirectRequest is the size in bytes of the largest request that skips the gRPC transport. Larger
// ones use it, because it reserves their memory in admission.Room.
const maxDirectRequest = 4 << 10

// directRecorder is the HTTP API's client of GatewayService. It passes small Record calls straight
// to the interceptor, because the in-process gRPC transport costs more than committing their events.
type directRecorder struct {
	cretov1.GatewayServiceClient // for all other calls

	service   usageService
	log       *slog.Logger
	intercept grpc.StreamServerInterceptor

	mu      sync.RWMutex // read-locked during a direct call
	stopped bool         // guarded by mu
}

var recordInfo = &grpc.StreamServerInfo{FullMethod: cretov1.GatewayService_Record_FullMethodName}

// Record implements cretov1.GatewayServiceClient.
func (d *directRecorder) Record(ctx context.Context, req *cretov1.RecordRequest, opts ...grpc.CallOption) (*cretov1.SubmitResponse, error) {
	if proto.Size(req) > maxDirectRequest {
		return d.GatewayServiceClient.Record(ctx, req, opts...)
	}
	raw, err := proto.Marshal(req)
	if err != nil { // the transport reports it
		return d.GatewayServiceClient.Record(ctx, req, opts...)
	}
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.stopped {
		return nil, toStatus(ctx, d.log, recordInfo.FullMethod, errStopping)
	}
	md, _ := metadata.FromOutgoingContext(ctx)
	stream := &directStream{ctx: metadata.NewIncomingContext(ctx, md), request: raw}
	if err := d.intercept(d.service, stream, recordInfo, d.handle); err != nil {
		return nil, err
	}
	return stream.response.(*cretov1.SubmitResponse), nil
}

func (d *directRecorder) handle(_ any, stream grpc.ServerStream) error {
	req := new(cretov1.RecordRequest)
	if err := stream.RecvMsg(req); err != nil {
		return err
	}
	resp, err := d.service.Record(stream.Context(), req)
	if err != nil {
		return err
	}
	return stream.SendMsg(resp)
}

// stop waits for direct calls and refuses new ones, so that none outlives the log.
func (d *directRecorder) stop() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stopped = true
}

// directStream is one unary call without a transport. It discards response metadata, as the HTTP
// API does.
type directStream struct {
	ctx      context.Context
	request  []byte
	response any
}

func (s *directStream) Context() context.Context     { return s.ctx }
func (s *directStream) SetHeader(metadata.MD) error  { return nil }
func (s *directStream) SendHeader(metadata.MD) error { return nil }
func (s *directStream) SetTrailer(metadata.MD)       {}

func (s *directStream) RecvMsg(m any) error {
	return requestCodec().Unmarshal(mem.BufferSlice{mem.SliceBuffer(s.request)}, m)
}

func (s *directStream) SendMsg(m any) error {
	s.response = m
	return nil
}
