package grpcweb

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/internal/outproxy"
)

// maxSilence is how long a client waits for any byte before it takes the connection for dead.
const maxSilence = 3*heartbeatInterval + 5*time.Second

// Conn makes calls to a base URL. It follows no redirect, which could send a token elsewhere.
type Conn struct {
	URL       string
	Transport outproxy.Transport
}

// Target returns the URL.
func (c *Conn) Target() string { return c.URL }

// Close closes the idle connections. A call ends with its context.
func (c *Conn) Close() error {
	c.Transport.CloseIdleConnections()
	return nil
}

// Invoke makes a unary call. Of the options, it supports OnFinish, Trailer, and ForceCodec for the request.
func (c *Conn) Invoke(ctx context.Context, method string, request, reply any, opts ...grpc.CallOption) (err error) {
	trailer := new(metadata.MD)
	for _, option := range opts {
		switch o := option.(type) {
		case grpc.TrailerCallOption:
			trailer = o.TrailerAddr
		case grpc.OnFinishCallOption:
			defer func() { o.OnFinish(err) }()
		case grpc.ForceCodecCallOption:
			data, err := o.Codec.Marshal(request)
			if request = rawMessage(data); err != nil {
				return err
			}
		}
	}
	call, err := c.Start(ctx, method, request)
	if err != nil {
		return err
	}
	for n := 0; ; n++ {
		switch err := call.Recv(reply); {
		case err == nil:
		case !errors.Is(err, io.EOF):
			return err
		case n != 1:
			return status.Errorf(codes.Internal, "%s returned %d messages instead of one", method, n)
		default:
			*trailer = call.trailer
			return nil
		}
	}
}

// A Call holds a connection until Recv fails or the context ends.
type Call struct {
	conn    *Conn
	ctx     context.Context
	cancel  context.CancelCauseFunc
	silence *time.Timer
	body    io.ReadCloser
	trailer metadata.MD
	err     error
}

// Start sends a request with the context's metadata and deadline.
func (c *Conn) Start(ctx context.Context, method string, request any) (*Call, error) {
	data, err := proto.Marshal(request.(proto.Message))
	if err != nil {
		return nil, status.Errorf(codes.Internal, "encode the request: %v", err)
	}
	attempt, cancel := context.WithCancelCause(ctx)
	call := &Call{conn: c, ctx: ctx, cancel: cancel, body: http.NoBody}
	call.silence = time.AfterFunc(maxSilence, func() { cancel(fmt.Errorf("no response for %s", maxSilence)) })
	defer call.silence.Stop()
	req, err := http.NewRequestWithContext(attempt, http.MethodPost, c.URL+Prefix+method, bytes.NewReader(frame(frameMessage, data)))
	if err != nil {
		return nil, call.end(err)
	}
	md, _ := metadata.FromOutgoingContext(ctx)
	req.Header = http.Header(metadata.Join(md, metadata.Pairs("content-type", contentType, heartbeatHeader, "1")))
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < 24*time.Hour { // the header has at most 8 digits
		req.Header.Set("Grpc-Timeout", fmt.Sprintf("%dm", time.Until(deadline).Milliseconds()+1))
	}
	resp, err := c.Transport.RoundTrip(req)
	if err != nil {
		return nil, call.end(err)
	}
	switch call.body = resp.Body; {
	case resp.StatusCode == http.StatusRequestEntityTooLarge:
		return nil, call.end(status.Errorf(codes.InvalidArgument, "the proxy at %s refuses a request of %d bytes; raise its limit (client_max_body_size in nginx)", c.URL, len(data)))
	case resp.StatusCode != http.StatusOK || !strings.HasPrefix(resp.Header.Get("Content-Type"), contentType):
		return nil, call.end(fmt.Errorf("got HTTP %d instead of a gRPC-Web response; check that %s/ reaches a node of this version", resp.StatusCode, Prefix))
	}
	return call, nil
}

// Read reads the response body, and ends the call if nothing arrives.
func (c *Call) Read(p []byte) (int, error) {
	c.silence.Reset(maxSilence)
	defer c.silence.Stop()
	return c.body.Read(p)
}

// Recv reads the next message. It returns io.EOF at the end of a successful call.
func (c *Call) Recv(reply any) error {
	for c.err == nil {
		switch kind, data, err := readFrame(c, maxResponse); {
		case err != nil:
			c.err = c.end(err)
		case kind == frameTrailer:
			_, _ = io.CopyN(io.Discard, c, 1) // the connection is reused only after EOF
			if c.err = parseTrailer(string(data)); !errors.Is(c.err, io.EOF) {
				return c.end(c.err)
			}
			c.trailer = metadata.New(trailerFields(string(data)))
			_ = c.end(nil)
		case kind == frameMessage && proto.Unmarshal(data, reply.(proto.Message)) == nil:
			return nil
		case kind != frameHeartbeat:
			c.err = c.end(status.Errorf(codes.Internal, "%s sent a malformed message", c.conn.URL))
		}
	}
	return c.err
}

// end releases the call and converts its error to a status.
func (c *Call) end(err error) error {
	_ = c.body.Close() // nothing more is read
	c.cancel(nil)
	if errors.As(err, new(*outproxy.Error)) && errors.Is(c.ctx.Err(), context.DeadlineExceeded) {
		err = status.Errorf(codes.DeadlineExceeded, "%s: %v", c.conn.URL, err)
	}
	if _, ok := status.FromError(err); !ok && c.ctx.Err() != nil {
		err = status.FromContextError(c.ctx.Err()).Err()
	} else if !ok {
		err = status.Errorf(codes.Unavailable, "%s: %v", c.conn.URL, err)
	}
	if code := status.Code(err); code == codes.Unavailable || code == codes.DeadlineExceeded {
		c.conn.Transport.CloseIdleConnections() // the next attempt can then reach another node
	}
	return err
}
