package sandbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/launch"
	runevidence "github.com/creto-systems/creto/evidence/run"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/internal/durable"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	evidenceTime = 5 * time.Minute // longer than the ledger takes to declare a node lost
	// abandonedAfter is how long a node keeps a job's run without a call from this command.
	abandonedAfter = 3 * time.Minute
	queueStep      = 50 * time.Second // the longest that one request can wait for a place
	reportTime     = 2 * time.Second  // short, because a CI runner soon kills a job that it has interrupted
)

// gitDefaults let git commit without configuration, and keep it from asking for a password.
var gitDefaults = []string{
	"GIT_AUTHOR_NAME=Creto agent", "GIT_AUTHOR_EMAIL=agent@creto.invalid",
	"GIT_COMMITTER_NAME=Creto agent", "GIT_COMMITTER_EMAIL=agent@creto.invalid", "GIT_TERMINAL_PROMPT=0",
	"GIT_PROGRESS_DELAY=86400", // progress overwrites its line, which a log cannot show
}

// An agentRun is one "creto run --sandbox".
type agentRun struct {
	env      *cmdenv.Env
	options  creto.SandboxOptions
	command  creto.Command
	program  *launch.Sandboxed
	timeout  time.Duration
	deadline time.Time // when the timeout ends

	repo, upload, download, evidence string
	notUploaded                      map[string]bool // the ignored paths in the directory of --upload
	cloneHints                       []string
	task                             runTask

	public         *publicLog // nil unless outsiders can read the command's output
	programStarted bool
	requests       *requestWatcher
	output         outputTail
	watched        bool // the node saves the work
	saved          bool // the servers have work that the git host lacks
	downloaded     bool // --download is complete

	result    *resultView                // the program's, with -o json
	delivered *cretov1.FinishRunResponse // nil unless the node has delivered the work
	gone      *goneRun                   // nil while this command can reach the sandbox
	failure   error                      // the first one, which sets the exit code
}

func (r *agentRun) run(ctx context.Context, a *agentClient) error {
	// A closing terminal or a CI runner sends several signals. Only a second SIGINT skips the cleanup.
	ignored := make(chan os.Signal, 1)
	signal.Notify(ignored, syscall.SIGHUP, syscall.SIGTERM, syscall.SIGPIPE)
	defer signal.Stop(ignored)

	s, err := r.queue(ctx, a)
	if err != nil {
		return err
	}
	a.WaitForCluster() // until now, the address could be wrong
	r.env.Infof("creto: run %d", s.ID())
	r.started(s.ID())
	r.command.Env["CRETO_RUN_ID"] = fmt.Sprint(s.ID())
	r.requests = &requestWatcher{agentClient: a, sandbox: s, delivers: r.task.delivers()}
	r.requests.fullScreen = r.options.HookClient != "" && r.command.Terminal != nil && !r.prints()
	if r.prints() && r.command.Stdout != nil {
		r.command.Stdout = io.MultiWriter(r.command.Stdout, &r.output)
	}
	watching, stop := context.WithCancel(context.WithoutCancel(ctx))
	var watcher sync.WaitGroup
	watcher.Go(func() { r.requests.watch(watching) })
	watcher.Go(func() { keepAlive(watching, s) })
	cause := r.work(ctx, a, s)
	if cause != "" {
		reportFailure(ctx, a, s, cause)
	}
	var info *cretov1.Sandbox
	var record *cretov1.Run
	if r.gone != nil {
		record = r.gone.record
	} else if info, err = endRun(ctx, s, cause); err == nil {
		record = r.awaitEnd(ctx, a, s)
	}
	if info.GetSession().GetEndedNs() == 0 && record != nil {
		info = record.GetSandbox()
	}
	stop()
	watcher.Wait()
	r.fail(r.reportWork(record, s.ID()))
	r.fail(r.summarize(info.GetSession().GetRun()))
	if r.failure != nil {
		a.reportDenials(ctx, info)
	}
	r.fail(err)
	if r.evidence != "" {
		r.fail(r.writeEvidence(ctx, a, s.ID()))
	}
	return r.failure
}

