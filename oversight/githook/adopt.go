package githook

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/google/renameio/v2/maybe"

	"github.com/creto-systems/creto/internal/boundedfile"
)

// An installer such as lefthook asks git for the repository's hooks, and gets Creto's directory. writeHooks
// moves what it has written there aside, and AdoptHooks moves that to the repository.

// maxAdoptedFile limits a hook, which can be a compiled program, and the trace of a lookup.
const maxAdoptedFile = 128 << 20

// displacedDir returns the directory for the hooks that installers have written to Creto's.
func displacedDir(hooks string) string { return hooks + "-displaced" }

// displace moves an installer's hook out of Creto's directory.
func displace(hooks, name string) {
	if os.MkdirAll(displacedDir(hooks), 0o700) == nil {
		_ = os.Rename(filepath.Join(hooks, name), filepath.Join(displacedDir(hooks), name)) // another process can have done it
	}
}

// A lookup is a git command that has asked where a repository's hooks are.
type lookup struct {
	worktree string
	time     time.Time
}

// noteLookup keeps the trace of a lookup for AdoptHooks.
func (s Session) noteLookup(file string, data []byte) {
	if bytes.Contains(data, []byte(`"--git-path","hooks`)) || bytes.Contains(data, []byte(`"core.hooksPath"]`)) {
		if os.MkdirAll(s.path("lookups"), 0o700) == nil {
			_ = os.Link(s.path("trace", file), s.path("lookups", file)) // another process can have done it
		}
	}
}

// takeLookups returns the session's lookups, oldest first, and deletes them.
func (s Session) takeLookups() (lookups []lookup) {
	entries, _ := os.ReadDir(s.path("lookups")) // most sessions have none
	for _, entry := range entries {
		file := s.path("lookups", entry.Name())
		info, err := entry.Info()
		data, _ := boundedfile.Read(file, maxAdoptedFile) // another process can have taken it
		if err != nil || os.Remove(file) != nil {
			continue
		}
		for line := range bytes.Lines(data) {
			var e struct{ Worktree string }
			if json.Unmarshal(line, &e) == nil && e.Worktree != "" {
				lookups = append(lookups, lookup{e.Worktree, info.ModTime()})
				break
			}
		}
	}
	slices.SortStableFunc(lookups, func(a, b lookup) int { return a.time.Compare(b.time) })
	return lookups
}

// AdoptHooks moves each hook that an installer has written to Creto's directory to the repository whose hooks
// the session last looked up before that. Call it after EndedPushes, when a tool call has ended.
func (s Session) AdoptHooks(ctx context.Context, stateDir string) (failures error) {
	lookups := s.takeLookups()
	if len(lookups) == 0 {
		return nil
	}
	hooks, err := hooksDir(stateDir) // the session's link can be changed from within a client's sandbox
	if err != nil {
		return err
	}
	earlier, _ := os.ReadDir(displacedDir(hooks)) // there can be none
	if err := writeHooks(hooks); err != nil {
		return err
	}
	for _, name := range hookNames {
		file := filepath.Join(displacedDir(hooks), name)
		info, err := os.Lstat(file)
		if err != nil {
			continue
		}
		var worktree string
		if !slices.ContainsFunc(earlier, func(e fs.DirEntry) bool { return e.Name() == name }) {
			worktree = lookups[0].worktree // a copy can keep the time of its original
		}
		for _, l := range lookups {
			if !l.time.After(info.ModTime()) {
				worktree = l.worktree
			}
		}
		if _, err := os.Stat(worktree); err != nil {
			continue // it is another session's, or a test has deleted its repository
		}
		if err := adopt(ctx, file, info, worktree); err != nil {
			failures = errors.Join(failures, fmt.Errorf("the hook %s is not installed in %s: %w; run its installer in your own shell", name, worktree, err))
		}
	}
	return failures
}

// adopt moves a hook to a repository. The installer has not seen the hook that it replaces, so that one is kept.
func adopt(ctx context.Context, file string, info fs.FileInfo, worktree string) error {
	dir, ok := repository{ctx, worktree}.gitWith([]string{ParametersVariable + "="}, "rev-parse", "--git-path", "hooks")
	if !ok {
		return errors.New("git cannot find the repository's hooks")
	}
	if !filepath.IsAbs(dir) {
		dir = filepath.Join(worktree, dir)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	target := filepath.Join(dir, info.Name())
	link, _ := os.Readlink(file) // empty for a regular file
	text, err := boundedfile.Read(file, maxAdoptedFile)
	if err != nil && link == "" {
		return err
	}
	if _, err := os.Lstat(target); err == nil {
		oldLink, _ := os.Readlink(target)
		oldText, _ := boundedfile.Read(target, maxAdoptedFile)
		if link == oldLink && (link != "" || bytes.Equal(text, oldText)) {
			return os.Remove(file)
		}
		backup := target + ".old"
		for _, err := os.Lstat(backup); err == nil; _, err = os.Lstat(backup) {
			backup += ".old"
		}
		if err := os.Rename(target, backup); err != nil {
			return err
		}
	}
	if link != "" {
		err = os.Symlink(link, target)
	} else {
		err = maybe.WriteFile(target, text, info.Mode().Perm())
	}
	if err != nil {
		return err
	}
	return os.Remove(file)
}

// isInstallers reports whether a hook's text is not Creto's script, not even with additions.
func isInstallers(text string) bool { return !strings.Contains(text, forwardScript) }
