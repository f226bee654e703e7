// Package delivery takes a run from a task on its git host to a pull request there, and keeps its
// work from being lost with the sandbox.
//
// It pushes by running git in the sandbox, so the egress proxy decides and records these pushes like
// any other. That git can be the agent's own program. What has arrived is therefore learned from the
// proxy, and what a push contains from the host's API.
package delivery

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/toolcheck"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/forge"
	"github.com/creto-systems/creto/sandbox/daemon/guest"
	"github.com/creto-systems/creto/sandbox/runspec"
)

const (
	heads  = "refs/heads/"
	origin = "refs/remotes/origin/"
	// pollWait is how long Begin and Finish wait for their result.
	pollWait = 2 * time.Second
	// maxOutput limits each of git's outputs. It is enough to list about 100,000 changed files.
	maxOutput = 16 << 20
)

// A Sandbox is what a Run needs of its session.
type Sandbox interface {
	// Exec records a command, runs it and returns its exit code. It kills the command if ctx ends.
	Exec(context.Context, guest.Command) (int, error)
	// Exists returns an error if it cannot tell.
	Exists(ctx context.Context, path string) (bool, error)
	// Download writes the content of a file, and stops at the writer's error.
	Download(ctx context.Context, path string, w io.Writer) error
	// HasFiles reports whether a directory exists and is not empty.
	HasFiles(ctx context.Context, path string) bool
	Remove(ctx context.Context, path string) error
	// Forge returns a client for the API of the cloned repository.
	Forge() (*forge.Client, error)
	// PrivateSources returns the repositories that the run has read, and that fewer people can read than its own.
	PrivateSources(context.Context) []string
	EndModelCalls()
	// EndAbandoned stops the program, calls [Run.Abandon] and ends the sandbox.
	EndAbandoned()
}

// Actions requests and reports actions, as a toolcheck.Checker does.
type Actions interface {
	Authorize(context.Context, toolcheck.Call) (*toolcheck.Execution, error)
	Report(_ context.Context, _ *toolcheck.Execution, succeeded bool) error
}

// Config describes a run.
type Config struct {
	Claim    uint64
	Template string
	Agent    nhi.ID
	Sandbox  Sandbox
	Actions  Actions
}

// A Clone is how the run has cloned its repository. Later git commands get the same variables.
type Clone struct {
	URL, Dir string
	Env      []string
}

// A Run delivers the work of one run. It is safe for concurrent use.
type Run struct {
	Config
	releases
	alive context.Context
	// stopWaiting ends patience, and so every wait for an approval.
	patience    context.Context
	stopWaiting context.CancelFunc

	beginning job[*cretov1.BeginRunResponse]
	finishing job[runspec.Result]
	// issueCheck is the last result of checkIssue. Lock it before mu.
	issueCheck struct {
		sync.Mutex
		at  time.Time
		err error
	}

	mu          sync.Mutex
	clone       Clone
	cloned      time.Time // when the clone began
	task        *task     // nil until the run has begun
	facts       *cretov1.RunFacts
	notices     []string
	pushes      []*push           // that have not arrived
	refs        map[string]string // the commit that the run last pushed to each ref of its repository
	latest      string            // the last of those commits
	created     []string          // those of the refs that the run has created
	kept        []string          // the branches that this package has pushed
	finishAsked bool              // the command has called Finish
	denied      bool              // a person has denied a push, so Creto sends no more
	retryUntil  time.Time         // when the run stops repeating failed pushes; zero while they succeed
}

// New returns a Run whose work ends with alive.
func New(alive context.Context, cfg Config) *Run {
	r := &Run{Config: cfg, alive: alive, refs: map[string]string{}}
	r.patience, r.stopWaiting = context.WithCancel(alive)
	return r
}

// Cloned notes the run's repository.
func (r *Run) Cloned(c Clone) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.clone = c
	r.cloned = time.Now()
}

// branch returns the run's own branch. Its name ends with a mark of the agent, which lets the agent's
// later runs add commits to it. The same holds for any other branch with such a name.
func (r *Run) branch() string { return fmt.Sprintf("agent/run-%d-%s", r.Claim, r.mark()) }

func (r *Run) mark() string { return fmt.Sprintf("%.6x", sha256.Sum256(r.Agent[:])) }

var runBranch = regexp.MustCompile(`^agent/run-\d+-([0-9a-f]{12})$`)

// madeByAgent reports whether a branch is the own branch of one of the agent's runs.
func (r *Run) madeByAgent(branch string) bool {
	parts := runBranch.FindStringSubmatch(branch)
	return parts != nil && parts[1] == r.mark()
}

// notify adds a sentence for the user.
func (r *Run) notify(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.notices = append(r.notices, valid(fmt.Sprintf(format, args...)))
}

