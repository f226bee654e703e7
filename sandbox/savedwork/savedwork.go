// Package savedwork copies the work that a run's git host lacks out of its sandbox, as a zip file with
// git bundles, and unpacks that file for the run's person.
//
// It runs git in the sandbox, which can be the agent's own program. So all that it reads is untrusted.
// It changes no ref, index or checkout, so it can save while the agent works.
package savedwork

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// maxOutput limits a listing of git. It is enough for about 500,000 files.
const maxOutput = 64 << 20

var objectID = regexp.MustCompile(`^([0-9a-f]{40}|[0-9a-f]{64})$`)

// A Command is one call of git.
type Command struct {
	Dir            string
	Args           []string // after "git"
	Env            map[string]string
	Stdin          io.Reader // can be nil
	Stdout, Stderr io.Writer
}

// A Sandbox is where the run works.
type Sandbox interface {
	Git(context.Context, Command) (exitCode int, _ error)
	// Size returns that of a file or a link, or -1 if there is none. It returns an error if it cannot tell.
	Size(ctx context.Context, path string) (int64, error)
	Download(ctx context.Context, path string, w io.Writer) error
	// Archive writes the contents of a directory as a tar archive.
	Archive(ctx context.Context, dir string, w io.Writer) error
	MakeDir(ctx context.Context, path string) error
	RemoveAll(ctx context.Context, path string) error
}

// Config says where a run works.
type Config struct {
	Sandbox Sandbox
	Dir     string // the working directory
	Scratch string // a directory for temporary files
	Cloned  bool   // Dir is a clone from the run's git host
}

// A Workspace is a run's working directory. It is not safe for concurrent use.
type Workspace struct {
	Config
	started time.Time
	limit   int64

	isRepository bool
	fetched      []string        // the objects that its refs and reflogs named at the start
	defaultHead  []string        // the commit of the git host's default branch at the start, if it has one
	uploads      map[string]bool // its untracked files at the start

	files map[string]file // at the start, if it is no repository

	saved, tooLarge digest // of the last save that was kept, and of the last that did not fit
}

type digest [sha256.Size]byte

// Watch notes what a working directory has. Call it before the program starts.
func Watch(ctx context.Context, cfg Config) (w *Workspace, err error) {
	w = &Workspace{Config: cfg, started: time.Now(), limit: MaxSize}
	if size, _ := w.Sandbox.Size(ctx, path.Join(w.Dir, ".git")); size >= 0 {
		w.isRepository = w.watchRepository(ctx) == nil // an image can lack git
	}
	if !w.isRepository {
		w.files, err = w.scan(ctx)
	}
	return w, err
}

func (w *Workspace) watchRepository(ctx context.Context) error {
	in := Command{Dir: w.Dir}
	refs, err := w.git(ctx, in, "for-each-ref", "--format=%(objectname)")
	if err != nil {
		return err
	}
	commits, err := w.git(ctx, in, "rev-list", "--no-walk", "--ignore-missing", "--all", "--reflog", "--")
	if err != nil {
		return err
	}
	w.fetched = slices.Compact(slices.Sorted(strings.FieldsSeq(refs + "\n" + commits)))
	head, err := w.git(ctx, in, "rev-list", "--no-walk", "--ignore-missing", "refs/remotes/origin/HEAD", "--")
	if err != nil {
		return err
	}
	w.defaultHead = strings.Fields(head)
	others, err := w.git(ctx, in, "ls-files", "--others", "-z")
	names := slices.DeleteFunc(splitAtNUL(others), func(name string) bool { return strings.HasSuffix(name, "/") })
	if err != nil || len(names) == 0 {
		return err
	}
	w.uploads = make(map[string]bool)
	for _, name := range names {
		w.uploads[name] = true
	}
	in.Env, in.Stdin = w.uploadsIndex(), joinWithNUL(names)
	_, err = w.git(ctx, in, "update-index", "--add", "--info-only", "-z", "--stdin")
	return err
}

// uploadsIndex selects an index that has the uploads. They are saved only if they change.
func (w *Workspace) uploadsIndex() map[string]string {
	return map[string]string{"GIT_INDEX_FILE": path.Join(w.Scratch, ".creto-uploads")}
}

// git returns the output of a command, unless that has its own Stdout.
func (w *Workspace) git(ctx context.Context, command Command, args ...string) (string, error) {
	var stdout, stderr bytes.Buffer
	listing := &limitedWriter{w: &stdout, left: maxOutput}
	if command.Stdout == nil {
		command.Stdout = listing
	}
	env := map[string]string{"LC_ALL": "C", "GIT_OPTIONAL_LOCKS": "0", "GIT_NO_LAZY_FETCH": "1", "GIT_TERMINAL_PROMPT": "0"}
	maps.Copy(env, command.Env)
	command.Args, command.Env, command.Stderr = args, env, &limitedWriter{w: &stderr, left: 1 << 20}
	code, err := w.Sandbox.Git(ctx, command)
	switch {
	case err != nil:
	case code != 0:
		err = fmt.Errorf("%.300s", strings.Join(strings.Fields(stderr.String()), " "))
	case listing.left < 0:
		err = errTooLarge
	}
	if err != nil {
		return "", fmt.Errorf("git %s in %s: %w", args[0], command.Dir, err)
	}
	return strings.TrimSuffix(stdout.String(), "\n"), nil
}

var errTooLarge = errors.New("the output is too large")

type limitedWriter struct {
	w    io.Writer
	left int64
}

func (l *limitedWriter) Write(p []byte) (int, error) {
	if l.left -= int64(len(p)); l.left < 0 {
		return 0, errTooLarge
	}
	return l.w.Write(p)
}

func lines(list []string) io.Reader { return strings.NewReader(strings.Join(list, "\n") + "\n") }

func joinWithNUL(list []string) io.Reader {
	return strings.NewReader(strings.Join(list, "\x00") + "\x00")
}

func splitAtNUL(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == 0 })
}
