package daemon

import (
	"context"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// inputWait is how long WriteProcess waits for a command that reads slowly.
const inputWait = 20 * time.Second

// An input holds standard input that was accepted and that the command has not read.
type input struct {
	mu       sync.Mutex
	changed  notifier
	accepted uint64
	pending  []byte
	closed   bool
}

// write accepts the part of data that is new, once the earlier data is on its way to the command.
func (in *input) write(ctx context.Context, offset uint64, data []byte, last bool) (*cretov1.WriteProcessResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, inputWait)
	defer cancel()
	in.mu.Lock()
	defer in.mu.Unlock()
	if offset > in.accepted && !in.closed {
		return nil, status.Errorf(codes.InvalidArgument, "offset %d leaves a gap after the %d bytes of input so far", offset, in.accepted)
	}
	end := offset + uint64(len(data))
	for !in.closed && end > in.accepted && len(in.pending) > 0 && ctx.Err() == nil {
		changed := in.changed.next()
		in.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		in.mu.Lock()
	}
	if !in.closed {
		if end > in.accepted && len(in.pending) == 0 {
			in.pending, in.accepted = data[in.accepted-offset:], end
		}
		in.closed = last && end <= in.accepted
		in.changed.notify()
	}
	return &cretov1.WriteProcessResponse{NextOffset: in.accepted, Closed: in.closed}, nil
}

// copyTo writes the input to a command until either ends, and then closes w.
func (in *input) copyTo(w io.WriteCloser) {
	defer w.Close()
	for {
		in.mu.Lock()
		data, closed := in.pending, in.closed
		if len(data) > 0 {
			in.pending = nil
			in.changed.notify()
		}
		changed := in.changed.next()
		in.mu.Unlock()
		switch {
		case len(data) > 0:
			if _, err := w.Write(data); err != nil {
				in.abort()
				return
			}
		case closed:
			return
		default:
			<-changed
		}
	}
}

// abort drops the input, because the command reads no more.
func (in *input) abort() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.pending, in.closed = nil, true
	in.changed.notify()
}

func (in *input) describe(p *cretov1.SandboxProcess) {
	in.mu.Lock()
	defer in.mu.Unlock()
	p.InputOffset, p.InputClosed = in.accepted, in.closed
}
