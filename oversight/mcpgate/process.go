package mcpgate

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"
)

const (
	// MaxMessage is above the SDK's default, because results can contain whole media files.
	MaxMessage = 128 << 20
	// exitGrace is how long a server has to exit after its input ends, and again after SIGTERM.
	exitGrace = 5 * time.Second
)

// Process is the transport of a stdio server. Unlike the SDK's CommandTransport, it logs and skips
// output that is not JSON-RPC, such as a greeting, and delivers all that the server wrote before it exited.
type Process struct {
	Command *exec.Cmd
	Logf    func(format string, args ...any)
	// Quote, if set, returns what to log of skipped output. That can be nothing.
	Quote func(text []byte) []byte
}

// Connect starts the server.
func (p *Process) Connect(context.Context) (mcp.Connection, error) {
	// Wait would close a pipe from StdoutPipe before it is drained.
	stdout, childStdout, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer childStdout.Close()
	p.Command.Stdout, p.Command.WaitDelay = childStdout, time.Second
	stdin, err := p.Command.StdinPipe()
	if err == nil {
		err = p.Command.Start()
	}
	if err != nil {
		return nil, errors.Join(err, stdout.Close())
	}
	c := &processConn{cmd: p.Command, stdin: stdin, stdout: stdout, messages: make(chan jsonrpc.Message), drained: make(chan struct{}), closed: make(chan struct{})}
	c.close = sync.OnceValue(c.stop)
	go func() {
		defer close(c.drained)
		c.readErr = scanMessages(stdout, p.skip, func(msg jsonrpc.Message) {
			select {
			case c.messages <- msg:
			case <-c.closed:
			}
		})
	}()
	return c, nil
}

type processConn struct {
	cmd      *exec.Cmd
	stdout   io.Closer
	messages chan jsonrpc.Message
	drained  chan struct{} // closed after readErr is set
	readErr  error
	closed   chan struct{}
	close    func() error

	writing sync.Mutex
	stdin   io.WriteCloser
}

func (c *processConn) SessionID() string { return "" }
func (c *processConn) Close() error      { return c.close() }

func (c *processConn) Read(ctx context.Context) (jsonrpc.Message, error) {
	select {
	case msg := <-c.messages:
		return msg, nil
	case <-c.drained:
		return nil, c.readErr
	case <-c.closed:
		return nil, io.EOF
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (c *processConn) Write(ctx context.Context, msg jsonrpc.Message) error {
	line, err := encodeMessage(msg)
	if err != nil {
		return err
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	_, err = c.stdin.Write(append(line, '\n'))
	return err
}

// stop ends the server's input, then signals it until it exits, and returns its exit status.
func (c *processConn) stop() error {
	_ = c.stdin.Close() // the server may have exited
	terminate := time.AfterFunc(exitGrace, func() { _ = c.cmd.Process.Signal(syscall.SIGTERM) })
	kill := time.AfterFunc(2*exitGrace, func() { _ = c.cmd.Process.Kill() })
	err := c.cmd.Wait()
	terminate.Stop()
	kill.Stop()
	select {
	case <-c.drained:
	case <-time.After(time.Second): // a child of the server has the pipe, or nobody reads
	}
	close(c.closed)
	_ = c.stdout.Close()
	return err
}

// skip logs output that is not a message.
func (p *Process) skip(text []byte) {
	if len(text) > 0 && p.Quote != nil {
		text = p.Quote(text)
	}
	if len(text) > 0 {
		p.Logf("the server's standard output must contain only JSON-RPC messages with IDs; skipped %.500q", text)
	}
}

// scanMessages passes on a server's messages and skips its other lines. It returns io.EOF at the end.
func scanMessages(r io.Reader, skip func([]byte), deliver func(jsonrpc.Message)) error {
	lines := bufio.NewScanner(r)
	lines.Buffer(make([]byte, 64<<10), MaxMessage)
	var indented []byte // the start of a message that is printed on several lines
	for lines.Scan() {
		line := lines.Bytes()
		messages := decodeLine(line)
		switch {
		case messages != nil:
			skip(indented)
			indented = nil
		case string(line) == "}" && indented != nil:
			if messages = decodeLine(append(indented, '}')); messages == nil {
				skip(indented)
			}
			indented = nil
		case string(line) == "{":
			skip(indented)
			indented = []byte("{")
		case indented != nil && len(indented)+len(line) <= MaxMessage:
			indented = append(indented, line...)
		default:
			skip(bytes.TrimSpace(line))
		}
		for _, msg := range messages {
			deliver(msg)
		}
	}
	skip(indented)
	if err := lines.Err(); err != nil && !errors.Is(err, os.ErrClosed) {
		return fmt.Errorf("read a line of up to %d MiB: %w", MaxMessage>>20, err)
	}
	return io.EOF
}

// decodeLine returns a line's message or batch, or nil.
func decodeLine(line []byte) (messages []jsonrpc.Message) {
	batch := []json.RawMessage{line}
	if bytes.HasPrefix(line, []byte("[")) {
		batch = nil
		_ = json.Unmarshal(line, &batch) // other text can start with a bracket
	}
	for _, text := range batch {
		if msg, err := jsonrpc.DecodeMessage(bytes.Clone(text)); err == nil {
			messages = append(messages, msg)
		}
	}
	return messages
}
