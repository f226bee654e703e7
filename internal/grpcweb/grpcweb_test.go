package grpcweb

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/creto-systems/creto/internal/outproxy"
)

func detailed() *status.Status {
	st, _ := status.New(codes.NotFound, "100% gone\r\ngrpc-status: 0 é").WithDetails(&errdetails.ErrorInfo{Reason: "pruned"})
	return st
}

// serve acts as the request's text says.
func serve(_ any, stream grpc.ServerStream) error {
	ctx, in := stream.Context(), new(wrapperspb.StringValue)
	if err := stream.RecvMsg(in); err != nil {
		return err
	}
	switch in.GetValue() {
	case "fail":
		return detailed().Err()
	case "metadata":
		md, _ := metadata.FromIncomingContext(ctx)
		in.Value = strings.Join(append(md.Get("authorization"), md.Get("cookie")...), ",")
	case "deadline":
		deadline, _ := ctx.Deadline()
		in.Value = time.Until(deadline).Round(time.Second).String()
	case "twice":
		if err := stream.SendMsg(in); err != nil {
			return err
		}
		time.Sleep(time.Hour)
	case "hang":
		<-ctx.Done()
	}
	return stream.SendMsg(in)
}

// pipeListener accepts connections in memory. With bufconn, a read deadline can still fire after it
// was cleared, and net/http then cancels every later request of that connection.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if conn, ok := <-l; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error {
	close(l)
	return nil
}

func (pipeListener) Addr() net.Addr { return new(net.UnixAddr) }

func (l pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	l <- server
	return client, nil
}

// listen serves a handler in memory, with the time limits of a node.
func listen(t *testing.T, h http.Handler) *Conn {
	l := make(pipeListener)
	server := &http.Server{Handler: h, ReadTimeout: 30 * time.Second, WriteTimeout: time.Minute}
	go server.Serve(l) //nolint:errcheck // it ends with Close
	c := &Conn{URL: "http://node", Transport: outproxy.New(&http.Transport{DialContext: l.dial})}
	t.Cleanup(func() { _ = errors.Join(c.Close(), server.Close()) })
	return c
}

func newHandler(t *testing.T) *Handler {
	l, server := bufconn.Listen(1<<16), grpc.NewServer(grpc.UnknownServiceHandler(serve), grpc.WaitForHandlers(true))
	go server.Serve(l) //nolint:errcheck // it ends with Stop
	conn, err := grpc.NewClient("passthrough:///inner", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close(); server.Stop() })
	return &Handler{Conn: conn, Headers: []string{"authorization"}, MaxRequest: 100, Allow: func(method string) error {
		if method != "/s/M" {
			return status.Error(codes.PermissionDenied, "not here")
		}
		return nil
	}}
}

func invoke(ctx context.Context, c *Conn, method, text string) (string, error) {
	reply := new(wrapperspb.StringValue)
	err := c.Invoke(ctx, method, wrapperspb.String(text), reply)
	return reply.GetValue(), err
}

func TestUnary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := listen(t, newHandler(t))
		for _, tt := range []struct {
			method, request, reply string
			code                   codes.Code
		}{
			{"/s/M", "echo", "echo", codes.OK},
			{"/s/M", "", "", codes.OK},
			{"/s/M", "metadata", "Bearer t", codes.OK},
			{"/s/M", "deadline", "5m0s", codes.OK},
			{"/s/M", strings.Repeat("x", 100), "", codes.ResourceExhausted},
			{"/s/Other", "echo", "", codes.PermissionDenied},
		} {
			ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer t", "cookie", "c"), 5*time.Minute)
			if got, err := invoke(ctx, c, tt.method, tt.request); got != tt.reply || status.Code(err) != tt.code {
				t.Errorf("%s %.10s: got %q, %v; want %q, %v", tt.method, tt.request, got, err, tt.reply, tt.code)
			}
			cancel()
		}
		if _, err := invoke(t.Context(), c, "/s/M", "fail"); !proto.Equal(status.Convert(err).Proto(), detailed().Proto()) {
			t.Errorf("got %v, want %v with its details", err, detailed())
		}
		if _, err := invoke(t.Context(), c, "/s/M", "twice"); status.Code(err) != codes.Internal {
			t.Errorf("got %v, want an error for two replies", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute+time.Second)
		defer cancel()
		if _, err := invoke(ctx, c, "/s/M", "hang"); status.Code(err) != codes.DeadlineExceeded {
			t.Errorf("got %v, want DeadlineExceeded", err)
		}
	})
}

