package sandbox

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/internal/shellword"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/guest"
	"github.com/creto-systems/creto/sandbox/runspec"
	"github.com/creto-systems/creto/sandbox/savedwork"
	creto "github.com/creto-systems/creto/sdk/go"
)

// jobSaveTime is short, because a CI runner soon kills a job that it has interrupted.
const jobSaveTime = 4 * time.Second

var errDeniedPush = errors.New("an approver denied a push of this run")

// gitSandbox implements savedwork.Sandbox.
type gitSandbox struct {
	*creto.Sandbox
	env map[string]string
}

func (s gitSandbox) Git(ctx context.Context, c savedwork.Command) (int, error) {
	env := maps.Clone(s.env)
	maps.Copy(env, c.Env)
	env["LC_ALL"] = "C"
	env["GIT_OPTIONAL_LOCKS"] = "0" // git status would fail on a full disk
	return s.Exec(ctx, creto.Command{Args: append([]string{"git"}, c.Args...), Dir: c.Dir, Env: env, Stdin: c.Stdin, Stdout: c.Stdout, Stderr: c.Stderr})
}

func (s gitSandbox) Exists(ctx context.Context, path string) (bool, error) {
	_, err := s.Stat(ctx, path)
	if errors.Is(err, creto.ErrNoFile) || err != nil && strings.HasSuffix(err.Error(), "not a directory") {
		return false, nil
	}
	return err == nil, err
}

// watchClone notes what the git host has, just before the program starts.
func (r *agentRun) watchClone(ctx context.Context, s *creto.Sandbox) error {
	clone, err := savedwork.Watch(ctx, gitSandbox{s, r.command.Env}, r.repo, r.options.Dir, guest.Home, r.ignoredUploads)
	if err != nil && ctx.Err() == nil { // policy can forbid the command
		r.env.Infof("warning: work that does not reach the git host will not be saved: %s", oneLine(err.Error()))
		return nil
	}
	r.clone = clone
	return err
}

// saveWork copies the work that the git host lacks to this machine. It never changes the exit code.
// cause is why the run has failed, if the program's exit code does not show that.
func (r *agentRun) saveWork(ctx context.Context, a *agentClient, s *creto.Sandbox, cause string) {
	if r.clone == nil || ctx.Err() != nil {
		return
	}
	finished := r.delivered
	if !r.task.delivers() {
		tenant := a.Tenant()
		finished, _ = pollNode(ctx, func() (*cretov1.FinishRunResponse, error) { // nil if the sandbox has ended
			return cretov1.NewRunDeliveryServiceClient(a.conn).FinishRun(ctx, &cretov1.FinishRunRequest{Tenant: tenant[:], Claim: s.ID()})
		})
	}
	// The record must not take the exit code of git for that of the program.
	if finished == nil && cause == "" {
		r.env.Infof("warning: work that has not reached the git host is not saved, because the sandbox has ended or its node does not answer")
		return
	}
	r.save(ctx, s, r.task.delivers() && (finished == nil || len(finished.GetUndelivered()) > 0))
}

func (r *agentRun) saveAfterInterrupt(ctx context.Context, s *creto.Sandbox) {
	limit := runspec.Grace
	if isJob(r.env) {
		limit = jobSaveTime
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	if r.clone != nil && r.saved == "" {
		r.save(ctx, s, true)
	}
}

func (r *agentRun) save(ctx context.Context, s *creto.Sandbox, incomplete bool) {
	saved, err := r.clone.Save(ctx, savedwork.Options{Incomplete: incomplete, MakeDir: func() (string, error) {
		if r.requests.hasDeniedPush(ctx) {
			return "", errDeniedPush
		}
		return r.makeSaveDir(s.ID())
	}})
	if r.saved = saved.Dir; r.saved != "" {
		describeSaved(r.env.Err, saved, s.ID())
	}
	if err != nil {
		r.env.Infof("warning: work that the git host lacks may not be saved: %s", oneLine(err.Error()))
	}
}

// makeSaveDir avoids the current directory and that of the evidence, which can be a checkout, and
// which a CI runner uploads or empties.
func (r *agentRun) makeSaveDir(id uint64) (string, error) {
	name := fmt.Sprintf("run-%d-", id)
	if state := cmdenv.StateDir(r.env.Getenv); state != "" {
		parent := filepath.Join(state, "creto", "runs")
		_ = os.MkdirAll(parent, 0o700) // the next call fails too
		if dir, err := os.MkdirTemp(parent, name); err == nil {
			return dir, nil
		}
	}
	return os.MkdirTemp("", "creto-"+name)
}

// describeSaved prints the commands that restore the work.
func describeSaved(w io.Writer, saved savedwork.Saved, id uint64) {
	const maxShown = 5
	remote := fmt.Sprintf("run-%d/", id)
	fmt.Fprintf(w, "creto: work that the git host lacks is saved in %s. It is untrusted.\n", saved.Dir)
	for _, b := range saved.Bundles {
		refs := remote + strings.Join(b.Refs[:min(len(b.Refs), maxShown)], ", "+remote)
		if len(b.Refs) > maxShown {
			refs += fmt.Sprintf(" and %d more", len(b.Refs)-maxShown)
		}
		clone := "an up-to-date clone"
		if b.File != savedwork.MainBundle {
			clone = "the repository that was in " + oneLine(b.Repository)
		}
		fmt.Fprintf(w, "creto: to get %s, run this in %s:\n  git fetch %s '%s:refs/remotes/%s*'\n",
			oneLine(refs), clone, shellword.Quote(filepath.Join(saved.Dir, b.File)), savedwork.Refspec, remote)
	}
	if saved.Files > 0 {
		fmt.Fprintf(w, "creto: git could not store the uncommitted changes, so the changed files are in %s\n", filepath.Join(saved.Dir, "files"))
	}
	if saved.LFSObjects > 0 {
		fmt.Fprintf(w, "creto: to get their files in Git LFS, also run:\n  cp -R %s \"$(git rev-parse --git-common-dir)\"\n", shellword.Quote(filepath.Join(saved.Dir, "lfs")))
	}
	if len(saved.Bundles) > 0 {
		fmt.Fprintln(w, "creto: then check out one of those names, and review it before you decide where to push it")
	}
	if saved.LFSObjects > 0 {
		fmt.Fprintln(w, "creto: if the host already has the commits, send their files with: git lfs push --all origin HEAD")
	}
}
