// Package run takes a run of "creto run --sandbox" from its start to its end: it creates the sandbox,
// fills it, runs the program, and waits until the node has delivered and saved the work.
package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	// AbandonedAfter is how long a node keeps a job's run without a call from this command.
	AbandonedAfter = 3 * time.Minute
	// lastDeliveryTime leaves most of a token's last minutes for the download and the evidence.
	lastDeliveryTime = time.Minute
	queueStep        = 50 * time.Second // the longest that one request can wait for a place
	reportTime       = 2 * time.Second  // short, because a CI runner soon kills a job that it has interrupted
)

// Config describes a run.
type Config struct {
	Options creto.SandboxOptions
	Command creto.Command
	Program Program
	Task    Task
	Timeout time.Duration // of the clone, the upload and the program together

	Repo, Upload, Download string          // each can be empty
	NotUploaded            map[string]bool // the paths in Upload to leave out
	CloneHints             []string        // for a clone that fails
}

// Delivers reports whether the node pushes for the run.
func (c *Config) Delivers() bool { return c.Task.Waits() && c.Repo != "" }

// A Program configures itself in the sandbox.
type Program interface {
	// DescribeTask names the file with the task, and the branch that the node pushes. Either can be empty.
	DescribeTask(file, branch string)
	Install(context.Context, *creto.Sandbox) error
}

// A Caller has the credentials and the terminal of whoever starts a run.
type Caller interface {
	// Create leaves no sandbox behind if ctx ends.
	Create(context.Context, creto.SandboxOptions) (*creto.Sandbox, error)
	// Kill ends a sandbox even if ctx has ended.
	Kill(context.Context, *creto.Sandbox) (*cretov1.Sandbox, error)
	// Execute runs the program. It writes all of its output to the command's Stdout, or else returns it.
	Execute(context.Context, *creto.Sandbox, creto.Command) (code int, output string, _ error)
	// GuardToken returns a context that ends in time to deliver the work, if the token cannot be renewed.
	// Its cause then matches ErrTokenEnding.
	GuardToken(_ context.Context, hasEnded func() bool) (_ context.Context, stop func())
	// LoginRefused reports whether the identity provider has refused the caller's login.
	LoginRefused() bool
	// ReadRun uses the newest login, which can read a run that it cannot reach.
	ReadRun(ctx context.Context, id uint64) (*cretov1.Run, error)
}

// A Runner starts runs.
type Runner struct {
	Client    *creto.Client
	Sandboxes *creto.Sandboxes
	Caller    Caller
	// Progress is called from several goroutines.
	Progress func(Event)
	// GitOutput gets the messages of git, which are untrusted.
	GitOutput io.Writer
	// Skipped is called for each special file that the upload or the download leaves out.
	Skipped func(name string)
}

// An Event is news for the user.
type Event struct {
	Text    string // can have text from the sandbox or the git host
	Err     error  // completes the text, unless it is nil
	Urgent  bool   // it comes while the program runs, and asks the user to act
	Started uint64 // the run's ID, in the event that announces it
}

// A Result is what became of a run.
type Result struct {
	ID        uint64
	Sandbox   *cretov1.Sandbox           // nil if it could not be read
	Record    *cretov1.Run               // nil if the run's end is unknown
	Delivered *cretov1.FinishRunResponse // nil unless the node has delivered the work
	// ProgramStarted also means that the node saves the work.
	ProgramStarted bool
	Downloaded     bool
	// Failures are in their order. The first is why the run has failed.
	Failures []error
}

// A run is the state of one call of Run.
type run struct {
	*Runner
	*Config
	Result
	tenant   nhi.ID
	deadline time.Time // when the timeout ends
	output   outputTail
	gone     *GoneError // nil while the caller can reach the sandbox
}

