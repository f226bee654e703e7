package creto

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// MaxCapturedOutput is the most that Sandbox.Run keeps of each output stream.
const MaxCapturedOutput = 32 << 20

const (
	outputWaitMs = 20_000
	killTimeout  = 5 * time.Second
)

// Command is a program to run in a sandbox.
type Command struct {
	Args    []string          // the program, which is looked up in PATH, and its arguments
	Env     map[string]string // added to the sandbox's environment
	Dir     string            // default: the sandbox's working directory
	Timeout time.Duration     // kills the command with ErrCommandTimeout; 0 means no limit

	// Stdin is read in another goroutine. A Read that blocks can outlast the command. Nil is empty.
	Stdin io.Reader
	// Stdout and Stderr are written from one goroutine. Nil discards the output.
	Stdout, Stderr io.Writer
	// Terminal runs the command on a terminal of this size. All output then goes to Stdout.
	Terminal *cretov1.TerminalSize
	// Daemon lets the sandbox reach its idle timeout while the command runs and nobody reads its
	// output. Use it with StartDetached.
	Daemon bool
}

// Process is a command that was started in a sandbox. It is safe for concurrent use.
type Process struct {
	sandbox     *Sandbox
	id          string
	offset      uint64 // of the next output
	inputOffset uint64 // where this client's input begins
	attached    bool   // another caller started the command, so this one does not kill it

	done chan struct{}
	code int
	err  error
}

// CommandResult is the exit code and the output of a command.
type CommandResult struct {
	ExitCode       int
	Stdout, Stderr []byte
}

// Run is like Exec, but captures the output in place of c.Stdout and c.Stderr. It kills a command
// that writes more than MaxCapturedOutput, with ErrOutputLimit. With an error, the result has the
// output so far.
func (s *Sandbox) Run(ctx context.Context, c Command) (*CommandResult, error) {
	var stdout, stderr capture
	c.Stdout, c.Stderr = &stdout, &stderr
	code, err := s.Exec(ctx, c)
	return &CommandResult{ExitCode: code, Stdout: stdout.data.Bytes(), Stderr: stderr.data.Bytes()}, err
}

type capture struct{ data bytes.Buffer }

func (c *capture) Write(p []byte) (int, error) {
	if c.data.Len()+len(p) > MaxCapturedOutput {
		return 0, &SandboxError{Reason: ErrOutputLimit, Message: fmt.Sprintf("more than %d MiB of output to capture", MaxCapturedOutput>>20)}
	}
	return c.data.Write(p)
}

// Exec starts a command and waits for it. See Start and Process.Wait.
func (s *Sandbox) Exec(ctx context.Context, c Command) (exitCode int, err error) {
	var waitMs uint32
	if c.Stdin == nil {
		waitMs = outputWaitMs // saves a round trip
	}
	p, err := s.start(ctx, &c, waitMs)
	if err != nil {
		return -1, err
	}
	return p.Wait()
}

// Start starts a command and streams its input and output in the background. The command is killed
// if ctx ends, or if reading c.Stdin or writing its output fails.
func (s *Sandbox) Start(ctx context.Context, c Command) (*Process, error) { return s.start(ctx, &c, 0) }

func (s *Sandbox) start(ctx context.Context, c *Command, waitMs uint32) (*Process, error) {
	p, first, err := s.launch(ctx, c, waitMs)
	if err == nil {
		p.stream(ctx, c, first)
	}
	return p, err
}

// StartDetached starts a command that outlives ctx, and returns its ID for AttachProcess. Its
// streams must be nil. The command has no input, and blocks at 64 MiB of unread output per sandbox.
func (s *Sandbox) StartDetached(ctx context.Context, c Command) (id string, err error) {
	if c.Stdin != nil || c.Stdout != nil || c.Stderr != nil {
		return "", errors.New("start command: a detached command has no streams; read its output with AttachProcess")
	}
	p, _, err := s.launch(ctx, &c, 0)
	if err != nil {
		return "", err
	}
	return p.id, nil
}

