package delivery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// lfsBatch is how many objects one command of git-lfs gets as arguments.
const lfsBatch = 100

var (
	lfsFile    = regexp.MustCompile(`^([0-9a-f]{64}) [-*] (.+)$`) // in the output of git lfs ls-files
	lfsAbsent  = regexp.MustCompile(`\[(404|410)\]`)              // the host's answer about one object
	lfsSpecial = regexp.MustCompile(`[^\w./-]+`)                  // can have a meaning in --include
)

// pushLFS tries at least twice, because a repack that the agent's git has started can disturb it.
func (r *Run) pushLFS(ctx context.Context, commit, branch string) {
	if _, err := r.git(ctx, "lfs", "push", "origin", commit); err == nil {
		return
	}
	if err := r.transferLFS(ctx, "push", "origin", commit); err != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.missingLFS = append(r.missingLFS, valid(fmt.Sprintf("the Git LFS objects of %s did not arrive: %v", branch, err)))
	}
}

// transferLFS runs a command of git-lfs, and repeats it during an outage.
func (r *Run) transferLFS(ctx context.Context, args ...string) error {
	return r.retry(ctx, func() (bool, error) {
		_, err := r.git(ctx, append([]string{"lfs"}, args...)...)
		return err == nil || !lfsOutage.MatchString(err.Error()), err
	})
}

// checkEarlierLFS reports a commit that cannot be checked out, because an earlier run has pushed
// commits without their objects. pushLFS skips the objects of commits that the host has.
func (f *finisher) checkEarlierLFS(ctx context.Context, commit string) {
	_, err := f.git(ctx, "grep", "--files-with-matches", "-e", "filter=lfs", commit, "--", ":(glob)**/.gitattributes")
	if isNo(err) {
		return
	} else if err != nil {
		f.lose("cannot check whether the work has files in Git LFS: %v", err)
		return
	}
	files, err := f.completeLFS(ctx, commit)
	if err == nil {
		return
	}
	advice := fmt.Sprintf("if an earlier run could not upload them, copy the directory lfs of its saved work into .git of an up-to-date clone, "+
		"run `git lfs push --all origin %s` there, and repeat this run", commit)
	if lfsAbsent.MatchString(err.Error()) && len(files) > 0 {
		f.lose("the git host lacks the Git LFS objects of %.300q, so the work cannot be checked out; %s", strings.Join(files, ", "), advice)
		return
	}
	// A run needs neither git-lfs nor a route to the objects for the files that people have added.
	byRuns, failure := f.git(ctx, "log", "--format=", "--name-only", "-z", "-m", "-G^oid sha256:",
		"--grep=^Creto-Run: ", "--grep=^"+saveSubject, commit, "^"+origin+f.base, "--")
	if byRuns == "" && failure == nil {
		f.notify("warning: cannot check that the git host has the Git LFS objects of %s: %v", f.continues, err)
		return
	}
	f.lose("cannot check that the git host has the Git LFS objects of earlier runs: %v; %s", errors.Join(err, failure), advice)
}

// completeLFS makes sure that the host has the objects of a commit's files, except those of the base
// branch. It uploads those that the clone has. With an error, it returns the files that it could not get.
func (f *finisher) completeLFS(ctx context.Context, commit string) (missing []string, _ error) {
	files, err := f.lfsFiles(ctx, commit)
	if err != nil {
		return nil, err
	}
	inBase, err := f.lfsFiles(ctx, origin+f.base)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(files, func(id, _ string) bool { return inBase[id] != "" })
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(files)), lfsBatch) {
		local, absent, err := f.splitLFS(ctx, ids)
		if err == nil && len(local) > 0 {
			err = f.transferLFS(ctx, append([]string{"push", "--object-id", "origin"}, local...)...)
		}
		if err != nil {
			return nil, err
		}
		if missing, err := f.fetchLFS(ctx, commit, absent, files); err != nil {
			return missing, err
		}
	}
	return nil, nil
}

// fetchLFS downloads some objects of a commit. With an error, it returns the files that did not arrive.
func (f *finisher) fetchLFS(ctx context.Context, commit string, ids []string, files map[string]string) (missing []string, _ error) {
	if len(ids) == 0 {
		return nil, nil
	}
	var patterns []string
	for _, id := range ids {
		patterns = append(patterns, lfsSpecial.ReplaceAllString(files[id], "*"))
	}
	failure := f.transferLFS(ctx, "fetch", "--exclude=", "--include="+strings.Join(patterns, ","), "origin", commit)
	_, absent, err := f.splitLFS(ctx, ids)
	if err != nil || len(absent) == 0 {
		return nil, err
	}
	for _, id := range absent {
		missing = append(missing, files[id])
	}
	if failure == nil {
		failure = errors.New("git lfs fetch did not get them")
	}
	return missing, failure
}

// lfsFiles returns a file of a commit for each of its objects.
func (f *finisher) lfsFiles(ctx context.Context, commit string) (map[string]string, error) {
	list, err := f.git(ctx, "lfs", "ls-files", "--long", commit)
	files := map[string]string{}
	for line := range strings.SplitSeq(list, "\n") {
		if parts := lfsFile.FindStringSubmatch(line); parts != nil {
			files[parts[1]] = parts[2]
		}
	}
	return files, err
}

// splitLFS separates the objects that the clone has from the others.
func (f *finisher) splitLFS(ctx context.Context, ids []string) (local, absent []string, _ error) {
	for _, id := range ids {
		switch exists, err := f.Sandbox.Exists(ctx, path.Join(f.clone.Dir, ".git/lfs/objects", id[:2], id[2:4], id)); {
		case err != nil:
			return nil, nil, err
		case exists:
			local = append(local, id)
		default:
			absent = append(absent, id)
		}
	}
	return local, absent, nil
}
