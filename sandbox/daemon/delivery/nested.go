package delivery

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
)

// untrackedRepositories returns the repositories that the agent has made or cloned inside dir, and
// has not added to it.
func (f *finisher) untrackedRepositories(ctx context.Context, dir string, worktrees []string) (repositories []string) {
	files, _ := f.gitIn(ctx, dir, "ls-files", "--others", "--exclude-standard", "-z") // any others become submodules, which are checked too
	for file := range strings.SplitSeq(files, "\x00") {
		if inner := path.Join(dir, file); strings.HasSuffix(file, "/") && !slices.Contains(worktrees, inner) {
			repositories = append(repositories, inner)
		}
	}
	return repositories
}

// outdatedSubmodules returns the submodules of dir whose checkout is at a commit that the repository
// has recorded before. A merge, a rebase or a switch leaves them so, and committing that would undo
// somebody's update.
func (f *finisher) outdatedSubmodules(ctx context.Context, dir string) (outdated []string) {
	changes, err := f.gitIn(ctx, dir, "diff-files", "--raw", "-z", "--ignore-submodules=dirty")
	fields := strings.Split(changes, "\x00")
	for ; len(fields) > 1 && err == nil; fields = fields[2:] {
		if !strings.HasPrefix(fields[0], ":160000 160000 ") {
			continue
		}
		inner := path.Join(dir, fields[1])
		var commit, recorded string
		if commit, err = f.gitIn(ctx, inner, "rev-parse", "--verify", "--quiet", "HEAD"); err == nil {
			recorded, err = f.gitIn(ctx, dir, "log", "-1", "--format=%H", "--reflog", "--find-object="+commit, "--", ":(literal)"+fields[1])
		}
		if recorded != "" {
			outdated = append(outdated, inner)
			f.notify("the submodule %s is checked out at a commit that it had before, which is not committed", inner)
		}
	}
	if err != nil {
		f.lose("cannot check whether the agent has moved the submodules of %s: %v", dir, err)
	}
	return outdated
}

// checkSubmodules reports the work inside the submodules of dir. A push sends only their commit IDs.
func (f *finisher) checkSubmodules(ctx context.Context, dir string) {
	var tree string
	head, err := f.gitIn(ctx, dir, "rev-list", "-1", "--ignore-missing", "HEAD", "--")
	if head != "" {
		tree, err = f.gitIn(ctx, dir, "ls-tree", "-r", "-d", "-z", "HEAD")
	}
	if err != nil {
		f.lose("cannot check the submodules of %s for unpushed work: %v", dir, err)
	}
	for entry := range strings.SplitSeq(tree, "\x00") {
		description, name, _ := strings.Cut(entry, "\t")
		commit, ok := strings.CutPrefix(description, "160000 commit ")
		if !ok || !commitID.MatchString(commit) {
			continue
		}
		inner := path.Join(dir, name)
		if f.exists(ctx, inner+"/.git") {
			// commitChanges has reported these changes, unless the repository tells git to ignore them.
			if f.checkRepository(ctx, inner, commit) {
				f.notify("the uncommitted changes in the submodule %s are not pushed", inner)
			}
			continue
		}
		if kept := path.Join(dir, ".git/modules", name); f.exists(ctx, kept+"/HEAD") { // after git submodule deinit
			f.checkCommits(ctx, kept, inner, commit)
		}
		if f.Sandbox.HasFiles(ctx, inner) {
			f.lose("the files in %s are not pushed, because it is a submodule that is not checked out", inner)
		}
	}
}

// checkRepository reports the unpushed commits of a nested repository, and returns whether it has
// uncommitted changes. linked is the commit to which the outer repository refers.
func (f *finisher) checkRepository(ctx context.Context, dir, linked string) (changed bool) {
	changes, err := f.gitIn(ctx, dir, "status", "--porcelain", "--untracked-files=normal")
	if err != nil {
		f.lose("cannot check the nested repository %s for unpushed work: %v", dir, err)
		return false
	}
	f.checkCommits(ctx, dir, dir, linked)
	f.checkSubmodules(ctx, dir)
	return changes != ""
}

// checkCommits reports the commits that were made in a nested repository during the run, and not
// pushed. Older ones were fetched, also if they are on no branch.
func (f *finisher) checkCommits(ctx context.Context, gitDir, name, linked string) {
	unpushed := func(from ...string) (string, error) {
		list := []string{"rev-list", "-1", fmt.Sprint("--max-age=", f.cloned.Unix()), "--ignore-missing"}
		return f.gitIn(ctx, gitDir, slices.Concat(list, from, []string{"--not", "--remotes", "--"})...)
	}
	var commit string
	left, err := unpushed("--all", linked, "--reflog")
	if left != "" {
		commit, err = unpushed("--all", linked)
	}
	switch {
	case err != nil:
		f.lose("cannot check the nested repository %s for unpushed work: %v", name, err)
	case commit != "":
		f.lose("the commits in the nested repository %s are not pushed, because Creto pushes only to --repo", name)
	case left != "": // by git submodule update, or on purpose by git reset
		f.notify("commits that the agent has left without a branch in %s are not pushed", name)
	}
}