// Processes returns up to 128 running and ended commands, oldest first.
func (s *Sandbox) Processes(ctx context.Context) ([]*cretov1.SandboxProcess, error) {
	resp, err := s.api.workspace.ListProcesses(ctx, &cretov1.ListProcessesRequest{Tenant: s.api.tenant[:], Claim: s.id})
	return resp.GetProcesses(), sandboxError(err)
}

// AttachProcess streams a command's unread output, also for up to 10 minutes after the sandbox has
// ended. A command can have one reader at a time. A nil stdin leaves its input as it is. If ctx
// ends, the command keeps running.
func (s *Sandbox) AttachProcess(ctx context.Context, id string, stdin io.Reader, stdout, stderr io.Writer) (*Process, error) {
	list, err := s.Processes(ctx)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(list, func(p *cretov1.SandboxProcess) bool { return p.GetProcessId() == id })
	if i < 0 {
		return nil, &SandboxError{Reason: ErrNoProcess, Message: fmt.Sprintf("sandbox %d has no process %q", s.id, id)}
	}
	p := &Process{sandbox: s, id: id, inputOffset: list[i].GetInputOffset(), attached: true, done: make(chan struct{})}
	p.stream(ctx, &Command{Stdin: stdin, Stdout: stdout, Stderr: stderr}, &cretov1.ProcessOutput{NextOffset: list[i].GetOutputOffset()})
	return p, nil
}

// SignalProcess is Process.Signal for a command's ID.
func (s *Sandbox) SignalProcess(ctx context.Context, id string, signal syscall.Signal) error {
	return (&Process{sandbox: s, id: id}).Signal(ctx, signal)
}

// launch starts a command and returns its first output.
func (s *Sandbox) launch(ctx context.Context, c *Command, waitMs uint32) (*Process, *cretov1.ProcessOutput, error) {
	timeout, err := inUnits("timeout", c.Timeout, maxSandboxTime, time.Millisecond)
	if err != nil {
		return nil, nil, fmt.Errorf("start command: %w", err)
	}
	p := &Process{sandbox: s, id: rand.Text(), done: make(chan struct{})}
	first, err := s.api.processes.StartProcess(ctx, &cretov1.StartProcessRequest{
		Tenant: s.api.tenant[:], Claim: s.id, ProcessId: p.id, Command: c.Args, Env: c.Env, Directory: c.Dir,
		Terminal: c.Terminal, KeepStdin: c.Stdin != nil, TimeoutMs: timeout, WaitMs: waitMs, Daemon: c.Daemon,
	})
	if err != nil {
		if ctx.Err() != nil || Unavailable(err) { // the command may have started
			p.kill(ctx)
		}
		return nil, nil, cmp.Or(ctx.Err(), sandboxError(err))
	}
	return p, first, nil
}

// ID returns the command's ID, which is unique in its sandbox.
func (p *Process) ID() string { return p.id }

// stream copies the command's input and output in the background.
func (p *Process) stream(ctx context.Context, c *Command, first *cretov1.ProcessOutput) {
	streams, stop := context.WithCancelCause(ctx)
	if c.Stdin != nil && !first.GetExited() {
		go func() {
			if err := p.copyInput(streams, c.Stdin); err != nil {
				stop(err)
			}
		}()
	}
	go func() {
		defer close(p.done)
		defer stop(nil)
		last, err := p.copyOutput(streams, c, first)
		if err != nil {
			p.code, p.err = -1, cmp.Or(ctx.Err(), context.Cause(streams), err)
			if !p.attached {
				p.kill(ctx)
			}
			return
		}
		p.code = int(last.GetExitCode())
		if last.GetTimedOut() {
			limit := c.Timeout.String()
			if p.attached {
				limit = "its timeout"
			}
			p.err = &SandboxError{Reason: ErrCommandTimeout, Message: "the command was killed after " + limit}
		}
	}()
}

