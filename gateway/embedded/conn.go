package embedded

import (
	"context"
	"fmt"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/creto-systems/creto/gateway"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// These match the connection of a separate gateway.
const (
	window      = 1 << 20
	maxResponse = 8 << 20
	callTimeout = 3 * time.Second
)

// Listen returns a new listener, to which the gateway connects from now on.
func (g *Gateway) Listen() net.Listener {
	l := bufconn.Listen(window)
	g.listener.Store(l)
	return l
}

// ID returns the identity in the gateway's key file. It is valid once the gateway connects.
func (g *Gateway) ID() nhi.ID { return *g.id.Load() }

func (g *Gateway) dial(id nhi.ID) (gateway.Conn, error) {
	g.id.Store(&id)
	c, err := grpc.NewClient("passthrough:///node",
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			if l := g.listener.Load(); l != nil {
				return l.DialContext(ctx)
			}
			return nil, net.ErrClosed
		}),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, MaxDelay: time.Second}, MinConnectTimeout: callTimeout}),
		grpc.WithStaticStreamWindowSize(window), grpc.WithStaticConnWindowSize(window),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponse)),
	)
	if err != nil {
		return nil, err
	}
	return conn{c}, nil
}

// conn makes one attempt for each call. The gateway retries.
type conn struct{ *grpc.ClientConn }

func (c conn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return c.ClientConn.Invoke(ctx, method, args, reply, opts...)
}

func (c conn) Submit(ctx context.Context, req *cretov1.SubmitRequest) ([]*creto.Result, error) {
	resp, err := cretov1.NewEventServiceClient(c).Submit(ctx, req)
	if err != nil {
		return nil, err
	}
	results := make([]*creto.Result, len(resp.GetResults()))
	for i, r := range resp.GetResults() {
		if results[i], err = creto.ResultOf(r, resp.GetHeight()); err != nil {
			return nil, fmt.Errorf("read result %d: %w", i, err)
		}
	}
	return results, nil
}