// reportFailure lets the run's record say why it failed. If the call fails,
// the record has only the last exit code.
func reportFailure(ctx context.Context, a *agentClient, s *creto.Sandbox, cause string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTime)
	defer cancel()
	_, _ = cretov1.NewRunDeliveryServiceClient(a.conn).FailRun(ctx, &cretov1.FailRunRequest{Tenant: a.tenant[:], Claim: s.ID(), Cause: cause})
}

// endRun kills the sandbox. It outlasts a lost connection, except after an interrupt or the timeout.
func endRun(ctx context.Context, s *creto.Sandbox, cause string) (*cretov1.Sandbox, error) {
	if cause != runspec.TimedOut {
		if info, err := s.Kill(ctx); err == nil {
			return info, nil
		}
	}
	return killDetached(ctx, s)
}

// keepAlive tells the node that this command is there, also while its output is blocked.
func keepAlive(ctx context.Context, s *creto.Sandbox) {
	for ctxtime.Sleep(ctx, abandonedAfter/6) == nil {
		_, _ = s.Dir(ctx) // the command's other calls report a failure
	}
}

// queue starts the sandbox. With --wait, it waits for a place for as long as the run may take.
func (r *agentRun) queue(ctx context.Context, a *agentClient) (*creto.Sandbox, error) {
	if !r.task.waits() {
		s, err := r.create(ctx, a)
		if errors.Is(err, creto.ErrNoCapacity) {
			failure := cmdenv.Explain(explain(err))
			failure.Hints = append(failure.Hints, "with --wait, a run waits for a free place until its --timeout")
			return nil, failure
		}
		return s, err
	}
	announce := time.AfterFunc(5*time.Second, func() { r.env.Infof("creto: waiting for a free place, for up to %s", r.timeout) })
	defer announce.Stop()
	for deadline := time.Now().Add(r.timeout); ; {
		asked := time.Now()
		r.options.Wait = min(time.Until(deadline), queueStep)
		s, err := r.create(ctx, a)
		// A refusal that comes at once, such as for the lack of any node, would not change.
		if !errors.Is(err, creto.ErrNoCapacity) || time.Since(asked) < r.options.Wait/2 || time.Until(deadline) < time.Second {
			return s, err
		}
		a.WaitForCluster()
	}
}

// create starts the sandbox. A program other than Claude Code also runs on a node without a gateway.
func (r *agentRun) create(ctx context.Context, a *agentClient) (*creto.Sandbox, error) {
	s, err := a.create(ctx, r.options)
	if !errors.Is(err, creto.ErrStartFailed) || !strings.Contains(err.Error(), noGateway) || r.options.HookClient != "" {
		return s, err
	}
	r.env.Infof("warning: %s, so this run cannot call models", noGateway)
	r.options.Secrets = slices.DeleteFunc(r.options.Secrets, func(name string) bool { return name == kind.InferenceSecret })
	return a.create(ctx, r.options)
}

// fail keeps the first error for the exit code, and prints later ones. It ignores nil.
func (r *agentRun) fail(err error) {
	if r.failure == nil {
		r.failure = err
	} else if err != nil {
		r.env.Infof("creto: %s", cmdenv.Explain(explain(err)).Text())
	}
}

