package creto

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// nodeWait is how long a call waits for an unreachable node or cluster. It is three default leases.
const nodeWait = 3 * time.Minute

// sandboxConn retries a call until the sandbox's node returns or the ledger declares it lost.
type sandboxConn struct {
	grpc.ClientConnInterface
	waitsForCluster atomic.Bool
}

// WaitForCluster makes later calls of s, and of its sandboxes, wait up to three minutes for an
// unavailable cluster. By default they fail after [Options.Attempts].
func (s *Sandboxes) WaitForCluster() { s.conn.waitsForCluster.Store(true) }

func (c *sandboxConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	for deadline := time.Now().Add(nodeWait); ; {
		err := c.ClientConnInterface.Invoke(ctx, method, args, reply, opts...)
		st := status.Convert(err)
		outage := st.Code() == codes.Unavailable || st.Code() == codes.DeadlineExceeded || errors.Is(err, errExchangeFailed)
		temporary := reasonOf(st) == "node_unreachable" || outage && c.waitsForCluster.Load()
		if !temporary || time.Now().After(deadline) || wait(ctx, time.Second) != nil {
			return err
		}
	}
}
