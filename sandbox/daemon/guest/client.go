package guest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"unicode"

	"github.com/hashicorp/yamux"
)

const (
	maxName  = 253
	maxPorts = 64
)

// Client is the node's end of the channel. It is safe for concurrent use.
type Client struct {
	session *yamux.Session
	network atomic.Pointer[Network]
	lastID  atomic.Uint64

	// Semaphores. Signals have their own, so that slow file operations cannot delay a kill.
	commands, files, signals chan struct{}
}

// Connect waits until the guest is ready. The Client outlives ctx. It owns the channel, whose Close
// method must interrupt reads and writes, and closes it also if Connect fails.
func Connect(ctx context.Context, channel io.ReadWriteCloser) (*Client, error) {
	guarded := guard(channel)
	session, err := yamux.Client(guarded, muxConfig(MaxConnections+maxLookups))
	if err != nil {
		return nil, errors.Join(err, channel.Close())
	}
	guarded.session.Store(session)
	c := &Client{
		session: session, commands: make(chan struct{}, MaxCommands),
		files: make(chan struct{}, maxCalls), signals: make(chan struct{}, maxCalls),
	}
	go c.accept(context.WithoutCancel(ctx))
	err = c.call(ctx, c.files, appendMessage(nil, request{Op: opHello}), func(_ *stream, r reply) error {
		if r.Version != protocolVersion {
			return fmt.Errorf("got protocol version %d, want %d; install the creto-sandbox-init of this release", r.Version, protocolVersion)
		}
		return nil
	})
	if err != nil {
		c.Close()
		return nil, fmt.Errorf("wait for creto-sandbox-init: %w", err)
	}
	return c, nil
}

// Close closes the channel, which makes the guest exit.
func (c *Client) Close() error { return c.session.Close() }

// Done is closed when the channel is closed, for any reason.
func (c *Client) Done() <-chan struct{} { return c.session.CloseChan() }

// ServeNetwork makes n decide the guest's lookups and connections. Until then all are refused.
func (c *Client) ServeNetwork(n Network) { c.network.Store(&n) }

// fail closes the channel after an error that only a dead or hostile guest causes.
func (c *Client) fail(err error) error {
	c.Close()
	return fmt.Errorf("%w: %v", ErrClosed, err)
}

// exchange opens a stream, sends frames and passes a successful reply to handle. The caller closes
// the stream, which is nil after an error. ctx cannot interrupt yamux while the channel is full.
func (c *Client) exchange(ctx context.Context, frames []byte, handle func(*stream, reply) error) (*stream, error) {
	conn, err := c.session.OpenStream()
	if err != nil {
		return nil, c.fail(err)
	}
	s := &stream{Conn: conn}
	stop := context.AfterFunc(ctx, func() { s.Close() })
	var r reply
	if err = s.send(frames); err == nil {
		err = s.receive(&r, maxMessage)
	}
	if err == nil && r.Error == nil && handle != nil {
		err = handle(s, r)
	}
	switch {
	case !stop():
		return nil, ctx.Err()
	case err != nil:
		return nil, c.fail(err)
	case r.Error != nil:
		s.Close()
		return nil, sanitize(r.Error)
	}
	return s, nil
}

// call runs an exchange within a semaphore. If it fails, handle may still be running.
func (c *Client) call(ctx context.Context, slots chan struct{}, frames []byte, handle func(*stream, reply) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case slots <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	done := make(chan error, 1)
	go func() {
		s, err := c.exchange(ctx, frames, handle)
		if err == nil {
			s.Close()
		}
		<-slots
		done <- err
	}()
	return await(ctx, done)
}

func await(ctx context.Context, done <-chan error) error {
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func sanitize(e *Error) *Error {
	reason := FileError
	if slices.Contains([]string{ProcessLimit, DiskLimit, NoProgram, NoFile, ReadOnly}, e.Reason) {
		reason = e.Reason
	}
	return errorf(reason, "%.1024s", strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return unicode.ReplacementChar
	}, e.Message))
}

// ReadFile returns up to MaxChunk bytes of a regular file, and whether they reach its end. Paths
// are absolute or relative to the working directory.
func (c *Client) ReadFile(ctx context.Context, path string, offset uint64) ([]byte, bool, error) {
	return c.read(ctx, request{Op: opRead, Path: path, Offset: offset})
}