// copyOutput writes out and all later output, and returns the last response.
func (p *Process) copyOutput(ctx context.Context, c *Command, out *cretov1.ProcessOutput) (*cretov1.ProcessOutput, error) {
	for {
		p.offset = out.GetNextOffset()
		if err := cmp.Or(writeOutput(c.Stdout, out.GetStdout()), writeOutput(c.Stderr, out.GetStderr())); err != nil || out.GetExited() {
			return out, err
		}
		var err error
		out, err = p.sandbox.api.processes.ReadProcess(ctx, &cretov1.ReadProcessRequest{
			Tenant: p.sandbox.api.tenant[:], Claim: p.sandbox.id, ProcessId: p.id, Offset: p.offset, WaitMs: outputWaitMs,
		})
		if err != nil {
			return nil, sandboxError(err)
		}
	}
}

func writeOutput(w io.Writer, data []byte) error {
	if w == nil || len(data) == 0 {
		return nil
	}
	_, err := w.Write(data)
	return err
}

// copyInput sends r to the command until either ends.
func (p *Process) copyInput(ctx context.Context, r io.Reader) error {
	buf := make([]byte, sandboxChunk)
	for offset := p.inputOffset; ctx.Err() == nil; {
		n, err := r.Read(buf)
		eof := err == io.EOF
		if err != nil && !eof {
			return fmt.Errorf("read standard input: %w", err)
		}
		for start, end := offset, offset+uint64(n); offset < end || eof; {
			resp, err := p.sandbox.api.processes.WriteProcess(ctx, &cretov1.WriteProcessRequest{
				Tenant: p.sandbox.api.tenant[:], Claim: p.sandbox.id, ProcessId: p.id, Offset: offset, Data: buf[offset-start : n], Close: eof,
			})
			if code := status.Code(err); code == codes.NotFound || code == codes.FailedPrecondition || resp.GetClosed() {
				return nil // copyOutput reports how the command or the sandbox ended
			}
			if err != nil {
				return sandboxError(err)
			}
			if resp.GetNextOffset() < offset || resp.GetNextOffset() > end {
				return errors.New("write standard input: the node returned an invalid offset")
			}
			if offset = resp.GetNextOffset(); eof && offset == end {
				return nil
			}
		}
	}
	return nil
}

// kill ends a command that nobody reads any more, and discards its output so that the node can
// forget it. If that fails, the command ends with its sandbox.
func (p *Process) kill(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), killTimeout)
	defer cancel()
	if p.Signal(ctx, syscall.SIGKILL) == nil {
		_, _ = p.copyOutput(ctx, &Command{}, &cretov1.ProcessOutput{NextOffset: p.offset})
	}
}

// Wait returns when the command has ended and its output is written. The exit code is 128 plus the
// signal's number if a signal ended the command, and -1 if it is unknown. A nonzero exit code is
// not an error.
func (p *Process) Wait() (exitCode int, err error) {
	<-p.done
	return p.code, p.err
}

// Signal sends a signal to the command's process group. It uses Linux's signal numbers.
func (p *Process) Signal(ctx context.Context, signal syscall.Signal) error {
	return p.control(ctx, uint32(signal), nil)
}

// Resize changes the size of the command's terminal.
func (p *Process) Resize(ctx context.Context, size *cretov1.TerminalSize) error {
	return p.control(ctx, 0, size)
}

func (p *Process) control(ctx context.Context, signal uint32, size *cretov1.TerminalSize) error {
	_, err := p.sandbox.api.processes.SignalProcess(ctx, &cretov1.SignalProcessRequest{
		Tenant: p.sandbox.api.tenant[:], Claim: p.sandbox.id, ProcessId: p.id, Signal: signal, Terminal: size,
	})
	return sandboxError(err)
}
