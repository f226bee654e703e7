package daemon

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/guest"
	"github.com/creto-systems/creto/sandbox/kind"
)

const (
	// maxProcesses is how many commands of a sandbox the node holds, running or ended.
	maxProcesses = guest.MaxCommands
	// maxForgotten is how many more process IDs it remembers, so that a late retry starts nothing.
	maxForgotten = 1024
	// maxListedCommand is how many bytes of each command it keeps for ListProcesses.
	maxListedCommand = 4 << 10

	sigkill = 9
)

// A process is one command of a sandbox.
type process struct {
	id      string
	command nhi.Digest
	in      input
	out     output

	started chan struct{} // closed when guest or err is set
	guest   *guest.Process
	info    *cretov1.SandboxProcess // the fields that never change
	err     error
}

// A processTable holds a sandbox's commands.
type processTable struct {
	mu        sync.Mutex
	list      []*process // oldest first
	forgotten []string
	backlog   atomic.Int64 // see maxBacklog
}

func noProcess(id string) error {
	return reasonError(codes.NotFound, "no_process", "process %q does not exist, or ended and was dropped for newer ones", id)
}

func (t *processTable) find(id string) *process {
	if i := slices.IndexFunc(t.list, func(p *process) bool { return p.id == id }); i >= 0 {
		return t.list[i]
	}
	return nil
}

// get returns a process once it has started.
func (t *processTable) get(ctx context.Context, id string) (*process, error) {
	t.mu.Lock()
	p := t.find(id)
	t.mu.Unlock()
	if p == nil {
		return nil, noProcess(id)
	}
	select {
	case <-p.started:
		return p, p.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// started returns the commands that have started, oldest first.
func (t *processTable) started() []*process {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(t.list), func(p *process) bool { return !isClosed(p.started) })
}

// add returns a new process, or nil if the same command already has the ID.
func (t *processTable) add(id string, command nhi.Digest) (*process, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch p := t.find(id); {
	case p != nil && p.command != command:
		return nil, status.Errorf(codes.AlreadyExists, "process ID %q belongs to another command; choose a new ID", id)
	case p != nil:
		return nil, nil
	case slices.Contains(t.forgotten, id):
		return nil, noProcess(id)
	case len(t.list) >= maxProcesses && !t.evict():
		return nil, reasonError(codes.FailedPrecondition, guest.ProcessLimit, "%d commands are already running; wait for one to end", maxProcesses)
	}
	p := &process{id: id, command: command, out: output{backlog: &t.backlog}, started: make(chan struct{})}
	t.list = append(t.list, p)
	return p, nil
}

// evict drops the oldest command whose output was read to its end, or else the oldest that has ended.
func (t *processTable) evict() bool {
	victim := -1
	for i, p := range t.list {
		_, ended, delivered := p.out.progress()
		if delivered {
			victim = i
			break
		}
		if ended && victim < 0 {
			victim = i
		}
	}
	if victim < 0 {
		return false
	}
	t.forgotten = append(t.forgotten[max(0, len(t.forgotten)+1-maxForgotten):], t.list[victim].id)
	t.list[victim].out.releaseBacklog()
	t.list = slices.Delete(t.list, victim, victim+1)
	return true
}

func (t *processTable) remove(p *process) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.list = slices.DeleteFunc(t.list, func(q *process) bool { return q == p })
}

