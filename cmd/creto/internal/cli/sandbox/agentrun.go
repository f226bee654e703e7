package sandbox

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/cmd/creto/internal/launch"
	runevidence "github.com/creto-systems/creto/internal/evidence/run"
	"github.com/creto-systems/creto/internal/sandbox/runspec"
	"github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	downloadTime = 5 * time.Minute // how much longer than --timeout the sandbox may run
	evidenceTime = 5 * time.Minute // longer than the ledger takes to declare a node lost
)

// gitDefaults let git commit without configuration, and keep it from asking for a password.
var gitDefaults = []string{
	"GIT_AUTHOR_NAME=Creto agent", "GIT_AUTHOR_EMAIL=agent@creto.invalid",
	"GIT_COMMITTER_NAME=Creto agent", "GIT_COMMITTER_EMAIL=agent@creto.invalid", "GIT_TERMINAL_PROMPT=0",
}

// An agentRun is one "creto run --sandbox".
type agentRun struct {
	env     *cmdenv.Env
	options creto.SandboxOptions
	command creto.Command
	program *launch.Sandboxed
	timeout time.Duration

	repo, upload, download, evidence string
	cloneHints                       []string

	failure error // the first one, which sets the exit code
}

func (r *agentRun) run(ctx context.Context, a *agentClient) error {
	// A closing terminal or a CI runner sends several signals. Only a second SIGINT skips the cleanup.
	ignored := make(chan os.Signal, 1)
	signal.Notify(ignored, syscall.SIGHUP, syscall.SIGTERM, syscall.SIGPIPE)
	defer signal.Stop(ignored)

	s, err := r.create(ctx, a)
	if err != nil {
		return err
	}
	r.env.Infof("creto: run %d", s.ID())
	requests := &requestWatcher{agentClient: a, sandbox: s}
	prints := slices.Contains(r.command.Args, "-p") || slices.Contains(r.command.Args, "--print")
	requests.fullScreen = r.options.HookClient != "" && r.command.Terminal != nil && !prints
	watching, stop := context.WithCancel(context.WithoutCancel(ctx))
	var watcher sync.WaitGroup
	watcher.Go(func() { requests.watch(watching) })
	r.work(ctx, s)
	info, err := killDetached(ctx, s)
	stop()
	watcher.Wait()
	if r.failure != nil {
		a.reportDenials(ctx, info)
	}
	r.fail(err)
	if r.evidence != "" {
		r.fail(r.writeEvidence(ctx, a, s.ID()))
	}
	return r.failure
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

// work does everything that needs the running sandbox.
func (r *agentRun) work(ctx context.Context, s *creto.Sandbox) {
	limited, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(r.timeout, cancel).Stop()
	err := exitWith(ctx, 0, r.prepare(limited, s))
	prepared := err == nil
	if prepared {
		err = execute(limited, r.env, s, r.command)
	}
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		err = &creto.SandboxError{Reason: creto.ErrCommandTimeout, Message: "the run was stopped after " + r.timeout.String()}
	}
	r.fail(err)
	if interrupted := err != nil && ctx.Err() != nil; prepared && !interrupted && r.download != "" {
		r.fail(exitWith(ctx, 0, r.downloadDir(ctx, s)))
	}
}

// prepare fills the working directory and configures the program.
func (r *agentRun) prepare(ctx context.Context, s *creto.Sandbox) error {
	if r.repo != "" {
		code, err := s.Exec(ctx, creto.Command{
			Args: runspec.CloneCommand(r.repo, r.options.Dir), Env: r.command.Env, Stderr: &cmdenv.VisibleWriter{W: r.env.Err},
		})
		if err != nil {
			return fmt.Errorf("clone %s: %w", r.repo, err)
		}
		if code != 0 {
			return cmdenv.LocalError(fmt.Errorf("clone %s: git exited with code %d", r.repo, code), r.cloneHints...)
		}
	}
	if r.upload != "" {
		if err := s.UploadDir(ctx, r.upload, r.options.Dir, creto.UploadDirOptions{Skipped: warnSkipped(r.env)}); err != nil {
			return fmt.Errorf("upload %s: %w", r.upload, err)
		}
	}
	return r.program.Install(ctx, s)
}

func (r *agentRun) downloadDir(ctx context.Context, s *creto.Sandbox) error {
	err := s.DownloadDir(ctx, r.options.Dir, r.download, creto.DownloadDirOptions{Skipped: warnSkipped(r.env)})
	if errors.Is(err, creto.ErrExternalLinks) { // such as a virtual environment's; the rest is complete
		r.env.Infof("warning: %v", err)
	} else if err != nil {
		return fmt.Errorf("the download to %s is incomplete: %w", r.download, err)
	}
	return nil
}

// writeEvidence also works after an interrupt.
func (r *agentRun) writeEvidence(ctx context.Context, a *agentClient, id uint64) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), evidenceTime)
	defer cancel()
	const failed = "no evidence was written: %w; the agent or an auditor can fetch it with `creto sandbox evidence --run %d`"
	file, err := runevidence.Download(ctx, a.conn, a.Tenant(), id, runevidence.FetchOptions{})
	if err != nil {
		return fmt.Errorf(failed, err, id)
	}
	if err := cmdenv.CreateFile(r.evidence, file); err != nil {
		return fmt.Errorf(failed, err, id)
	}
	r.env.Infof("creto: wrote the evidence to %s", r.evidence)
	return nil
}
