package invoicing

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// Direct is a connection to services in the same process. It lets the rules in this package, which
// read the public API, also run on a node's snapshot or on records replayed offline. It performs
// no authorization.
type Direct map[string]func(ctx context.Context, request proto.Message) (any, error)

// RegisterService adds the unary methods of a service. It implements grpc.ServiceRegistrar.
func (d Direct) RegisterService(desc *grpc.ServiceDesc, impl any) {
	for _, m := range desc.Methods {
		d["/"+desc.ServiceName+"/"+m.MethodName] = func(ctx context.Context, request proto.Message) (any, error) {
			return m.Handler(impl, ctx, func(into any) error {
				proto.Merge(into.(proto.Message), request)
				return nil
			}, nil)
		}
	}
}

// Invoke calls a method. It implements grpc.ClientConnInterface.
func (d Direct) Invoke(ctx context.Context, method string, request, reply any, _ ...grpc.CallOption) error {
	call := d[method]
	if call == nil {
		return status.Errorf(codes.Unimplemented, "%s is not registered", method)
	}
	response, err := call(ctx, request.(proto.Message))
	if err == nil {
		proto.Merge(reply.(proto.Message), response.(proto.Message))
	}
	return err
}

// NewStream always fails. It implements grpc.ClientConnInterface.
func (Direct) NewStream(_ context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, status.Errorf(codes.Unimplemented, "%s is a stream", method)
}
