package run

import (
	"bytes"
	"context"
	"fmt"
	"net/url"
	"strings"

	"github.com/creto-systems/creto/sandbox/runspec"
	creto "github.com/creto-systems/creto/sdk/go"
)

// trailerHook names the run in every commit, also with --no-verify. The node names the run's person only
// for a private repository.
const trailerHook = `#!/bin/sh
echo >>"$1" # the message of a merge has no final newline
exec git interpret-trailers --in-place --if-exists addIfDifferent \
	--trailer "Creto-Run: $CRETO_RUN_ID" ${CRETO_RUN_PERSON:+"--trailer=Requested-by: $CRETO_RUN_PERSON"} "$1"
`

// git runs a command of git in the working directory, and shows its messages.
func (r *run) git(ctx context.Context, s *creto.Sandbox, args ...string) (output string, _ error) {
	var stdout bytes.Buffer
	code, err := s.Exec(ctx, creto.Command{Args: args, Env: r.Command.Env, Stdout: &stdout, Stderr: r.GitOutput})
	if err == nil && code != 0 {
		err = gitFailure(code)
	}
	return stdout.String(), err
}

// gitFailure is git's exit code.
type gitFailure int

func (f gitFailure) Error() string { return fmt.Sprintf("git exited with code %d", int(f)) }

// explainGit says what a command was for. The hints apply if git itself has failed.
func explainGit(err error, purpose string, hints ...string) error {
	if _, ok := err.(gitFailure); ok {
		return setupError(fmt.Errorf("%s: %w", purpose, err), hints...)
	} else if err != nil {
		return fmt.Errorf("%s: %w", purpose, err)
	}
	return nil
}

// checkOut clones the repository, reads the task, and completes the files of the task's branch.
func (r *run) checkOut(ctx context.Context, s *creto.Sandbox) error {
	if _, err := r.git(ctx, s, runspec.CloneCommand(r.Repo, r.Options.Dir)...); err != nil {
		return explainGit(err, "clone "+r.Repo, r.CloneHints...)
	}
	if err := r.beginTask(ctx, s); err != nil {
		return err
	}
	// The rest is not needed for every task, so the program starts without it.
	if _, err := s.Stat(ctx, ".gitmodules"); err == nil {
		if err := r.fetchSubmodules(ctx, s); err != nil {
			r.infof("warning: submodules are missing: %v; the template's destinations and the secret must cover them", err)
		}
	}
	if files, _ := r.git(ctx, s, "git", "ls-files", "--", ":(attr:filter=lfs)"); files != "" || tracksLFS(ctx, s) {
		_, err := r.git(ctx, s, "git", "lfs", "install", "--local")
		if err == nil {
			_, err = r.git(ctx, s, "git", "lfs", "pull")
		}
		if err != nil {
			r.infof("warning: the files in Git LFS are missing: %v; the image needs git-lfs, and the destinations must include the host of the objects; "+
				"if an earlier run could not upload them, push them from its saved work", err)
		}
	}
	return nil
}

// tracksLFS finds the patterns of a repository that has no files in Git LFS yet.
func tracksLFS(ctx context.Context, s *creto.Sandbox) bool {
	var attributes strings.Builder
	return s.Download(ctx, ".gitattributes", &attributes) == nil && strings.Contains(attributes.String(), "filter=lfs")
}

// fetchSubmodules makes git use HTTPS for the SSH URLs of the repository's host, for the agent too.
func (r *run) fetchSubmodules(ctx context.Context, s *creto.Sandbox) error {
	u, _ := url.Parse(r.Repo) // cloneURL has checked it
	for _, prefix := range []string{"git@" + u.Hostname() + ":", "ssh://git@" + u.Hostname() + "/"} {
		if _, err := r.git(ctx, s, "git", "config", "--global", "--add", "url.https://"+u.Host+"/.insteadOf", prefix); err != nil {
			return err
		}
	}
	_, err := r.git(ctx, s, "git", "submodule", "--quiet", "update", "--init", "--recursive")
	return err
}

// configureCommits adds the trailers to commits.
func (r *run) configureCommits(ctx context.Context, s *creto.Sandbox) error {
	return s.Upload(ctx, ".git/hooks/prepare-commit-msg", strings.NewReader(trailerHook), 0o755)
}
