// Package savedwork copies the work that a run's git host lacks out of its sandbox, as git bundles.
//
// It runs git in the sandbox, which can be the agent's own program. So all that it reads is untrusted:
// it chooses the names of the files itself, and limits their size.
package savedwork

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// maxOutput limits a listing of git. It is enough for about 500,000 files.
const maxOutput = 64 << 20

const reserveSize = 256 << 10

var objectID = regexp.MustCompile(`^([0-9a-f]{40}|[0-9a-f]{64})$`)

// A Command is one call of git.
type Command struct {
	Dir            string
	Args           []string // after "git"
	Env            map[string]string
	Stdin          io.Reader // can be nil
	Stdout, Stderr io.Writer
}

// A Sandbox is where the run's clone is.
type Sandbox interface {
	Git(context.Context, Command) (exitCode int, _ error)
	// Exists returns an error if it cannot tell.
	Exists(ctx context.Context, path string) (bool, error)
	Download(ctx context.Context, path string, w io.Writer) error
	Upload(ctx context.Context, path string, r io.Reader, mode fs.FileMode) error
	Remove(ctx context.Context, path string) error
}

// A Clone is a run's repository.
type Clone struct {
	sandbox  Sandbox
	url, dir string
	scratch  string            // a directory for temporary files
	fetched  []string          // the objects that its refs named at the start
	uploads  map[string]string // selects an index with the ignored uploads; nil without any
	started  time.Time
}

// Watch notes what a new clone has from the host. Call it before the program starts. uploads has
// paths that end with NUL. Git is told to ignore them, and they are saved only if they change.
func Watch(ctx context.Context, s Sandbox, url, dir, scratch, uploads string) (*Clone, error) {
	c := &Clone{sandbox: s, url: url, dir: dir, scratch: scratch, started: time.Now()}
	_ = s.Upload(ctx, c.reserve(), bytes.NewReader(make([]byte, reserveSize)), 0o600) // only a full disk needs it
	refs, err := c.git(ctx, Command{Dir: dir}, "for-each-ref", "--format=%(objectname)")
	c.fetched = strings.Fields(refs)
	files := slices.DeleteFunc(splitAtNUL(uploads), func(name string) bool { return strings.HasSuffix(name, "/") })
	if err == nil && len(files) > 0 {
		c.uploads = map[string]string{"GIT_INDEX_FILE": path.Join(scratch, ".creto-uploads")}
		in := Command{Dir: dir, Env: c.uploads, Stdin: strings.NewReader(strings.Join(files, "\x00") + "\x00")}
		_, err = c.git(ctx, in, "update-index", "--add", "--info-only", "-z", "--stdin")
	}
	return c, err
}

// reserve is a file that keeps room on the sandbox's disk for the refs of a bundle.
func (c *Clone) reserve() string { return path.Join(c.scratch, ".creto-reserve") }

// git returns the output of a command, unless that has its own Stdout.
func (c *Clone) git(ctx context.Context, command Command, args ...string) (string, error) {
	var stdout, stderr bytes.Buffer
	if command.Stdout == nil {
		command.Stdout = &limitedWriter{w: &stdout, left: maxOutput}
	}
	command.Args, command.Stderr = args, &limitedWriter{w: &stderr, left: maxOutput}
	code, err := c.sandbox.Git(ctx, command)
	if err == nil && code != 0 {
		err = fmt.Errorf("%.300s", strings.Join(strings.Fields(stderr.String()), " "))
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

func splitAtNUL(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == 0 })
}
