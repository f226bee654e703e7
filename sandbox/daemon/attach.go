package daemon

import (
	"context"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/internal/ctxtime"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// stayAttached keeps a stream to one server until ctx ends.
func (n *Node) stayAttached(ctx context.Context, address string, server grpc.ClientConnInterface) {
	warned := false
	for retry := serverBackoff(); ; {
		err := n.attach(ctx, server, func() {
			n.Log.Info("attached", "server", address)
			retry.reset()
			warned = false
		})
		if ctx.Err() == nil && !warned {
			n.Log.Warn("not attached; retrying", "server", address, "err", err)
			warned = true
		}
		if ctxtime.Sleep(ctx, retry.next()) != nil {
			return
		}
	}
}

// attach serves one stream until it breaks. It calls attached on the server's first message.
func (n *Node) attach(ctx context.Context, server grpc.ClientConnInterface, attached func()) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := cretov1.NewSandboxNodeServiceClient(server).Attach(ctx)
	if err != nil {
		return err
	}
	var sending sync.Mutex
	send := func(m *cretov1.AttachRequest) {
		sending.Lock()
		defer sending.Unlock()
		_ = stream.Send(m) // Recv returns the stream's error
	}
	send(&cretov1.AttachRequest{Message: &cretov1.AttachRequest_Tenant{Tenant: n.Tenant[:]}})
	tasks.Go(func() { n.reportPools(ctx, send) })
	for attached := sync.OnceFunc(attached); ; {
		m, err := stream.Recv()
		if err != nil {
			return err
		}
		attached()
		if state := m.GetState(); state != nil {
			n.follow(state)
		}
		if call := m.GetCall(); call != nil {
			tasks.Go(func() {
				send(&cretov1.AttachRequest{Message: &cretov1.AttachRequest_Reply{Reply: n.dispatch(ctx, call)}})
			})
		}
	}
}

// reportPools sends the state of the pools whenever it changes.
func (n *Node) reportPools(ctx context.Context, send func(*cretov1.AttachRequest)) {
	var sent *cretov1.NodePools
	for {
		n.mu.Lock()
		pools, changed := n.pools(), n.changed.next()
		n.mu.Unlock()
		if !proto.Equal(pools, sent) {
			send(&cretov1.AttachRequest{Message: &cretov1.AttachRequest_Pools{Pools: pools}})
			sent = pools
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

var relayedMethods = slices.Concat(
	cretov1.SandboxProcessService_ServiceDesc.Methods, cretov1.SandboxWorkspaceService_ServiceDesc.Methods,
	cretov1.RunDeliveryService_ServiceDesc.Methods,
)

// dispatch serves a relayed call.
func (n *Node) dispatch(ctx context.Context, call *cretov1.RelayedCall) *cretov1.RelayedReply {
	decode := func(request any) error {
		if proto.Unmarshal(call.GetRequest(), request.(proto.Message)) != nil {
			return status.Error(codes.InvalidArgument, "the request cannot be decoded")
		}
		return nil
	}
	var response any
	err := status.Errorf(codes.Unimplemented, "the sandbox node does not support %q; upgrade it", call.GetMethod())
	for _, method := range relayedMethods {
		if method.MethodName == call.GetMethod() {
			response, err = method.Handler(&processService{node: n}, ctx, decode, nil)
		}
	}
	reply := &cretov1.RelayedReply{Id: call.GetId()}
	if err == nil {
		reply.Response, err = proto.Marshal(response.(proto.Message))
	}
	if err != nil {
		st := status.Convert(err).Proto()
		if reply.Error, err = proto.Marshal(st); err != nil { // the message is not UTF-8
			st.Message = printable(st.Message, len(st.Message))
			reply.Error, _ = proto.Marshal(st)
		}
	}
	return reply
}
