package guest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
)

// Process is a started command. It is safe for concurrent use.
type Process struct {
	// Stdin blocks while the command does not read. Writes fail with io.ErrClosedPipe once the
	// command has closed its input or ended. On a terminal, Close types the end-of-file character.
	Stdin io.WriteCloser

	client      *Client
	id          uint64
	stream      *stream
	stdinClosed atomic.Bool

	done     chan struct{}
	exitCode int
	err      error
}

// Start starts a command in a new session and process group. The command outlives ctx.
func (c *Client) Start(ctx context.Context, cmd Command) (*Process, error) {
	p := &Process{client: c, id: c.lastID.Add(1), done: make(chan struct{})}
	p.Stdin = stdin{p}
	frames := appendMessage(nil, request{Op: opStart, Process: p.id, Command: &cmd})
	if len(frames) > maxRequest {
		return nil, errorf(FileError, "the arguments and environment exceed %d MiB", maxRequest>>20)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	select {
	case c.commands <- struct{}{}:
	default:
		return nil, errorf(ProcessLimit, "%d commands are already running; wait for one to end", MaxCommands)
	}
	started := make(chan error)
	go func() {
		defer close(p.done)
		defer func() { <-c.commands }()
		s, err := c.exchange(ctx, frames, nil)
		if p.stream = s; err == nil {
			defer s.Close() // the guest kills a command that is still running
		}
		select {
		case started <- err:
		case <-ctx.Done():
			return
		}
		if err == nil {
			if p.exitCode, err = p.copyOutput(cmd.Stdout, cmd.Stderr); err != nil {
				p.err = c.fail(err)
			}
		}
	}()
	if err := await(ctx, started); err != nil {
		return nil, err
	}
	return p, nil
}

// Warm runs a shell that does nothing, if the image has one. The first command fills gVisor's
// caches and is slower than later ones, so a pool calls Warm before it offers an instance.
func (c *Client) Warm(ctx context.Context) error {
	p, err := c.Start(ctx, Command{Args: []string{"sh", "-c", ": | :"}})
	if _, ok := errors.AsType[*Error](err); ok {
		return nil
	} else if err == nil {
		_, err = p.Wait(ctx)
	}
	return err
}

// copyOutput delivers output until the exit code arrives.
func (p *Process) copyOutput(stdout, stderr io.Writer) (int, error) {
	writers := map[byte]io.Writer{frameData: stdout, frameStderr: stderr}
	buf := make([]byte, maxData)
	for {
		kind, err := p.stream.next()
		if err != nil {
			return 0, err
		}
		switch kind {
		case frameData, frameStderr:
			for p.stream.unread > 0 {
				n, err := p.stream.payload(buf)
				if err != nil {
					return 0, err
				}
				if w := writers[kind]; w != nil {
					if _, err := w.Write(buf[:n]); err != nil {
						writers[kind] = nil
					}
				}
			}
		case frameEOF:
			p.stdinClosed.Store(true)
		case frameMessage:
			var r reply
			err := p.stream.decode(&r, maxMessage)
			return r.ExitCode & 0xff, err
		default:
			return 0, fmt.Errorf("got a frame of kind %d, want output", kind)
		}
	}
}

// Wait returns the exit code, which is 128 plus the signal's number if a signal ended the command.
// All output has been delivered by then. Later output of background processes is discarded.
func (p *Process) Wait(ctx context.Context) (int, error) {
	select {
	case <-p.done:
		return p.exitCode, p.err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// Signal sends a Linux signal to the command's process group, unless the command has ended.
func (p *Process) Signal(ctx context.Context, signal int) error {
	return p.control(ctx, request{Signal: signal})
}

// Resize sets the size of the command's terminal, if it has one.
func (p *Process) Resize(ctx context.Context, size Terminal) error {
	return p.control(ctx, request{Terminal: &size})
}

// control uses a stream of its own, because unread input can block the command's stream.
func (p *Process) control(ctx context.Context, req request) error {
	req.Op, req.Process = opSignal, p.id
	return p.client.call(ctx, p.client.signals, appendMessage(nil, req), nil)
}

type stdin struct{ *Process }

func (in stdin) Write(data []byte) (int, error) {
	if in.stdinClosed.Load() {
		return 0, io.ErrClosedPipe
	}
	n, err := in.stream.Write(data)
	if err != nil {
		err = io.ErrClosedPipe
	}
	return n, err
}

func (in stdin) Close() error {
	if !in.stdinClosed.Swap(true) {
		_ = in.stream.CloseWrite() // fails only if the command has ended
	}
	return nil
}
