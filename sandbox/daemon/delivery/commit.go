package delivery

import (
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

// maxNamed is how many files a sentence names.
const maxNamed = 20

// conflict matches the code of an unmerged path, such as one that a stash has left.
var conflict = regexp.MustCompile(`^(U.|.U|AA|DD)$`)

// unfinished are the files in .git that show a merge or a rebase in progress.
var unfinished = []string{"MERGE_HEAD", "CHERRY_PICK_HEAD", "REVERT_HEAD", "rebase-merge", "rebase-apply"}

// A change is an entry of git status.
type change struct{ code, path string }

func (c change) isUntracked() bool { return c.code == "??" }
func (c change) isTracked() bool   { return !c.isUntracked() }
func (c change) isStaged() bool    { return c.isTracked() && c.code[0] != ' ' }
func (c change) isConflict() bool  { return conflict.MatchString(c.code) }

// status returns the changes that match some pathspecs. untracked is the mode of --untracked-files.
func (r *Run) status(ctx context.Context, dir, untracked string, pathspecs []string) (changes []change, _ error) {
	// The first entry is that of --branch, so that no other loses a leading space.
	list, err := r.gitIn(ctx, dir, append([]string{"status", "--porcelain", "-z", "--no-renames", "--branch", "--untracked-files=" + untracked}, pathspecs...)...)
	for _, entry := range strings.Split(list, "\x00")[1:] {
		if len(entry) > len("XY ") {
			changes = append(changes, change{entry[:2], entry[3:]})
		}
	}
	return changes, err
}

// excluding returns the pathspecs for everything in dir except some absolute paths.
func excluding(dir string, others []string) []string {
	pathspecs := []string{"--", "."}
	for _, other := range others {
		if inside, ok := strings.CutPrefix(other, dir+"/"); ok {
			pathspecs = append(pathspecs, ":(exclude,literal)"+inside)
		}
	}
	return pathspecs
}

// commitChanges commits the clone's changes to tracked files, except those in the other directories and
// in secret files. It adds new files only if newFilesRefusal allows that.
func (f *finisher) commitChanges(ctx context.Context, others []string) error {
	dir := f.clone.Dir
	_ = f.Sandbox.Remove(ctx, dir+"/.git/index.lock") // a killed git leaves one
	pathspecs := excluding(dir, others)
	changes, err := f.status(ctx, dir, "all", pathspecs)
	exists := func(name string) bool { return f.exists(ctx, path.Join(dir, ".git", name)) }
	merging := slices.ContainsFunc(changes, change.isConflict) || slices.ContainsFunc(unfinished, exists)
	if merging {
		f.lose("the program left a merge or a rebase unfinished, so its work is saved as it is, with any conflict markers")
	}
	if err != nil || len(changes) == 0 {
		return err
	}
	changes, secrets, err := f.withholdSecretFiles(ctx, changes, merging)
	if err != nil {
		return err
	}
	for _, name := range secrets {
		pathspecs = append(pathspecs, ":(exclude,literal)"+name)
	}
	var refusal string
	if slices.ContainsFunc(changes, change.isUntracked) {
		if refusal, err = f.newFilesRefusal(ctx); err != nil {
			return err
		}
	}
	mode := "--all"
	if refusal != "" {
		mode, changes = "--update", slices.DeleteFunc(changes, change.isUntracked)
	}
	if len(changes) > 0 {
		// Both can fail for a part of the changes, such as those in a submodule. The next status finds those.
		_, _ = f.git(ctx, append([]string{"add", mode, "--ignore-errors"}, pathspecs...)...)
		_, err = f.git(ctx, "commit", "--quiet", "--no-verify", "--no-gpg-sign", "--message", fmt.Sprint(saveSubject, " ", f.Claim))
	}
	left, failure := f.status(ctx, dir, "normal", pathspecs)
	if untracked := slices.DeleteFunc(slices.Clone(left), change.isTracked); refusal != "" && len(untracked) > 0 {
		f.withholdsWork, left = true, slices.DeleteFunc(left, change.isUntracked)
		f.withhold("the new files %s, because %s", nameFiles(pathsOf(untracked)), refusal)
	}
	if len(left) > 0 {
		return errors.Join(failure, fmt.Errorf("git status shows %s", nameFiles(pathsOf(left))))
	}
	return errors.Join(failure, err)
}

// withholdSecretFiles returns the other changes, and the paths that must not be added. A merge keeps
// what is staged, because that can be the other branch's. The inspection of the push still covers it.
func (f *finisher) withholdSecretFiles(ctx context.Context, changes []change, merging bool) (others []change, secrets []string, err error) {
	var staged []string
	for _, c := range changes {
		switch secret := secretPrefix(c.path); {
		case secret == "" || merging && c.isStaged():
			others = append(others, c)
		case c.isStaged():
			staged = append(staged, ":(literal)"+secret)
			fallthrough
		default:
			secrets = append(secrets, secret)
		}
	}
	if slices.Sort(secrets); len(secrets) > 0 {
		secrets = slices.Compact(secrets)
		f.withhold("%s, because files with such names can hold credentials", nameFiles(secrets))
	}
	if len(staged) > 0 {
		_, err = f.git(ctx, append([]string{"reset", "--quiet", "--"}, slices.Compact(staged)...)...)
	}
	return others, secrets, err
}

// newFilesRefusal says why untracked files are no part of the run's change, or returns "". An agent
// that has made a commit has chosen its files.
func (f *finisher) newFilesRefusal(ctx context.Context) (string, error) {
	unpushed, err := f.git(ctx, "rev-list", "-1", "--ignore-missing", "HEAD", "--branches", "--not", "--remotes", "--")
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case unpushed != "" || f.latest != "":
		return "the agent has left them out of its commits", err
	case !f.private:
		return "the agent has not committed them, and the repository is not known to be private", err
	}
	return "", err
}

func pathsOf(changes []change) (paths []string) {
	for _, c := range changes {
		paths = append(paths, c.path)
	}
	return paths
}

func nameFiles(paths []string) string {
	var names []string
	for _, name := range paths[:min(len(paths), maxNamed)] {
		names = append(names, fmt.Sprintf("%.200q", name))
	}
	text := strings.Join(names, ", ")
	if len(paths) > maxNamed {
		text += fmt.Sprintf(" and %d more", len(paths)-maxNamed)
	}
	return text
}