// Heartbeats keep a stream open for longer than the time limits of the server and the client.
func TestQuietStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		call, err := listen(t, newHandler(t)).Start(t.Context(), "/s/M", wrapperspb.String("twice"))
		if err != nil {
			t.Fatal(err)
		}
		for i, want := range []struct {
			err   error
			after time.Duration
		}{{nil, 0}, {nil, time.Hour}, {io.EOF, time.Hour}} {
			if err := call.Recv(new(wrapperspb.StringValue)); !errors.Is(err, want.err) || time.Since(start) != want.after {
				t.Errorf("message %d: got %v after %v, want %v", i, err, time.Since(start), want)
			}
		}
	})
}

func TestProxyFailures(t *testing.T) {
	for name, tt := range map[string]struct {
		status int
		body   []byte
		code   codes.Code
		text   string
	}{
		"bad gateway": {502, nil, codes.Unavailable, "HTTP 502"},
		"no route":    {404, nil, codes.Unavailable, "/grpc/ reaches a node"}, // Unimplemented would mean "not supervised"
		"redirect":    {307, nil, codes.Unavailable, "HTTP 307"},
		"too large":   {413, nil, codes.InvalidArgument, "client_max_body_size"},
		"no trailer":  {200, frame(frameMessage, nil), codes.Unavailable, "EOF"},
		"no status":   {200, frame(frameTrailer, nil), codes.Internal, "malformed"},
		"no reply":    {200, frame(frameTrailer, formatTrailer(nil)), codes.Internal, "0 messages"},
		"compressed":  {200, frame(1, nil), codes.Internal, "malformed"},
		"silent":      {200, nil, codes.Unavailable, "no response for 35s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := listen(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				w.Header().Set("Content-Type", contentType)
				w.WriteHeader(tt.status)
				if _, _ = w.Write(tt.body); name == "silent" {
					w.(http.Flusher).Flush()
					<-r.Context().Done()
				}
			}))
			if _, err := invoke(t.Context(), c, "/s/M", ""); status.Code(err) != tt.code || !strings.Contains(err.Error(), tt.text) {
				t.Errorf("%s: got %v, want %v and %q", name, err, tt.code, tt.text)
			}
		})
	}
}

// A client that does not ask for heartbeats gets standard gRPC-Web.
func TestStandardClient(t *testing.T) {
	const message = "\x00\x00\x00\x00\x04\x0a\x02hi"
	h := newHandler(t)
	for _, tt := range []struct{ media, timeout, body, want string }{
		{"application/grpc-web", "1M", message, message + "\x80\x00\x00\x00\x20grpc-status: 0\r\ngrpc-message: \r\n"},
		{"text/plain", "", message, "Content-Type must be"},
		{contentType, "soon", message, "grpc-status: 3"},
		{contentType, "", message + message, "grpc-status: 3"},
		{contentType, "", message[:7], "grpc-status: 3"},
		{contentType, "", "\x01" + message[1:], "grpc-status: 3"},
	} {
		r, w := httptest.NewRequest(http.MethodPost, "/grpc/s/M", strings.NewReader(tt.body)), httptest.NewRecorder()
		r.Header.Set("Content-Type", tt.media)
		r.Header.Set("Grpc-Timeout", tt.timeout)
		if h.ServeHTTP(w, r); !strings.Contains(w.Body.String(), tt.want) || w.Body.Bytes()[0] == frameHeartbeat {
			t.Errorf("%+q: got %q", tt, w.Body)
		}
	}
}

func FuzzResponse(f *testing.F) {
	f.Add(frame(frameTrailer, formatTrailer(detailed())))
	f.Add(frame(frameTrailer, []byte("Grpc-Status:0")))
	f.Add([]byte("\x00\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, input []byte) {
		kind, data, err := readFrame(bytes.NewReader(input), 1<<10)
		if err == nil && !bytes.HasPrefix(input, frame(kind, data)) {
			t.Errorf("got frame %x %x from %x", kind, data, input)
		}
		if parseTrailer(string(data)) == nil {
			t.Error("got nil, want a status or io.EOF")
		}
	})
}
