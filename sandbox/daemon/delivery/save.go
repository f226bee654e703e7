package delivery

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

var commitID = regexp.MustCompile(`^([0-9a-f]{40}|[0-9a-f]{64})$`)

var refNames = strings.NewReplacer(heads, "branch ", "refs/stash", "stash")

// saveWork commits what the program has left in the clone, and names the work that stays unpushed. It
// returns the commit with the run's work, or "" if there is none.
func (f *finisher) saveWork(ctx context.Context) (head string) {
	if f.isDenied() {
		f.lose("work that the run had not pushed is not pushed: %v", errDenied)
		return ""
	}
	dir, worktrees := f.clone.Dir, f.worktrees(ctx)
	nested := f.untrackedRepositories(ctx, dir, worktrees)
	if err := f.commitChanges(ctx, slices.Concat(worktrees, nested, f.outdatedSubmodules(ctx, dir))); err != nil {
		f.lose("some uncommitted changes in %s are not pushed: %v", dir, err)
	}
	for _, inner := range nested {
		if f.checkRepository(ctx, inner, "HEAD") {
			f.lose("the uncommitted changes in the nested repository %s are not pushed", inner)
		} else {
			f.notify("%s is left out, because it is a repository of its own", inner)
		}
	}
	f.checkSubmodules(ctx, dir)
	head, err := f.findHead(ctx)
	if err != nil {
		f.lose("the run's commits are not pushed: %v", err)
		return ""
	}
	if err := f.nameOtherWork(ctx, head, worktrees); err != nil {
		f.lose("cannot check the run's other branches for unpushed work: %v", err)
	}
	if head == "" && f.withholdsWork && f.isComplete() {
		f.lose("the run's own branch has no commits, so its work is only in its saved work")
	}
	return head
}

// withhold names something that the run's saved work has, and that the git host does not get.
func (f *finisher) withhold(format string, args ...any) {
	text := valid(fmt.Sprintf(format, args...))
	f.result.Withheld = append(f.result.Withheld, text)
	f.notify("saved, but not pushed: %s", text)
}

// exists reports a check that fails, which must not read as a missing file.
func (f *finisher) exists(ctx context.Context, path string) bool {
	exists, err := f.Sandbox.Exists(ctx, path)
	if err != nil {
		f.lose("cannot check %s for unpushed work: %v", path, err)
	}
	return exists
}

// worktrees returns the directories that the agent has added with git worktree.
func (f *finisher) worktrees(ctx context.Context) (dirs []string) {
	if !f.exists(ctx, path.Join(f.clone.Dir, ".git/worktrees")) {
		return nil
	}
	list, err := f.git(ctx, "worktree", "list", "--porcelain")
	if err != nil {
		f.lose("the run's other worktrees are not pushed: %v", err)
	}
	for line := range strings.Lines(list) {
		if dir, ok := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "worktree "); ok && dir != f.clone.Dir && f.exists(ctx, dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// nameOtherWork names each local branch, stash or worktree with work that is neither on the host nor in head.
func (f *finisher) nameOtherWork(ctx context.Context, head string, worktrees []string) error {
	tips, err := f.git(ctx, "for-each-ref", "--format=%(objectname) %(refname)", heads, "refs/stash")
	if err != nil {
		return err
	}
	for _, dir := range append([]string{f.clone.Dir}, worktrees...) {
		commit, err := f.gitIn(ctx, dir, "rev-list", "-1", "--ignore-missing", "HEAD", "--")
		if err != nil {
			return err
		}
		tips += fmt.Sprintf("\n%s worktree %s", commit, dir)
	}
	unpushed, err := f.git(ctx, "rev-list", "--ignore-missing", "--all", "--not", "--remotes", cmp.Or(head, origin+"HEAD"), "--")
	if err != nil {
		return err
	}
	seen := make(map[string]bool)
	for line := range strings.Lines(tips) {
		commit, name, _ := strings.Cut(strings.TrimSpace(line), " ")
		if commitID.MatchString(commit) && strings.Contains(unpushed, commit) && !seen[commit] && f.branchOf(commit) == "" {
			seen[commit], f.withholdsWork = true, true
			f.withhold("the local %s", refNames.Replace(name))
		}
	}
	for _, dir := range worktrees {
		if changes, err := f.status(ctx, dir, "normal", excluding(dir, worktrees)); err != nil {
			return err
		} else if len(changes) > 0 {
			f.withholdsWork = true
			f.withhold("the uncommitted changes in the worktree %s", dir)
		}
	}
	return nil
}