// ReadArchive is like ReadFile for a tar archive of a directory. Calls with the same ID must be in
// order, and the latest can be repeated.
func (c *Client) ReadArchive(ctx context.Context, id, path string, offset uint64) ([]byte, bool, error) {
	return c.read(ctx, request{Op: opPack, ID: id, Path: path, Offset: offset})
}

func (c *Client) read(ctx context.Context, req request) ([]byte, bool, error) {
	var data []byte
	var eof bool
	err := c.call(ctx, c.files, appendMessage(nil, req), func(s *stream, r reply) error {
		if r.Count < 0 || r.Count > MaxChunk || r.Count == 0 && !r.EOF {
			return fmt.Errorf("the guest announced %d bytes of a file", r.Count)
		}
		data, eof = make([]byte, r.Count), r.EOF
		_, err := io.ReadFull(s, data)
		return err
	})
	if err != nil {
		return nil, false, err
	}
	return data, eof, nil
}

// WriteFile writes data of any length to a regular file. Offset 0 creates or truncates the file and
// creates its parent directories. Mode 0 keeps the mode of an existing file, or means 0644.
func (c *Client) WriteFile(ctx context.Context, path string, offset uint64, data []byte, mode uint32) error {
	for {
		chunk := data[:min(len(data), MaxChunk)]
		frames := appendMessage(nil, request{Op: opWrite, Path: path, Offset: offset, Mode: mode})
		frames = appendFrame(appendFrame(frames, frameData, chunk), frameEOF, nil)
		if err := c.call(ctx, c.files, frames, nil); err != nil || len(chunk) == len(data) {
			return err
		}
		data, offset = data[len(chunk):], offset+uint64(len(chunk))
	}
}

// Upload adds a chunk to an upload, which changes its path only when it is complete. Every call can
// be repeated.
func (c *Client) Upload(ctx context.Context, chunk Chunk) error {
	return c.sendChunk(ctx, opUpload, chunk)
}

// WriteArchive extracts the next chunk of a tar archive into a directory. Every call can be repeated.
func (c *Client) WriteArchive(ctx context.Context, chunk Chunk) error {
	return c.sendChunk(ctx, opExtract, chunk)
}

func (c *Client) sendChunk(ctx context.Context, op string, chunk Chunk) error {
	frames := appendMessage(nil, request{Op: op, Chunk: chunk})
	return c.call(ctx, c.files, appendFrame(appendFrame(frames, frameData, chunk.Data), frameEOF, nil), nil)
}

// ListFiles returns a directory's entries by name. It fails if there are more than MaxEntries.
func (c *Client) ListFiles(ctx context.Context, path string) ([]File, error) {
	var files []File
	err := c.call(ctx, c.files, appendMessage(nil, request{Op: opList, Path: path}), func(s *stream, r reply) error {
		if r.Count < 0 || r.Count > MaxEntries {
			return fmt.Errorf("the guest announced %d directory entries", r.Count)
		}
		files = make([]File, r.Count)
		for i := range files {
			f := &files[i]
			if err := s.receive(f, 2048); err != nil {
				return err
			}
			// A caller may join the name to a path of its own.
			if f.Name == "" || f.Name == "." || f.Name == ".." || strings.ContainsAny(f.Name, "/\x00") || !f.validMode() {
				return errors.New("the guest sent an invalid directory entry")
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return files, nil
}

// accept serves the streams that the guest opens.
func (c *Client) accept(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	slots := make(chan struct{}, MaxConnections+2*maxLookups)
	for {
		conn, err := c.session.AcceptStream()
		if err != nil {
			c.Close()
			return
		}
		select {
		case slots <- struct{}{}:
			go func() {
				s := &stream{Conn: conn}
				c.serve(ctx, s)
				s.interrupt()
				conn.Close() // before the slot is free, so that goroutines stay bounded
				<-slots
			}()
		default:
			conn.Close()
		}
	}
}

func (c *Client) serve(ctx context.Context, s *stream) {
	var req request
	err := s.receive(&req, 2048)
	network := c.network.Load()
	if err != nil || len(req.Name) > maxName {
		return
	}
	switch {
	case req.Op == opResolve:
		var r reply
		if network != nil {
			r.Ports, r.Allowed = (*network).Resolve(ctx, req.Name)
			r.Ports = r.Ports[:min(len(r.Ports), maxPorts)]
		}
		_ = s.send(appendMessage(nil, r))
	case req.Op == opConnect && network != nil:
		(*network).Connect(ctx, req.Name, req.Port, s)
	}
}
