package hook

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"github.com/creto-systems/creto/oversight/githook"
	"github.com/creto-systems/creto/oversight/toolinput"
)

// commandDirs returns the directory of a shell command, and the one to which it changes.
func commandDirs(e *event) []string {
	if !filepath.IsAbs(e.Dir) {
		return nil
	}
	dirs := []string{filepath.Clean(e.Dir)}
	if target, known := toolinput.TargetOf(e.command()); known {
		home, _ := os.UserHomeDir() // as in locate
		dirs = slices.Compact([]string{absolute(target.Dir, e.Dir, home), dirs[0]})
	}
	return dirs
}

// recordLoggedPushes records the pushes during a shell command that only a reflog shows. Any one makes the
// session count as not observed, and the agent's destructive one is an escape. Call it after RecordPushes.
func (h *Hook) recordLoggedPushes(ctx context.Context, s githook.Session, e *event) error {
	if e.started.IsZero() || !s.Ready() {
		return nil // checkGitHook has recorded a session without git's hook
	}
	found, err := s.FindLoggedPushes(ctx, h.StateDir, e.command(), e.started, commandDirs(e)...)
	if !found || err != nil {
		return err
	}
	_ = h.recordPushes(ctx, s, e, false) // the next event tries again
	checker, err := h.Connect(ctx)
	if err != nil {
		return err
	}
	return h.reportGitGap(ctx, checker, e)
}
