package daemon

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/creto-systems/creto/sandbox/daemon/guest"
	"github.com/creto-systems/creto/sandbox/savedwork"
)

// workSandbox is a run's instance, as package savedwork uses it. It also works after the run's end, when
// the ledger would record no command, so its commands are not recorded.
type workSandbox struct {
	guest *guest.Client
	env   []string
}

func (s workSandbox) Git(ctx context.Context, c savedwork.Command) (int, error) {
	var open gate
	defer open.close()
	p, err := s.guest.Start(ctx, guest.Command{
		Args: append([]string{"git"}, c.Args...), Dir: c.Dir, Env: slices.Concat(s.env, envPairs(c.Env)),
		Stdout: gatedWriter{&open, c.Stdout}, Stderr: gatedWriter{&open, c.Stderr},
	})
	if err != nil {
		return 0, err
	}
	go func() {
		if c.Stdin != nil {
			_, _ = io.Copy(p.Stdin, c.Stdin) // fails if git has ended
		}
		_ = p.Stdin.Close()
	}()
	code, err := p.Wait(ctx)
	if ctx.Err() != nil {
		go func() { _ = p.Signal(context.WithoutCancel(ctx), sigkill) }() // returns at the latest with the instance's end
	}
	return code, err
}

// A gate keeps a command that is left running from writing.
type gate struct {
	sync.Mutex
	closed bool
}

func (g *gate) close() {
	g.Lock()
	defer g.Unlock()
	g.closed = true
}

type gatedWriter struct {
	gate *gate
	w    io.Writer
}

func (w gatedWriter) Write(p []byte) (int, error) {
	w.gate.Lock()
	defer w.gate.Unlock()
	if w.gate.closed {
		return 0, io.ErrClosedPipe
	}
	return w.w.Write(p)
}

func (s workSandbox) Size(ctx context.Context, path string) (int64, error) {
	f, err := s.guest.Stat(ctx, path)
	if e, ok := errors.AsType[*guest.Error](err); ok && (e.Reason == guest.NoFile || strings.HasSuffix(e.Message, "not a directory")) {
		return -1, nil
	}
	return int64(min(f.Size, 1<<62)), err
}

func (s workSandbox) Download(ctx context.Context, path string, w io.Writer) error {
	return copyChunks(w, func(offset uint64) ([]byte, bool, error) { return s.guest.ReadFile(ctx, path, offset) })
}

func (s workSandbox) Archive(ctx context.Context, dir string, w io.Writer) error {
	id := rand.Text()
	return copyChunks(w, func(offset uint64) ([]byte, bool, error) { return s.guest.ReadArchive(ctx, id, dir, offset) })
}

func copyChunks(w io.Writer, read func(offset uint64) (data []byte, eof bool, _ error)) error {
	for offset := uint64(0); ; {
		data, eof, err := read(offset)
		if err == nil {
			_, err = w.Write(data)
		}
		if err != nil || eof {
			return err
		}
		offset += uint64(len(data))
	}
}

func (s workSandbox) MakeDir(ctx context.Context, path string) error { return s.guest.Mkdir(ctx, path) }

func (s workSandbox) RemoveAll(ctx context.Context, path string) error {
	return s.guest.Remove(ctx, path, true)
}
