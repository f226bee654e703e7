package delivery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/sandbox/runspec"
)

const (
	// lfsBatch is how many objects one command of git-lfs gets as arguments.
	lfsBatch   = 100
	lfsObjects = ".git/lfs/objects"
)

// lfsSpecial matches what can have a meaning in --include.
var lfsSpecial = regexp.MustCompile(`[^\w./-]+`)

// An lfsObject is the content of a commit's file in Git LFS.
type lfsObject struct{ id, commit, file string }

// path is relative to the clone.
func (o lfsObject) path() string { return path.Join(lfsObjects, o.id[:2], o.id[2:4], o.id) }

// A release lets some objects pass the proxy on their way to a repository.
type release struct {
	url string
	ids []string
}

// releases are those of the uploads in progress.
type releases struct{ active sync.Map }

// ReleasedTo implements egress.LFSSender.
func (r *releases) ReleasedTo(id string) (urls []string) {
	for key := range r.active.Range {
		if upload := key.(*release); slices.Contains(upload.ids, id) {
			urls = append(urls, upload.url)
		}
	}
	return urls
}

// HasObject implements egress.LFSSender.
func (r *Run) HasObject(ctx context.Context, id string) bool {
	dir := r.Dir()
	if dir == "" {
		return false
	}
	exists, err := r.Sandbox.Exists(ctx, path.Join(dir, lfsObject{id: id}.path()))
	return exists && err == nil
}

// SendObjects implements egress.LFSSender.
func (r *Run) SendObjects(ctx context.Context, a runspec.Push) error {
	if err := r.sendObjects(ctx, a); err != nil {
		return fmt.Errorf("its Git LFS objects could not be uploaded: %w", err)
	}
	return nil
}

func (r *Run) sendObjects(ctx context.Context, a runspec.Push) error {
	objects, err := r.objectsOf(ctx, a)
	if err != nil {
		return err
	}
	local, absent, err := r.splitLFS(ctx, objects)
	if err != nil {
		return err
	}
	if !a.RunRepository { // the clone lacks the old versions of its files
		return r.uploadLFS(ctx, repositoryURL(a), local)
	}
	if err := r.fetchLFS(ctx, absent); err != nil { // the host must have them already
		return err
	}
	return r.uploadLFS(ctx, r.clone.URL, local)
}

// objectsOf returns the objects of a push that its repository can lack. Each is one that inspect has
// read, or one of a commit in the run's repository.
func (r *Run) objectsOf(ctx context.Context, a runspec.Push) ([]lfsObject, error) {
	dir := r.Dir()
	commits, known := commitsOf(a)
	if dir == "" || len(commits) == 0 {
		return nil, nil
	}
	if usesLFS, err := r.Sandbox.Exists(ctx, path.Join(dir, lfsObjects)); !usesLFS {
		return nil, err
	}
	if a.RunRepository {
		known = slices.Concat(known, r.pushedCommits(), []string{"--remotes=origin"})
	}
	// A push from another clone has no objects, because the proxy refuses those that this one lacks.
	revisions := slices.Concat([]string{"-G^oid sha256:", "--ignore-missing"}, commits, []string{"--not"}, known, []string{"--"})
	s := new(patchScanner)
	err := r.gitTo(ctx, s, dir, slices.Concat(showPatches, revisions)...)
	_, incomplete := s.finish()
	return s.objects, errors.Join(err, incomplete)
}

// splitLFS separates the objects that the clone has from the others.
func (r *Run) splitLFS(ctx context.Context, objects []lfsObject) (local, absent []lfsObject, _ error) {
	for _, o := range objects {
		switch exists, err := r.Sandbox.Exists(ctx, path.Join(r.clone.Dir, o.path())); {
		case err != nil:
			return nil, nil, err
		case exists:
			local = append(local, o)
		default:
			absent = append(absent, o)
		}
	}
	return local, absent, nil
}

// uploadLFS releases some objects of the clone for as long as it sends them.
func (r *Run) uploadLFS(ctx context.Context, url string, objects []lfsObject) error {
	remote := url
	if url == r.clone.URL {
		remote = "origin" // whose settings can name another server for the objects
	}
	for batch := range slices.Chunk(objects, lfsBatch) {
		upload := &release{url: url}
		for _, o := range batch {
			upload.ids = append(upload.ids, o.id)
		}
		r.releases.active.Store(upload, true)
		err := r.transferLFS(ctx, append([]string{"lfs", "push", "--object-id", remote}, upload.ids...))
		r.releases.active.Delete(upload)
		if err != nil {
			return err
		}
	}
	return nil
}

// fetchLFS downloads some objects from the run's repository. The options are git's own.
func (r *Run) fetchLFS(ctx context.Context, objects []lfsObject, options ...string) error {
	patterns := map[string][]string{} // by commit
	for _, o := range objects {
		patterns[o.commit] = append(patterns[o.commit], lfsSpecial.ReplaceAllString(o.file, "*"))
	}
	for _, commit := range slices.Sorted(maps.Keys(patterns)) {
		for batch := range slices.Chunk(patterns[commit], lfsBatch) {
			fetch := []string{"lfs", "fetch", "--exclude=", "--include=" + strings.Join(batch, ","), "origin", commit}
			if err := r.transferLFS(ctx, slices.Concat(options, fetch)); err != nil {
				return err
			}
		}
	}
	return nil
}

// transferLFS runs a command of git-lfs, and repeats it during an outage.
func (r *Run) transferLFS(ctx context.Context, args []string) error {
	return r.retry(ctx, func() (bool, error) {
		_, err := r.git(ctx, args...)
		return err == nil || !lfsOutage.MatchString(err.Error()), err
	})
}