// Run returns an error only if no sandbox was created. If ctx ends, it ends the run. It reads cfg.Command
// after Program.Install, which can add arguments.
func (runner *Runner) Run(ctx context.Context, cfg *Config) (*Result, error) {
	r := &run{Runner: runner, Config: cfg, tenant: runner.Sandboxes.Tenant()}
	s, err := r.queue(ctx)
	if err != nil {
		return nil, err
	}
	r.Sandboxes.WaitForCluster() // until now, the address could be wrong
	r.ID = s.ID()
	r.Progress(Event{Text: fmt.Sprint("creto: run ", r.ID), Started: r.ID})
	r.Command.Env["CRETO_RUN_ID"] = fmt.Sprint(r.ID)
	if r.Prints() && r.Command.Stdout != nil {
		r.Command.Stdout = io.MultiWriter(r.Command.Stdout, &r.output)
	}
	requests := &requestWatcher{Runner: runner, sandbox: s, delivers: r.Delivers()}
	watching, stop := context.WithCancel(context.WithoutCancel(ctx))
	var watcher sync.WaitGroup
	watcher.Go(func() { requests.watch(watching) })
	watcher.Go(func() { keepAlive(watching, s) })
	cause := r.work(ctx, s)
	if cause != "" {
		r.reportFailure(ctx, cause)
	}
	if r.gone != nil {
		r.Record = r.gone.Record
	} else if r.Sandbox, err = r.end(ctx, s, cause); err == nil {
		r.Record = r.awaitEnd(ctx)
	}
	if r.Sandbox.GetSession().GetEndedNs() == 0 && r.Record != nil {
		r.Sandbox = r.Record.GetSandbox()
	}
	stop()
	watcher.Wait()
	r.fail(err)
	return &r.Result, nil
}

func (runner *Runner) infof(format string, args ...any) {
	runner.Progress(Event{Text: fmt.Sprintf(format, args...)})
}

// fail ignores nil.
func (r *run) fail(err error) {
	if err != nil {
		r.Failures = append(r.Failures, err)
	}
}

// reportFailure lets the run's record say why it failed. If the call fails,
// the record has only the last exit code.
func (r *run) reportFailure(ctx context.Context, cause string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTime)
	defer cancel()
	_, _ = cretov1.NewRunDeliveryServiceClient(r.Client).FailRun(ctx, &cretov1.FailRunRequest{Tenant: r.tenant[:], Claim: r.ID, Cause: cause})
}

// end kills the sandbox. It outlasts a lost connection, except after an interrupt or the timeout.
func (r *run) end(ctx context.Context, s *creto.Sandbox, cause string) (*cretov1.Sandbox, error) {
	if cause != runspec.TimedOut {
		if info, err := s.Kill(ctx); err == nil {
			return info, nil
		}
	}
	return r.Caller.Kill(ctx, s)
}

// keepAlive tells the node that this command is there, also while its output is blocked.
func keepAlive(ctx context.Context, s *creto.Sandbox) {
	for ctxtime.Sleep(ctx, AbandonedAfter/6) == nil {
		_, _ = s.Dir(ctx) // the command's other calls report a failure
	}
}

// queue starts the sandbox. With --wait, it waits for a place for as long as the run may take.
func (r *run) queue(ctx context.Context) (*creto.Sandbox, error) {
	if !r.Task.Waits() {
		return r.create(ctx)
	}
	announce := time.AfterFunc(5*time.Second, func() { r.infof("creto: waiting for a free place, for up to %s", r.Timeout) })
	defer announce.Stop()
	for deadline := time.Now().Add(r.Timeout); ; {
		asked := time.Now()
		r.Options.Wait = min(time.Until(deadline), queueStep)
		s, err := r.create(ctx)
		// A refusal that comes at once, such as for the lack of any node, would not change.
		if !errors.Is(err, creto.ErrNoCapacity) || time.Since(asked) < r.Options.Wait/2 || time.Until(deadline) < time.Second {
			return s, err
		}
		r.Sandboxes.WaitForCluster()
	}
}

// create starts the sandbox. A program other than Claude Code also runs on a node without a gateway.
func (r *run) create(ctx context.Context) (*creto.Sandbox, error) {
	s, err := r.Caller.Create(ctx, r.Options)
	if !errors.Is(err, creto.ErrStartFailed) || !strings.Contains(err.Error(), runspec.NoGateway) || r.Options.HookClient != "" {
		return s, err
	}
	r.infof("warning: %s, so this run cannot call models", runspec.NoGateway)
	r.Options.Secrets = slices.DeleteFunc(r.Options.Secrets, func(name string) bool { return name == kind.InferenceSecret })
	return r.Caller.Create(ctx, r.Options)
}

