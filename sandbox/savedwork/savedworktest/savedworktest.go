// Package savedworktest has a sandbox and a store for tests of saving. They use this machine's files and
// real git.
package savedworktest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/creto-systems/creto/internal/tartree"
	"github.com/creto-systems/creto/sandbox/savedwork"
)

// Sandbox implements savedwork.Sandbox. It is the environment of git.
type Sandbox []string

// Git runs git.
func (s Sandbox) Git(ctx context.Context, c savedwork.Command) (int, error) {
	cmd := exec.CommandContext(ctx, "git", c.Args...)
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = c.Dir, c.Stdin, c.Stdout, c.Stderr, time.Second
	cmd.Env = append(cmd.Env, s...)
	for name, value := range c.Env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	err := cmd.Run()
	if e, ok := errors.AsType[*exec.ExitError](err); ok {
		return e.ExitCode(), nil
	}
	return 0, err
}

// Size returns a file's size, or -1.
func (Sandbox) Size(_ context.Context, path string) (int64, error) {
	info, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return -1, nil
	} else if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// Download copies a file.
func (Sandbox) Download(_ context.Context, path string, w io.Writer) error {
	data, err := os.ReadFile(path)
	if err == nil {
		_, err = w.Write(data)
	}
	return err
}

// Archive packs a directory.
func (Sandbox) Archive(_ context.Context, dir string, w io.Writer) error {
	return tartree.Pack(w, dir, nil)
}

// MakeDir creates a directory and its parents.
func (Sandbox) MakeDir(_ context.Context, path string) error { return os.MkdirAll(path, 0o700) }

// RemoveAll removes a tree.
func (Sandbox) RemoveAll(_ context.Context, path string) error { return os.RemoveAll(path) }

// A Store keeps the latest save in memory.
type Store struct {
	Zip        []byte
	Incomplete bool
	Saves      int
}

// Open is for savedwork.Options.
func (s *Store) Open() savedwork.Upload { return &upload{store: s} }

// Unpack extracts the latest save, if it has any work.
func (s *Store) Unpack(dir string) (savedwork.Manifest, error) {
	if len(s.Zip) == 0 {
		return savedwork.Manifest{}, nil
	}
	return savedwork.Unpack(bytes.NewReader(s.Zip), int64(len(s.Zip)), dir)
}

type upload struct {
	bytes.Buffer
	store *Store
}

func (u *upload) Commit(incomplete bool) error {
	*u.store = Store{u.Bytes(), incomplete, u.store.Saves + 1}
	return nil
}
