package creto

import (
	"context"
	"path"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// nodeWait is how long a call waits for an unreachable node. It is three default leases.
const nodeWait = 3 * time.Minute

// sandboxConn retries a call until the sandbox's node returns or the ledger declares it lost.
type sandboxConn struct{ grpc.ClientConnInterface }

func (c sandboxConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	for deadline := time.Now().Add(nodeWait); ; {
		err := c.ClientConnInterface.Invoke(ctx, method, args, reply, opts...)
		st := status.Convert(err)
		if st.Code() == codes.Unimplemented {
			return status.Errorf(codes.Unimplemented, "%s needs a newer server or sandbox node: %s", path.Base(method), st.Message())
		}
		if reasonOf(st) != "node_unreachable" || time.Now().After(deadline) || wait(ctx, time.Second) != nil {
			return err
		}
	}
}