// work does everything that needs the running sandbox. It returns the cause of a failure that the
// program's exit code does not show, or "".
func (r *run) work(ctx context.Context, s *creto.Sandbox) (cause string) {
	guarded, stopGuard := r.Caller.GuardToken(ctx, func() bool { return r.readEnded(ctx) != nil })
	defer stopGuard()
	limited, cancel := context.WithCancel(guarded)
	defer cancel()
	defer time.AfterFunc(r.Timeout, cancel).Stop()
	r.deadline = time.Now().Add(r.Timeout)
	err := r.prepare(limited, s)
	if r.ProgramStarted = err == nil; r.ProgramStarted {
		err = r.execute(limited, s)
	}
	if _, exited := errors.AsType[ExitError](err); exited { // the node kills the program before it ends an abandoned run
		if _, gone := s.Dir(limited); errors.Is(gone, creto.ErrSandboxIdle) {
			err = gone
		}
	}
	if err != nil && ctx.Err() == nil && (errors.Is(err, creto.ErrSandboxIdle) || tokenFailure(guarded) != nil || r.Caller.LoginRefused()) {
		if r.gone = r.findGone(ctx, s); r.gone != nil {
			r.gone.TokenFailure = tokenFailure(guarded)
			r.fail(r.gone)
			return ""
		}
	}
	ended := errors.Is(err, creto.ErrSandboxKilled)
	switch {
	case err != nil && tokenFailure(guarded) != nil:
		cause, err = runspec.Interrupted, tokenFailure(guarded)
	case err != nil && limited.Err() != nil && ctx.Err() == nil:
		cause = runspec.TimedOut
		err = &creto.SandboxError{Reason: creto.ErrCommandTimeout, Message: "the run was stopped after " + r.Timeout.String()}
	case errors.Is(err, creto.ErrSandboxKilled):
		err = fmt.Errorf("%w: %v", ErrStopped, err)
	case couldNotStart(err): // the node would report the exit code of the preparation
		cause = runspec.NotStarted
	}
	r.fail(err)
	if err != nil && ctx.Err() != nil {
		return runspec.Interrupted
	}
	if !r.ProgramStarted {
		return cmp.Or(cause, runspec.NotStarted)
	}
	if r.Delivers() && !ended {
		if err := r.deliver(ctx, guarded, s, err == nil); err != nil {
			cause = cmp.Or(cause, runspec.Undelivered)
			r.fail(err)
		}
	}
	if r.Download != "" && (len(r.Failures) == 0 || ctx.Err() == nil) {
		r.fail(r.downloadDir(ctx, s))
	}
	return cause
}

// couldNotStart reports whether a program or its working directory is missing or unusable.
func couldNotStart(err error) bool {
	return errors.Is(err, creto.ErrNoProgram) || errors.Is(err, creto.ErrNoFile) || errors.Is(err, creto.ErrFile)
}

func (r *run) execute(ctx context.Context, s *creto.Sandbox) error {
	code, output, err := r.Caller.Execute(ctx, s, r.Command)
	if output != "" {
		r.output = outputTail(output)
	}
	if err == nil && code != 0 {
		return ExitError(code)
	}
	return err
}

// deliver waits for the node's delivery for as long as the run's deadline and its token allow.
func (r *run) deliver(ctx, guarded context.Context, s *creto.Sandbox, succeeded bool) error {
	if tokenFailure(guarded) != nil {
		ctx, cancel := context.WithTimeout(ctx, lastDeliveryTime)
		defer cancel()
		return r.finishTask(ctx, s, succeeded, 0)
	}
	err := r.finishTask(guarded, s, succeeded, time.Until(r.deadline))
	if err != nil && tokenFailure(guarded) != nil {
		return tokenFailure(guarded)
	}
	return err
}

// prepare fills the working directory and configures the program.
func (r *run) prepare(ctx context.Context, s *creto.Sandbox) error {
	if r.Repo != "" {
		if err := r.checkOut(ctx, s); err != nil {
			return err
		}
	}
	if r.Upload != "" {
		if err := r.uploadDir(ctx, s); err != nil {
			return err
		}
	}
	if r.Delivers() {
		if err := r.configureCommits(ctx, s); err != nil {
			return err
		}
	}
	if err := r.Program.Install(ctx, s); err != nil {
		return err
	}
	return r.watchWork(ctx, s)
}

func (r *run) downloadDir(ctx context.Context, s *creto.Sandbox) error {
	err := s.DownloadDir(ctx, r.Options.Dir, r.Download, creto.DownloadDirOptions{Skipped: r.Skipped})
	if errors.Is(err, creto.ErrExternalLinks) { // such as a virtual environment's; the rest is complete
		r.infof("warning: %v", err)
	} else if err != nil {
		return fmt.Errorf("the download to %s is incomplete: %w", r.Download, err)
	}
	r.Downloaded = true
	return nil
}
