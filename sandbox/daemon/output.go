package daemon

import (
	"context"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	// maxTransfer is the most data in one response.
	maxTransfer = 256 << 10
	// maxUnread is how far a command can get ahead of its reader before it blocks.
	maxUnread = 1 << 20
	// maxRuns bounds the bookkeeping for a command that alternates between its streams.
	maxRuns = 1 << 15
	// maxBacklog is the additional memory that a sandbox's commands share while they have no reader,
	// so that a background job can finish. Concurrent commands can exceed it by one write each.
	maxBacklog = 64 << 20
	// readerTimeout is how long a command stays blocked before it counts as having no reader.
	readerTimeout = time.Second
	// runBytes is the size of a run in memory.
	runBytes = 8
)

// An output holds the unread part of a command's standard output and standard error. One offset
// counts the bytes of both.
type output struct {
	mu        sync.Mutex
	changed   notifier
	base      uint64 // offset of data[0]
	data      []byte
	runs      []run
	closed    bool  // no more data follows
	exit      *exit // nil if the sandbox ended first
	delivered bool  // a response has carried the exit

	backlog    *atomic.Int64 // the sandbox's use of maxBacklog; nil if this output cannot use it
	borrowed   int           // this output's part of backlog
	peak       int           // largest size with a backlog since the arrays were copied
	unattended bool          // no reader has advanced since a write waited for readerTimeout
}

// A run is consecutive bytes of one stream.
type run struct {
	size   int32
	stderr bool
}

type exit struct {
	code     int32
	timedOut bool
}

// write appends p, and blocks while the buffer is full.
func (o *output) write(ctx context.Context, stderr bool, p []byte) error {
	for len(p) > 0 {
		o.mu.Lock()
		n := min(len(p), o.room())
		if n == 0 {
			changed := o.changed.next()
			o.mu.Unlock()
			select {
			case <-changed:
				continue
			case <-time.After(readerTimeout): // also picks up backlog that other commands have freed
				o.mu.Lock()
				o.unattended = true
				o.mu.Unlock()
				continue
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
		if last := len(o.runs) - 1; last >= 0 && o.runs[last].stderr == stderr {
			o.runs[last].size += int32(n)
		} else {
			o.runs = append(o.runs, run{int32(n), stderr})
		}
		o.data, p = append(o.data, p[:n]...), p[n:]
		o.updateBacklog()
		o.changed.notify()
		o.mu.Unlock()
	}
	return nil
}

// room returns how many bytes can be written without blocking.
func (o *output) room() int {
	switch {
	case len(o.data) < maxUnread && len(o.runs) < maxRuns:
		return maxUnread - len(o.data)
	case o.unattended && o.backlog != nil:
		return max(0, maxBacklog-int(o.backlog.Load()))
	}
	return 0
}

// updateBacklog charges the sandbox for what the output holds beyond its own limits.
func (o *output) updateBacklog() {
	if n := max(0, len(o.data)-maxUnread) + runBytes*max(0, len(o.runs)-maxRuns); n != o.borrowed {
		o.backlog.Add(int64(n - o.borrowed))
		o.borrowed, o.peak = n, max(o.peak, o.size())
	}
}

func (o *output) size() int { return len(o.data) + runBytes*len(o.runs) }

// releaseBacklog discards a closed output if it uses the sandbox's backlog.
func (o *output) releaseBacklog() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.borrowed > 0 {
		o.discard(len(o.data))
	}
}

// close ends the output. e is nil if the command's result is unknown.
func (o *output) close(e *exit) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed, o.exit = true, e
	o.changed.notify()
}

// read discards the output before offset and returns what follows, waiting up to wait for some. It
// returns io.ErrUnexpectedEOF at the end of an output that has no exit.
func (o *output) read(ctx context.Context, offset uint64, wait time.Duration) (*cretov1.ProcessOutput, error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	o.mu.Lock()
	defer o.mu.Unlock()
	for {
		if end := o.base + uint64(len(o.data)); offset < o.base || offset > end {
			return nil, status.Errorf(codes.InvalidArgument, "offset %d is outside the unread output, which is from %d to %d", offset, o.base, end)
		}
		o.discard(int(offset - o.base))
		if len(o.data) > 0 || o.closed || ctx.Err() != nil {
			break
		}
		changed := o.changed.next()
		o.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		o.mu.Lock()
	}
	if o.closed && o.exit == nil && len(o.data) == 0 {
		return nil, io.ErrUnexpectedEOF
	}
	data := o.data[:min(len(o.data), maxTransfer)]
	out := &cretov1.ProcessOutput{NextOffset: offset + uint64(len(data))}
	if o.exit != nil && len(data) == len(o.data) {
		out.Exited, out.ExitCode, out.TimedOut, o.delivered = true, o.exit.code, o.exit.timedOut, true
	}
	for i := 0; len(data) > 0; i++ {
		stream, n := &out.Stdout, min(int(o.runs[i].size), len(data))
		if o.runs[i].stderr {
			stream = &out.Stderr
		}
		*stream, data = append(*stream, data[:n]...), data[n:]
	}
	if out.Exited {
		// The last response is kept for a retry, but not the larger array around it.
		o.data = slices.Clone(o.data)
	}
	return out, nil
}

func (o *output) discard(n int) {
	if n == 0 {
		return
	}
	o.base, o.data = o.base+uint64(n), o.data[n:]
	for n > 0 {
		part := min(n, int(o.runs[0].size))
		n -= part
		if o.runs[0].size -= int32(part); o.runs[0].size == 0 {
			o.runs = o.runs[1:]
		}
	}
	if len(o.data) == 0 {
		o.data, o.runs = nil, nil
	}
	// Slicing keeps a whole array in memory, so copy a backlog each time a reader has halved it.
	if o.peak > 0 && o.size() <= o.peak/2 {
		o.data, o.runs, o.peak = slices.Clone(o.data), slices.Clone(o.runs), 0
	}
	o.unattended = false
	o.updateBacklog()
	o.changed.notify()
}

// progress returns the offset of the first byte that is held, whether the command has ended, and
// whether a response has said so.
func (o *output) progress() (base uint64, closed, delivered bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.base, o.closed, o.delivered
}

// buffered returns the size of the output that is held, and whether a reader has yet to get it or
// the exit code.
func (o *output) buffered() (size int, pending bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.data), !o.delivered && (len(o.data) > 0 || o.exit != nil)
}

func (o *output) describe(p *cretov1.SandboxProcess) {
	o.mu.Lock()
	defer o.mu.Unlock()
	p.OutputOffset, p.Running, p.ExitCode = o.base, !o.closed, -1
	if o.exit != nil {
		p.ExitCode, p.TimedOut = o.exit.code, o.exit.timedOut
	}
}

// An outputStream is the writer for one of a command's streams.
type outputStream func(p []byte) error

func (write outputStream) Write(p []byte) (int, error) {
	if err := write(p); err != nil {
		return 0, err
	}
	return len(p), nil
}

// stream returns a writer that fails once ctx has ended and the buffer is full.
func (o *output) stream(ctx context.Context, stderr bool) io.Writer {
	return outputStream(func(p []byte) error { return o.write(ctx, stderr, p) })
}
