package delivery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/creto-systems/creto/sandbox/egress/gitwire"
	"github.com/creto-systems/creto/sandbox/runspec"
)

// showPatches has git print what commits add. The agent's configuration and attributes must not hide
// or reformat a file. Of a merge, --cc prints only what no parent has.
var showPatches = []string{
	"log", "--patch", "--cc", "--root", "--text", "--unified=0", "--find-renames", "--no-ext-diff", "--no-textconv", "--no-color",
	"--full-index", "--no-show-signature", "--no-notes", "--submodule=short", "--src-prefix=a/", "--dst-prefix=b/", "--format=commit %H%n%w(0,1,1)%B",
}

// uncheckedFinding has no cause, because that is the sandbox's text.
const uncheckedFinding = "the commits could not be checked for credentials, as when they are not in the run's clone"

// inspected returns a push with its findings. A push to another repository needs approval anyway, so
// it has none if its commits cannot be read.
func (r *Run) inspected(a runspec.Push) runspec.Push {
	commits, known := commitsOf(a)
	findings, err := r.inspect(r.alive, commits, known)
	if err != nil && a.RunRepository {
		findings = append(findings, uncheckedFinding)
	}
	a.Findings, a.OwnBranches = findings, a.OwnBranches && len(findings) == 0
	return a
}

// commitsOf returns the new and the old commits of a push's refs.
func commitsOf(a runspec.Push) (commits, known []string) {
	for _, u := range a.Updates {
		if !gitwire.IsZero(u.New) {
			commits = append(commits, u.New)
		}
		if !gitwire.IsZero(u.Old) {
			known = append(known, u.Old)
		}
	}
	return commits, known
}

// pushedCommits returns the commit that the run last pushed to each ref of its repository.
func (r *Run) pushedCommits() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Values(r.refs))
}

// checkFindings returns an error unless a commit can go to the host without approval.
func (r *Run) checkFindings(ctx context.Context, commit string) error {
	findings, err := r.inspect(ctx, []string{commit}, nil)
	if len(findings) > 0 {
		return errors.New("it needs approval, because " + strings.Join(findings, "; "))
	}
	return err
}

// inspect returns what may be private in some commits and their objects in Git LFS. It skips what
// the host already has: the known commits, those that the clone has fetched, and those that the run has pushed.
//
// The git that it runs can be the agent's own program, so this finds mistakes, and no deceit.
func (r *Run) inspect(ctx context.Context, commits, known []string) (findings []string, _ error) {
	dir := r.Dir()
	known = slices.Concat(known, r.pushedCommits())
	commits = slices.DeleteFunc(slices.Clone(commits), func(id string) bool { return slices.Contains(known, id) })
	if len(commits) == 0 || dir == "" {
		return nil, nil
	}
	uploads, err := r.uploads(ctx, dir)
	if err != nil {
		return nil, err
	}
	s := &patchScanner{uploads: uploads}
	// --ignore-missing covers only the commits after it.
	err = r.gitTo(ctx, s, dir, slices.Concat(showPatches, commits, []string{"--ignore-missing", "--not", "--remotes=origin"}, known, []string{"--"})...)
	err = errors.Join(err, r.scanObjects(ctx, s, s.objects))
	findings, failure := s.finish()
	if s.commit != "" { // the push has new commits
		for _, source := range r.Sandbox.PrivateSources(ctx) {
			findings = append(findings, fmt.Sprintf("the run has read %.200q, which fewer people can read than its own repository", source))
		}
	}
	return findings, errors.Join(err, failure)
}

// uploads returns the paths and git IDs of the files that --upload has added to the clone or changed there.
func (r *Run) uploads(ctx context.Context, dir string) (map[string]bool, error) {
	if exists, err := r.Sandbox.Exists(ctx, path.Join(dir, runspec.UploadsFile)); !exists {
		return nil, err
	}
	// With the keys, a path that starts with a space keeps it.
	list, err := r.gitIn(ctx, dir, "config", "--file", runspec.UploadsFile, "--null", "--list")
	files := map[string]bool{}
	for entry := range strings.SplitSeq(list, "\x00") {
		_, name, _ := strings.Cut(entry, "\n")
		files[name] = true
	}
	return files, err
}
