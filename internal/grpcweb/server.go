package grpcweb

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/ctxtime"
)

// Handler relays requests below Prefix to a gRPC server.
type Handler struct {
	Conn       grpc.ClientConnInterface
	Allow      func(method string) error // returns a status if the method is not served
	Headers    []string                  // the only headers that become metadata
	Trailers   []string                  // the only trailers that are passed on
	MaxRequest int                       // bytes
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if strings.TrimSuffix(r.Header.Get("Content-Type"), "+proto")+"+proto" != contentType {
		http.Error(w, "Content-Type must be "+contentType, http.StatusUnsupportedMediaType)
		return
	}
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Accel-Buffering", "no") // nginx would hold back a stream's messages
	trailer := metadata.MD{}
	err := h.relay(w, r, trailer)
	_ = writeFrame(w, frameTrailer, append(formatTrailer(status.Convert(err)), formatMetadata(trailer)...)) // the client may be gone
}

// relay makes the call, and fills in trailer if it succeeds.
func (h *Handler) relay(w http.ResponseWriter, r *http.Request, trailer metadata.MD) error {
	kind, request, err := readFrame(r.Body, h.MaxRequest)
	if status.Code(err) == codes.ResourceExhausted {
		return err
	}
	if extra, _ := io.CopyN(io.Discard, r.Body, 1); err != nil || kind != frameMessage || extra > 0 {
		return status.Error(codes.InvalidArgument, "the body must be one uncompressed gRPC-Web message")
	}
	method := strings.TrimPrefix(r.URL.Path, Prefix)
	if err := h.Allow(method); err != nil {
		return err
	}
	md := metadata.MD{}
	for _, name := range h.Headers {
		md.Set(name, r.Header.Values(name)...)
	}
	var beats sync.WaitGroup
	defer beats.Wait()
	ctx, cancel := context.WithCancel(metadata.NewOutgoingContext(r.Context(), md))
	defer cancel()
	if text := r.Header.Get("Grpc-Timeout"); text != "" {
		timeout, err := time.ParseDuration(timeoutUnits.Replace(text))
		if err != nil {
			return status.Errorf(codes.InvalidArgument, "grpc-timeout %.20q is not a number and a unit, such as 500m", text)
		}
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	stream, err := h.Conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, method, grpc.MaxCallRecvMsgSize(maxResponse))
	if err != nil {
		return err
	}
	if err := stream.SendMsg(rawMessage(request)); err != nil && !errors.Is(err, io.EOF) { // after EOF, RecvMsg has the status
		return err
	}
	// The first heartbeat tells a client that its stream is open.
	var writing sync.Mutex
	write := func(kind byte, data []byte) error {
		writing.Lock()
		defer writing.Unlock()
		return writeFrame(w, kind, data)
	}
	if r.Header.Get(heartbeatHeader) != "" {
		beats.Go(func() {
			for write(frameHeartbeat, nil) == nil && ctxtime.Sleep(ctx, heartbeatInterval) == nil {
			}
		})
	}
	for err == nil {
		out := rawMessage(nil)
		if err = stream.RecvMsg(out); errors.Is(err, io.EOF) {
			for _, name := range h.Trailers {
				trailer.Set(name, stream.Trailer().Get(name)...)
			}
			return nil
		} else if err == nil {
			err = write(frameMessage, out.ProtoReflect().GetUnknown())
		}
	}
	return err
}

// timeoutUnits converts the units of grpc-timeout to Go's.
var timeoutUnits = strings.NewReplacer("H", "h", "M", "m", "S", "s", "m", "ms", "u", "us", "n", "ns")

// writeFrame replaces the server's time limit for a whole response with one for each frame.
func writeFrame(w http.ResponseWriter, kind byte, data []byte) error {
	control := http.NewResponseController(w)
	_ = control.SetWriteDeadline(time.Now().Add(time.Minute)) // the write reports a closed connection
	_, err := w.Write(frame(kind, data))
	return errors.Join(err, control.Flush())
}
