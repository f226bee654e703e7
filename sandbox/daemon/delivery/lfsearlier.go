package delivery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

var (
	lfsFile   = regexp.MustCompile(`^([0-9a-f]{64}) [-*] (.+)$`) // in the output of git lfs ls-files
	lfsAbsent = regexp.MustCompile(`\[(404|410)\]`)              // the host's answer about one object
)

// otherStorage has git-lfs download objects although the clone has them.
var otherStorage = []string{"-c", "lfs.storage=creto-lfs-check"}

// checkEarlierLFS reports a commit that cannot be checked out, because an earlier run has pushed
// commits without their objects. SendObjects skips the objects of commits that the host has, and the
// host must have this commit.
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
// branch. It uploads those that the clone has, unless they have a finding. With an error, it returns the
// files that the host can lack.
func (f *finisher) completeLFS(ctx context.Context, commit string) (missing []string, _ error) {
	objects, err := f.objectsAfterBase(ctx, commit)
	if err != nil {
		return nil, err
	}
	local, absent, err := f.splitLFS(ctx, objects)
	if err != nil {
		return nil, err
	}
	clean, held, err := f.splitByFindings(ctx, local)
	if err != nil {
		return nil, err
	}
	if len(clean) > 0 {
		if err := f.checkMayPublish(ctx); err != nil {
			return nil, err
		}
	}
	if err := f.uploadLFS(ctx, f.clone.URL, clean); err != nil {
		return nil, err
	}
	if err := f.fetchLFS(ctx, held, otherStorage...); err != nil {
		return filesOf(held), err
	}
	failure := f.fetchLFS(ctx, absent)
	if _, absent, err = f.splitLFS(ctx, absent); err != nil || len(absent) == 0 {
		return nil, err
	}
	return filesOf(absent), cmp.Or(failure, errors.New("git lfs fetch did not get them"))
}

// splitByFindings separates the objects that can be sent without approval from the others.
func (f *finisher) splitByFindings(ctx context.Context, objects []lfsObject) (clean, held []lfsObject, _ error) {
	uploads, err := f.uploads(ctx, f.clone.Dir)
	if err != nil {
		return nil, nil, err
	}
	for _, o := range objects {
		s := &patchScanner{uploads: uploads}
		if err := f.scanObjects(ctx, s, []lfsObject{o}); err != nil {
			return nil, nil, err
		}
		if findings, err := s.finish(); len(findings) == 0 && err == nil {
			clean = append(clean, o)
		} else {
			held = append(held, o)
		}
	}
	return clean, held, nil
}

func filesOf(objects []lfsObject) (files []string) {
	for _, o := range objects {
		files = append(files, o.file)
	}
	return files
}

// objectsAfterBase returns the objects of a commit's files that the base branch does not have.
func (f *finisher) objectsAfterBase(ctx context.Context, commit string) (objects []lfsObject, _ error) {
	files, err := f.lfsFiles(ctx, commit)
	if err != nil {
		return nil, err
	}
	inBase, err := f.lfsFiles(ctx, origin+f.base)
	for _, id := range slices.Sorted(maps.Keys(files)) {
		if inBase[id] == "" {
			objects = append(objects, lfsObject{id, commit, files[id]})
		}
	}
	return objects, err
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
