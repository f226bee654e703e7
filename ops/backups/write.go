package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/ledger/backup"
)

// chunkSize is how much is written between two checks of the free space.
const chunkSize = 1 << 20

// write takes one backup and returns the size of its state file. The files get their names only
// after both have been verified.
func (s *Scheduler) write(ctx context.Context, at time.Time) (size int64, err error) {
	defer func() {
		if err != nil {
			for _, files := range s.all {
				_ = remove(files.path(at)) // at worst a verified file remains
			}
		}
		err = errors.Join(err, s.removePartials())
	}()
	// Check both directories first: a pass over the state is expensive.
	for _, files := range s.all {
		if err := CheckDir(files.dir); err != nil {
			return 0, err
		}
	}
	if err := s.removePartials(); err != nil {
		return 0, err
	}
	if size, err = s.writePartial(ctx, s.states, backup.State); err != nil {
		return 0, err
	}
	// The keyring comes second, so that it has the key of every addendum in the state.
	if s.cfg.KeyringDir != "" {
		if _, err := s.writePartial(ctx, s.keyrings, backup.Keyring); err != nil {
			return 0, err
		}
	}
	// The state is renamed last, so that a crash cannot leave it without its keyring.
	for _, files := range slices.Backward(s.all) {
		if err := durable.Rename(files.partial(), files.path(at)); err != nil {
			return 0, err
		}
	}
	return size, nil
}

// CheckDir reports a backup directory that is missing. Nodes do not create one, because a missing
// directory usually means that a volume is not mounted.
func CheckDir(dir string) error {
	info, err := os.Stat(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("backup directory %s does not exist", dir)
	case err == nil && !info.IsDir():
		return fmt.Errorf("backup directory %s is not a directory", dir)
	}
	return err
}

func (s *Scheduler) removePartials() (err error) {
	for _, files := range s.all {
		// On a read-only file system, removing fails even if there is no such file.
		if _, statErr := os.Lstat(files.partial()); statErr == nil {
			err = errors.Join(err, remove(files.partial()))
		}
	}
	return err
}

// writePartial writes one file, then reads it back and verifies it.
func (s *Scheduler) writePartial(ctx context.Context, files series, content backup.Content) (int64, error) {
	f, err := os.OpenFile(files.partial(), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return 0, err
	}
	if err = s.copyTo(ctx, f, files.dir, content); err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return 0, err
	}
	trust, err := s.cfg.Source.Trust()
	if err != nil {
		return 0, err
	}
	result, err := evidence.VerifyFile(ctx, f.Name(), trust, evidence.Options{})
	if err != nil {
		return 0, fmt.Errorf("verify the %s file in %s: %w", content, files.dir, err)
	}
	return result.Bytes, nil
}

func (s *Scheduler) copyTo(ctx context.Context, w io.Writer, dir string, content backup.Content) error {
	r, err := s.cfg.Source.Open(ctx, content)
	if err != nil {
		return err
	}
	defer r.Close()
	check := func() error {
		s.evict(ctx) // a backup fills the disk faster than watchSpace looks
		return s.cfg.CheckSpace(dir)
	}
	_, err = io.Copy(w, &spaceGuard{source: r, check: check})
	return err
}

// spaceGuard checks the destination's free space before each chunk that is read.
type spaceGuard struct {
	source io.Reader
	check  func() error
	left   int // bytes until the next check
}

func (g *spaceGuard) Read(p []byte) (int, error) {
	if g.left == 0 {
		if err := g.check(); err != nil {
			return 0, err
		}
		g.left = chunkSize
	}
	n, err := g.source.Read(p[:min(len(p), g.left)])
	g.left -= n
	return n, err
}

// prune keeps the backup that was just verified and the newest others, up to Keep in total. It
// counts keyrings separately, because another job may have moved their state files off site.
func (s *Scheduler) prune(verified time.Time) (err error) {
	for _, files := range s.all {
		others := 0
		err = errors.Join(err, files.removeIf(func(at time.Time) bool {
			if at.Equal(verified) {
				return false
			}
			others++
			return others >= s.cfg.Keep
		}))
	}
	return err
}
