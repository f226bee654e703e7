package mcpgateway

import (
	"bytes"
	"context"
	"io"
	"os/exec"
	"sync"
	"sync/atomic"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/creto-systems/creto/internal/redact"
	"github.com/creto-systems/creto/oversight/mcpgate"
)

// maxLogLine is the longest line of a stdio server that is logged.
const maxLogLine = 16 << 10

// process is the transport and connection of a stdio server. It logs the server's other output, without
// secrets, until the server gets a user's data. That shows why a server does not start.
type process struct {
	mcp.Connection
	command *exec.Cmd
	secrets redact.Secrets
	keys    []string
	stderr  io.Writer // can be nil
	logf    func(string, ...any)

	hasUserData atomic.Bool
	withheld    sync.Once
	lines       lineWriter
}

func (p *process) Connect(ctx context.Context) (_ mcp.Connection, err error) {
	p.lines.write, p.command.Stderr = p.logLine, &p.lines
	transport := &mcpgate.Process{Command: p.command, Logf: p.logf, Quote: p.loggable}
	if p.Connection, err = transport.Connect(ctx); err != nil {
		return nil, err
	}
	return p, nil
}

func (p *process) Read(ctx context.Context) (jsonrpc.Message, error) {
	msg, err := p.Connection.Read(ctx)
	return withoutSecrets(msg, func() redact.Secrets { return p.secrets }, p.keys), err
}

func (p *process) Write(ctx context.Context, msg jsonrpc.Message) error {
	if hasUserData(msg) {
		p.hasUserData.Store(true)
	}
	return p.Connection.Write(ctx, msg)
}

func (p *process) Close() error {
	defer p.lines.flush()
	return p.Connection.Close()
}

// loggable returns what may be logged of the server's output, which can be nothing.
func (p *process) loggable(text []byte) []byte {
	if !p.hasUserData.Load() {
		return p.secrets.Bytes(text)
	}
	p.withheld.Do(func() {
		p.logf("the server's output is not logged after its first call, because it can quote arguments; to keep it, redirect it in the server's command")
	})
	return nil
}

func (p *process) logLine(line []byte) {
	if line = p.loggable(line); line != nil && p.stderr != nil {
		_, _ = p.stderr.Write(append(line, '\n')) // nothing else could report the error
	}
}

// lineWriter passes on whole lines, so that no secret is split between two writes.
type lineWriter struct {
	write func(line []byte)

	mu      sync.Mutex
	line    []byte
	tooLong bool
}

func (w *lineWriter) Write(text []byte) (int, error) {
	for part := range bytes.Lines(text) {
		part, ends := bytes.CutSuffix(part, []byte("\n"))
		w.mu.Lock()
		if w.tooLong = w.tooLong || len(w.line)+len(part) > maxLogLine; w.tooLong {
			w.line = append(w.line[:0], "(a long line is omitted)"...)
		} else {
			w.line = append(w.line, part...)
		}
		w.mu.Unlock()
		if ends {
			w.flush()
		}
	}
	return len(text), nil
}

func (w *lineWriter) flush() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.line) > 0 {
		w.write(w.line)
	}
	w.line, w.tooLong = w.line[:0], false
}