// work does everything that needs the running sandbox. It returns the cause of a failure that the
// program's exit code does not show, or "".
func (r *agentRun) work(ctx context.Context, a *agentClient, s *creto.Sandbox) (cause string) {
	guarded, stopGuard := r.guardToken(ctx, a, s)
	defer stopGuard()
	limited, cancel := context.WithCancel(guarded)
	defer cancel()
	defer time.AfterFunc(r.timeout, cancel).Stop()
	r.deadline = time.Now().Add(r.timeout)
	err := exitWith(ctx, 0, r.prepare(limited, a, s))
	prepared := err == nil
	if r.programStarted = prepared; prepared {
		err = executeWith(limited, r.env, s, r.command, func(v resultView) error {
			r.result = &v
			return nil
		})
	}
	if errors.Is(err, errExitCode) { // the node kills the program before it ends an abandoned run
		if _, gone := s.Dir(limited); errors.Is(gone, creto.ErrSandboxIdle) {
			err = gone
		}
	}
	if err != nil && ctx.Err() == nil && (errors.Is(err, creto.ErrSandboxIdle) || r.hasLostToken(guarded)) {
		if r.gone = r.findGone(ctx, a, s); r.gone != nil {
			r.fail(r.explainGone(tokenFailure(guarded)))
			return ""
		}
	}
	ended := errors.Is(err, creto.ErrSandboxKilled)
	switch {
	case err != nil && tokenFailure(guarded) != nil:
		cause, err = runspec.Interrupted, tokenFailure(guarded)
	case err != nil && limited.Err() != nil && ctx.Err() == nil:
		cause = runspec.TimedOut
		err = &creto.SandboxError{Reason: creto.ErrCommandTimeout, Message: "the run was stopped after " + r.timeout.String()}
	case errors.Is(err, creto.ErrSandboxKilled):
		err = &exit.Failure{Code: exit.Refused, Err: fmt.Errorf("somebody has stopped the run: %v", err)}
	}
	r.fail(err)
	if err != nil && ctx.Err() != nil {
		return runspec.Interrupted
	}
	if !prepared {
		return cmp.Or(cause, runspec.NotStarted)
	}
	if r.task.delivers() && !ended {
		if err := exitWith(ctx, 0, r.deliver(ctx, guarded, a, s, err == nil)); err != nil {
			cause = cmp.Or(cause, runspec.Undelivered)
			r.fail(err)
		}
	}
	if r.download != "" && (r.failure == nil || ctx.Err() == nil) {
		r.fail(exitWith(ctx, 0, r.downloadDir(ctx, s)))
	}
	return cause
}

// deliver waits for the node's delivery for as long as the run's deadline and its token allow.
func (r *agentRun) deliver(ctx, guarded context.Context, a *agentClient, s *creto.Sandbox, succeeded bool) error {
	if tokenFailure(guarded) != nil {
		ctx, cancel := context.WithTimeout(ctx, lastDeliveryTime)
		defer cancel()
		return r.finishTask(ctx, a, s, succeeded, 0)
	}
	err := r.finishTask(guarded, a, s, succeeded, time.Until(r.deadline))
	if err != nil && tokenFailure(guarded) != nil {
		return tokenFailure(guarded)
	}
	return err
}

// prepare fills the working directory and configures the program.
func (r *agentRun) prepare(ctx context.Context, a *agentClient, s *creto.Sandbox) error {
	if r.repo != "" {
		if err := r.checkOut(ctx, a, s); err != nil {
			return err
		}
	}
	if r.upload != "" {
		if err := r.uploadDir(ctx, s); err != nil {
			return err
		}
	}
	if r.task.delivers() {
		if err := r.configureCommits(ctx, s); err != nil {
			return err
		}
	}
	if err := r.program.Install(ctx, s); err != nil {
		return err
	}
	return r.watchWork(ctx, a, s)
}

func (r *agentRun) downloadDir(ctx context.Context, s *creto.Sandbox) error {
	err := s.DownloadDir(ctx, r.options.Dir, r.download, creto.DownloadDirOptions{Skipped: warnSkipped(r.env)})
	if errors.Is(err, creto.ErrExternalLinks) { // such as a virtual environment's; the rest is complete
		r.env.Infof("warning: %v", err)
	} else if err != nil {
		return fmt.Errorf("the download to %s is incomplete: %w", r.download, err)
	}
	r.downloaded = true
	return nil
}

// writeEvidence also works after an interrupt.
func (r *agentRun) writeEvidence(ctx context.Context, a *agentClient, id uint64) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), evidenceTime)
	defer cancel()
	const failed = "no evidence was written: %w; the agent or an auditor can fetch it with `creto sandbox evidence --run %d`"
	file, err := runevidence.Download(ctx, a.conn, a.Tenant(), id, runevidence.FetchOptions{})
	for creto.Unavailable(err) && r.failure == nil && ctxtime.Sleep(ctx, time.Second) == nil {
		file, err = runevidence.Download(ctx, a.conn, a.Tenant(), id, runevidence.FetchOptions{})
	}
	if err != nil {
		return fmt.Errorf(failed, err, id)
	}
	if err := durable.CreateFile(r.evidence, file); err != nil {
		return fmt.Errorf(failed, err, id)
	}
	r.env.Infof("creto: wrote the evidence to %s", r.evidence)
	return nil
}
