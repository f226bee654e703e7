package delivery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// saveSubject starts the message of a commit that this package makes.
const saveSubject = "Save the uncommitted work of run"

var commitID = regexp.MustCompile(`^([0-9a-f]{40}|[0-9a-f]{64})$`)

// conflict matches an unmerged path in the output of git status, such as one that a stash has left.
var conflict = regexp.MustCompile(`(?m)^(U.|.U|AA|DD) `)

var refNames = strings.NewReplacer(heads, "branch ", "refs/stash", "stash")

// unfinished are the files in .git that show a merge or a rebase in progress.
var unfinished = []string{"MERGE_HEAD", "CHERRY_PICK_HEAD", "REVERT_HEAD", "rebase-merge", "rebase-apply"}

// saveWork commits what the program has left, and keeps its other unpushed branches. It returns the
// commit with the run's work, or "" if there is none.
func (f *finisher) saveWork(ctx context.Context) (head string) {
	if f.isDenied() {
		f.lose("work that the run had not pushed is not pushed: %v", errDenied)
		return ""
	}
	worktrees := f.worktrees(ctx)
	for _, dir := range append([]string{f.clone.Dir}, worktrees...) {
		nested := f.untrackedRepositories(ctx, dir, worktrees)
		if err := f.commitChanges(ctx, dir, slices.Concat(worktrees, nested, f.outdatedSubmodules(ctx, dir))); err != nil {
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
	}
	head, err := f.findHead(ctx)
	if err != nil {
		f.lose("the run's commits are not pushed: %v", err)
		return ""
	}
	if err := f.keepOtherBranches(ctx, head, worktrees); err != nil {
		f.lose("the run's other branches are not pushed: %v", err)
	}
	return head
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

// commitChanges commits the changes in a directory, except those in the other directories.
func (f *finisher) commitChanges(ctx context.Context, dir string, others []string) error {
	paths := []string{"--", "."}
	for _, other := range others {
		if inside, ok := strings.CutPrefix(other, dir+"/"); ok {
			paths = append(paths, ":(exclude,literal)"+inside)
		}
	}
	status := append([]string{"status", "--porcelain", "--untracked-files=normal"}, paths...)
	_ = f.Sandbox.Remove(ctx, dir+"/.git/index.lock") // a killed git leaves one
	changes, err := f.gitIn(ctx, dir, status...)
	exists := func(name string) bool { return f.exists(ctx, path.Join(dir, ".git", name)) }
	if dir == f.clone.Dir && (conflict.MatchString(changes) || slices.ContainsFunc(unfinished, exists)) {
		f.lose("the program left a merge or a rebase unfinished, so its work is saved as it is, with any conflict markers")
	}
	if err != nil || changes == "" {
		return err
	}
	// Both can fail for a part of the changes, such as those in a submodule. The last command finds those.
	_, _ = f.gitIn(ctx, dir, append([]string{"add", "--all", "--ignore-errors"}, paths...)...)
	_, err = f.gitIn(ctx, dir, "commit", "--quiet", "--no-verify", "--no-gpg-sign", "--message", fmt.Sprint(saveSubject, " ", f.Claim))
	if changes, failure := f.gitIn(ctx, dir, status...); changes != "" || failure != nil {
		return errors.Join(failure, fmt.Errorf("git status shows %.300q", changes))
	}
	return err
}

// keepOtherBranches pushes each local branch or worktree that has commits which are neither on the host
// nor in head, and the latest stash.
func (f *finisher) keepOtherBranches(ctx context.Context, head string, worktrees []string) error {
	tips, err := f.git(ctx, "for-each-ref", "--format=%(objectname) %(refname)", heads, "refs/stash")
	if err != nil {
		return err
	}
	for _, dir := range append([]string{f.clone.Dir}, worktrees...) {
		commit, err := f.gitIn(ctx, dir, "rev-list", "-1", "--ignore-missing", "HEAD", "--")
		if err != nil {
			f.lose("the commits of the worktree %s are not pushed: %v", dir, err)
		}
		tips += fmt.Sprintf("\n%s worktree %s", commit, dir)
	}
	unpushed, err := f.git(ctx, "rev-list", "--ignore-missing", "--all", "--not", "--remotes", cmp.Or(head, origin+"HEAD"), "--")
	seen := make(map[string]bool)
	for line := range strings.Lines(tips) {
		commit, name, _ := strings.Cut(strings.TrimSpace(line), " ")
		if !commitID.MatchString(commit) || !strings.Contains(unpushed, commit) || seen[commit] {
			continue
		}
		seen[commit] = true
		branch, err := f.keep(ctx, commit)
		if err != nil {
			return err
		}
		f.notify("the local %s is saved as %s", refNames.Replace(name), branch)
		if head == "" && f.pullRequest && strings.HasPrefix(name, heads) && f.isComplete() {
			f.lose("the run's own branch has no commits, so there is no pull request for %s", branch)
		}
	}
	return err
}