// gitAdvice matches the lines of git's errors that help only a user of the clone.
var gitAdvice = regexp.MustCompile(`(?m)^(hint:|To https:|error: failed to push|remote: creto:).*$`)

// git runs git in the clone, and returns its output.
func (r *Run) git(ctx context.Context, args ...string) (string, error) {
	return r.gitIn(ctx, r.clone.Dir, args...)
}

func (r *Run) gitIn(ctx context.Context, dir string, args ...string) (string, error) {
	var stdout bytes.Buffer
	err := r.gitTo(ctx, limited{&stdout}, dir, args...)
	if err == nil && stdout.Len() > maxOutput {
		err = fmt.Errorf("git %s: the output exceeds %d MiB", args[0], maxOutput>>20)
	}
	return strings.TrimSpace(stdout.String()), err
}

// gitTo runs git in a directory, and writes its output to stdout.
func (r *Run) gitTo(ctx context.Context, stdout io.Writer, dir string, args ...string) error {
	var stderr bytes.Buffer
	r.mu.Lock()
	env := append(slices.Clone(r.clone.Env), "CRETO_RUN_PERSON="+r.facts.GetPerson()) // for the trailer
	r.mu.Unlock()
	// A large commit would start a repack in the background, during which git-lfs misses objects.
	env = append(env, "GIT_CONFIG_PARAMETERS='gc.auto=0' 'maintenance.auto=false'")
	env = append(env, "GIT_HTTP_LOW_SPEED_LIMIT=1", fmt.Sprint("GIT_HTTP_LOW_SPEED_TIME=", stallTime.Seconds()), "LC_ALL=C", "GIT_OPTIONAL_LOCKS=0")
	code, err := r.Sandbox.Exec(ctx, guest.Command{
		Args: slices.Concat([]string{"git"}, args), Dir: dir, Env: env,
		Stdout: stdout, Stderr: limited{&stderr},
	})
	if err == nil && code != 0 {
		message := strings.Fields(gitAdvice.ReplaceAllString(stderr.String(), ""))
		err = &gitError{args[0], code, cmp.Or(strings.Join(message, " "), "failed")}
	}
	return err
}

// A gitError is the failure of a git command that has run.
type gitError struct {
	command string
	code    int
	message string
}

// Error has both ends of a long message, because git names the refused ref after the host's text.
func (e *gitError) Error() string {
	const half = 500
	if n := len(e.message); n > 2*half {
		return fmt.Sprintf("git %s: %s … %s", e.command, e.message[:half], e.message[n-half:])
	}
	return fmt.Sprintf("git %s: %s", e.command, e.message)
}

// isNo reports whether git has answered a question with no. Any other error is a check that has failed.
func isNo(err error) bool {
	e, ok := errors.AsType[*gitError](err)
	return ok && e.code == 1
}

// isAncestor reports whether a commit contains another. The clone must have both.
func (r *Run) isAncestor(ctx context.Context, ancestor, commit string) (bool, error) {
	_, err := r.git(ctx, "merge-base", "--is-ancestor", ancestor, commit)
	if isNo(err) {
		return false, nil
	}
	return err == nil, err
}

// contains reports whether some work contains a commit, which the clone can lack.
func (r *Run) contains(ctx context.Context, work, commit string) (bool, error) {
	if id, err := r.resolve(ctx, commit); id == "" {
		return false, err
	}
	return r.isAncestor(ctx, commit, work)
}

// resolve returns the ID of a commit or a ref, or "" if the clone lacks it.
func (r *Run) resolve(ctx context.Context, name string) (string, error) {
	id, err := r.git(ctx, "rev-parse", "--verify", "--quiet", name+"^{commit}")
	if isNo(err) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	return id, nil
}

// limited refuses output beyond maxOutput, which the sandbox then discards.
type limited struct{ buffer *bytes.Buffer }

func (l limited) Write(p []byte) (int, error) {
	if l.buffer.Len() > maxOutput {
		return 0, io.ErrShortWrite
	}
	return l.buffer.Write(p)
}

// valid returns text that a protocol buffer can carry.
func valid(text string) string { return strings.ToValidUTF8(text, "?") }

// A job runs once, and outlasts the calls that wait for it.
type job[T any] struct {
	once   sync.Once
	done   chan struct{}
	result T
	err    error
}

// await starts the job if this is the first call, and reports whether it has ended within the wait.
func (j *job[T]) await(wait time.Duration, run func() (T, error)) bool {
	j.once.Do(func() {
		j.done = make(chan struct{})
		go func() {
			defer close(j.done)
			j.result, j.err = run()
		}()
	})
	select {
	case <-j.done:
		return true
	case <-time.After(wait):
		return false
	}
}
