package creto

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// progressing is an answer of which messages of progress may come first.
type progressing[M any] interface {
	*M
	GetProgress() *cretov1.Progress
}

// Answer asks by one of the streaming queries, such as CostServiceClient.StreamCost of c, and waits for the answer. progress, which may
// be nil, hears how far the node is. If the node does not begin to answer, or goes away, the next one is asked from the beginning.
func Answer[Q, M any, P progressing[M]](ctx context.Context, c *Client, ask func(context.Context, *Q, ...grpc.CallOption) (grpc.ServerStreamingClient[M], error),
	req *Q, progress func(done, total uint64)) (*M, error) {
	for n := 1; ; n++ {
		attempt, cancel := context.WithCancel(ctx)
		stream, err := ask(attempt, req)
		if err != nil {
			cancel()
			return nil, err // every node was tried
		}
		node, _ := c.pick()
		silence := time.AfterFunc(c.timeout, cancel)
		m, err := stream.Recv()
		silent := !silence.Stop()
		for ; err == nil && P(m).GetProgress() != nil; m, err = stream.Recv() {
			if p := P(m).GetProgress(); progress != nil {
				progress(p.GetDone(), p.GetTotal())
			}
		}
		if cancel(); err == nil {
			return m, nil
		}
		if silent {
			err = status.FromContextError(context.DeadlineExceeded).Err()
		}
		delay, again := retryable(ctx, err)
		if !again || n >= c.attempts || wait(ctx, max(delay, backoff(n))) != nil {
			return nil, err
		}
		c.moveOn(node)
	}
}
