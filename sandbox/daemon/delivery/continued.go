package delivery

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
)

// checkContinuation reports what would be wrong with proposing work that has started from an earlier run's.
func (f *finisher) checkContinuation(ctx context.Context, head string) {
	switch files, err := f.filesWithMarkers(ctx, cmp.Or(head, origin+f.continues)); {
	case err != nil:
		f.lose("cannot check the work of earlier runs for conflict markers: %v", err)
	case files != "":
		f.lose("an earlier run has left conflict markers, which are still in %.300q", files)
	}
	if isOnHost := head == "" || f.branchOf(head) != ""; isOnHost { // otherwise no allowed push needs its objects
		f.checkEarlierLFS(ctx, cmp.Or(head, origin+f.continues))
	}
	if head == "" {
		return
	}
	// Somebody can have removed a commit, such as one with a secret. Adding it again is no rewrite.
	switch commit, err := f.findRemoved(ctx, f.task, head); {
	case err != nil:
		f.lose("cannot check the run's work for commits that somebody has removed from %s: %v", f.continues, err)
	case commit != "":
		f.lose("somebody has removed the commit %.12s from %s, and the run's work would bring it back", commit, f.continues)
	}
	switch restores, err := f.restoresStart(ctx, head); {
	case err != nil:
		f.lose("cannot check that %s still has the commits from which the run started: %v", f.continues, err)
	case restores:
		f.lose("somebody has removed commits from %s during the run, and its work would bring them back", f.continues)
	}
}

// restoresStart reports whether head has the commit from which the run started, and the branch has lost it.
func (f *finisher) restoresStart(ctx context.Context, head string) (bool, error) {
	if contains, err := f.isAncestor(ctx, f.continued, head); !contains {
		return false, err
	}
	removed, _, err := f.forge.Commits(ctx, f.continues, f.continued)
	if err == nil {
		return removed > 0, nil
	}
	// The token or the host can lack comparisons. A branch that has not moved needs none.
	refs, failure := f.git(ctx, "ls-remote", "--heads", "--tags", "--", f.clone.URL, heads+f.continues)
	if failure == nil && slices.Contains(strings.Split(refs, "\n"), f.continued+"\t"+heads+f.continues) {
		return false, nil
	}
	return false, err
}

// findRemoved returns one of a task's removed commits that some work contains, or "".
func (r *Run) findRemoved(ctx context.Context, t *task, work string) (string, error) {
	for _, commit := range t.removed {
		if contains, err := r.contains(ctx, work, commit); err != nil {
			return "", err
		} else if contains {
			return commit, nil
		}
	}
	return "", nil
}

// filesWithMarkers returns the files of a commit that still have the conflict markers with which
// this package has saved them.
func (f *finisher) filesWithMarkers(ctx context.Context, commit string) (string, error) {
	const marker = "^<<<<<<< "
	saved, err := f.git(ctx, "log", "--format=", "--name-only", "-z", "-m", "-G"+marker, "--grep=^"+saveSubject, commit, "^"+origin+f.base, "--")
	names := strings.FieldsFunc(saved, func(r rune) bool { return r == 0 || r == '\n' })
	if len(names) == 0 || err != nil {
		return "", err
	}
	for i := range names {
		names[i] = ":(literal)" + names[i]
	}
	files, err := f.git(ctx, slices.Concat([]string{"grep", "--files-with-matches", "-e", marker, commit, "--"}, names)...)
	if isNo(err) {
		return "", nil
	}
	return strings.ReplaceAll(files, commit+":", ""), err
}

// pushContinued lets a run replace the commits from which it has started, as after a rebase. Such a
// push needs approval, and fails if the branch has commits that the agent has not fetched.
func (f *finisher) pushContinued(ctx context.Context, head string) error {
	switch contains, err := f.isAncestor(ctx, f.continued, head); {
	case err != nil:
		return fmt.Errorf("cannot check whether it discards commits: %w", err)
	case contains:
		return f.push(ctx, head, f.continues)
	}
	return f.push(ctx, head, f.continues, "--force-with-lease="+heads+f.continues+":"+origin+f.continues)
}