// startProcess starts a command unless its ID is known.
func (s *session) startProcess(ctx context.Context, r *cretov1.StartProcessRequest) (*process, error) {
	command, err := s.command(r)
	if err != nil {
		return nil, err
	}
	p, err := s.processes.add(r.GetProcessId(), kind.CommandDigest(command.Args))
	if err != nil {
		return nil, err
	}
	if p == nil {
		return s.processes.get(ctx, r.GetProcessId())
	}
	defer close(p.started)
	s.noteClone(command)
	command.Stdout, command.Stderr = s.countOutput(p.out.stream(s.alive, false)), s.countOutput(p.out.stream(s.alive, true))
	if p.guest, p.err = s.startCommand(p.id, command); p.err != nil {
		s.processes.remove(p)
		return nil, p.err
	}
	p.in.pending, p.in.accepted, p.in.closed = r.GetStdin(), uint64(len(r.GetStdin())), !r.GetKeepStdin()
	s.transfers.uploaded.Add(uint64(len(r.GetStdin())))
	go p.in.copyTo(p.guest.Stdin)
	p.info = &cretov1.SandboxProcess{
		ProcessId: p.id, Command: abbreviate(command.Args), Daemon: r.GetDaemon(), Terminal: command.Terminal != nil, StartedNs: time.Now().UnixNano(),
	}
	go func() {
		if !p.info.GetDaemon() {
			s.countCalls(1)
			defer s.countCalls(-1)
		}
		p.wait(s.alive, milliseconds(r.GetTimeoutMs()))
	}()
	return p, nil
}

// startCommand starts a command and records it, unless it certainly did not run. It does not depend
// on the caller, whose stream may break.
func (s *session) startCommand(id string, command guest.Command) (*guest.Process, error) {
	s.starting.RLock()
	defer s.starting.RUnlock()
	if err := s.alive.Err(); err != nil {
		return nil, err
	}
	report, err := s.authorizeCommand(command.Args)
	if err != nil {
		return nil, err
	}
	p, err := s.instance.guest.Start(s.alive, command)
	_, refused := errors.AsType[*guest.Error](err)
	if !refused {
		s.recordCommand(id, command.Args)
	}
	if err == nil || refused { // otherwise the outcome is unknown
		report(!refused)
	}
	return p, err
}

// command checks a request. Its errors quote no argument or value, which may be secret.
func (s *session) command(r *cretov1.StartProcessRequest) (guest.Command, error) {
	if slices.ContainsFunc(r.GetCommand(), hasNUL) {
		return guest.Command{}, errNUL
	}
	return guest.Command{
		Args: r.GetCommand(), Env: slices.Concat(s.env, s.variables.pairs(), envPairs(r.GetEnv())),
		Dir: r.GetDirectory(), Terminal: terminal(r.GetTerminal()),
	}, checkVariables(r.GetEnv())
}

// abbreviate copies the first maxListedCommand bytes of a command.
func abbreviate(args []string) (short []string) {
	left := maxListedCommand
	for i := 0; i < len(args) && left > 0; i++ {
		short = append(short, strings.Clone(strings.ToValidUTF8(args[i][:min(len(args[i]), left)], "")))
		left -= len(args[i]) + 1
	}
	return short
}

func (p *process) describe() *cretov1.SandboxProcess {
	info := proto.CloneOf(p.info)
	p.in.describe(info)
	p.out.describe(info)
	return info
}

func terminal(size *cretov1.TerminalSize) *guest.Terminal {
	if size == nil {
		return nil
	}
	return &guest.Terminal{Rows: uint16(size.GetRows()), Columns: uint16(size.GetColumns())}
}

// wait enforces the command's timeout, and closes its streams when it or its sandbox has ended.
func (p *process) wait(ctx context.Context, timeout time.Duration) {
	var killed atomic.Bool
	if timeout > 0 {
		defer time.AfterFunc(timeout, func() {
			killed.Store(true)
			_ = p.guest.Signal(ctx, sigkill) // fails only if the sandbox has ended
		}).Stop()
	}
	// The end of the sandbox closes its channel. Waiting for that keeps the output that is in transit.
	code, err := p.guest.Wait(context.WithoutCancel(ctx))
	p.in.abort()
	if err != nil || ctx.Err() != nil {
		p.out.close(nil)
		return
	}
	// A command may have exited in time while its output was waiting to be read.
	p.out.close(&exit{code: int32(code), timedOut: killed.Load() && code == 128+sigkill})
}
