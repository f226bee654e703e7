package sandbox

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/creto-systems/creto/cli/cmdenv"
	runevidence "github.com/creto-systems/creto/evidence/run"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/internal/durable"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/run"
	creto "github.com/creto-systems/creto/sdk/go"
)

const evidenceTime = 5 * time.Minute // longer than the ledger takes to declare a node lost

// gitDefaults let git commit without configuration, and keep it from asking for a password.
var gitDefaults = []string{
	"GIT_AUTHOR_NAME=Creto agent", "GIT_AUTHOR_EMAIL=agent@creto.invalid",
	"GIT_COMMITTER_NAME=Creto agent", "GIT_COMMITTER_EMAIL=agent@creto.invalid", "GIT_TERMINAL_PROMPT=0",
	"GIT_PROGRESS_DELAY=86400", // progress overwrites its line, which a log cannot show
}

// An agentRun is one "creto run --sandbox". It is the caller of package run.
type agentRun struct {
	run.Config
	env      *cmdenv.Env
	client   *agentClient
	evidence string
	public   *publicLog // nil unless outsiders can read the command's output

	isLogPrivate bool // by --private-log

	outcome *run.Result
	result  *resultView // the program's, with -o json
	failure error       // the first one, which sets the exit code
}

func (r *agentRun) run(ctx context.Context, a *agentClient) (err error) {
	// A closing terminal or a CI runner sends several signals. Only a second SIGINT skips the cleanup.
	ignored := make(chan os.Signal, 1)
	signal.Notify(ignored, syscall.SIGHUP, syscall.SIGTERM, syscall.SIGPIPE)
	defer signal.Stop(ignored)

	r.client = a
	runner := &run.Runner{
		Client: a.conn, Sandboxes: a.Sandboxes, Caller: r, Progress: r.show,
		GitOutput: &cmdenv.VisibleWriter{W: r.env.Err}, Skipped: warnSkipped(r.env),
	}
	r.outcome, err = runner.Run(ctx, &r.Config)
	if errors.Is(err, creto.ErrNoCapacity) && !r.Task.Waits() {
		failure := cmdenv.Explain(explain(err))
		failure.Hints = append(failure.Hints, "with --wait, a run waits for a free place until its --timeout")
		return failure
	} else if err != nil {
		return err
	}
	for _, failure := range r.outcome.Failures {
		r.fail(r.explain(ctx, failure))
	}
	r.fail(r.reportWork(r.outcome.Record, r.outcome.ID))
	r.fail(r.summarize(r.outcome.Sandbox.GetSession().GetRun()))
	if r.failure != nil {
		a.reportDenials(ctx, r.outcome.Sandbox)
	}
	if r.evidence != "" {
		r.fail(r.writeEvidence(ctx, a, r.outcome.ID))
	}
	return r.failure
}

// fail keeps the first error for the exit code, and prints later ones. It ignores nil.
func (r *agentRun) fail(err error) {
	if r.failure == nil {
		r.failure = err
	} else if err != nil {
		r.env.Infof("creto: %s", cmdenv.Explain(explain(err)).Text())
	}
}

// Create and the next two methods implement run.Caller, with those in agentrun_token.go.
func (r *agentRun) Create(ctx context.Context, o creto.SandboxOptions) (*creto.Sandbox, error) {
	return r.client.create(ctx, o)
}

func (r *agentRun) Kill(ctx context.Context, s *creto.Sandbox) (*cretov1.Sandbox, error) {
	return killDetached(ctx, s)
}

func (r *agentRun) Execute(ctx context.Context, s *creto.Sandbox, c creto.Command) (code int, output string, err error) {
	code, err = executeWith(ctx, r.env, s, c, func(v resultView) error {
		r.result = &v
		output = v.Stdout
		return nil
	})
	return code, output, err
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
