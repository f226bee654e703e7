package savedwork

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

const (
	// MaxSize limits all the files of a run together.
	MaxSize = 1 << 30
	// MainBundle is the file for the run's own repository.
	MainBundle = "work.bundle"
	// Refspec names all the refs of a bundle.
	Refspec = prefix + "*"

	prefix          = "refs/saved/"
	maxRepositories = 200
)

// lfsPointer matches the line of a diff that adds a file in Git LFS.
var lfsPointer = regexp.MustCompile(`^\++oid sha256:([0-9a-f]{64})\n?$`)

// Options say where to save, and what the run has done.
type Options struct {
	// MakeDir creates the directory for the files. It is called only if there are any.
	MakeDir func() (string, error)
	// Incomplete is set if delivery has failed. Commits on the host can then lack their files in Git
	// LFS, so a clone with such files has all of the run's commits saved.
	Incomplete bool
}

// Saved describes the files.
type Saved struct {
	Dir        string // empty if the host has everything
	Bundles    []Bundle
	LFSObjects int // below lfs/objects
	Files      int // below files: uncommitted ones that git could not store, by their path in the sandbox
}

// A Bundle has the work in one repository.
type Bundle struct {
	File, Repository string   // its name in Dir, and the directory in the sandbox
	Refs             []string // without their prefix
}

type saver struct {
	*Clone
	Saved
	makeDir    func() (string, error)
	incomplete bool
	room       int64
	problems   []error
}

// Save copies all commits, stashes and uncommitted changes that the host lacks. It leaves out ignored
// files. After a failure it goes on, so the result lists what it has saved all the same.
func (c *Clone) Save(ctx context.Context, o Options) (Saved, error) {
	s := &saver{Clone: c, makeDir: o.MakeDir, incomplete: o.Incomplete, room: MaxSize}
	queue := []*repository{{dir: c.dir, isClone: true}}
	for i := 0; i < len(queue) && ctx.Err() == nil; i++ {
		if i == maxRepositories {
			s.report(fmt.Errorf("the run has more than %d nested repositories, and the rest is not checked", maxRepositories))
			break
		}
		r := queue[i]
		r.tips = make(map[string]string)
		inner, err := s.findTips(ctx, r)
		s.report(err)
		s.report(s.save(ctx, r))
		queue = append(queue, inner...)
	}
	if s.Dir != "" && len(s.Bundles)+s.Files == 0 {
		s.report(os.RemoveAll(s.Dir))
		s.Dir = ""
	}
	return s.Saved, errors.Join(append(s.problems, ctx.Err())...)
}

func (s *saver) report(err error) {
	if err != nil && !slices.ContainsFunc(s.problems, func(e error) bool { return e.Error() == err.Error() }) {
		s.problems = append(s.problems, err)
	}
}

func (s *saver) exists(ctx context.Context, path string) bool {
	exists, err := s.sandbox.Exists(ctx, path)
	s.report(err)
	return exists
}

// save writes a repository's bundle, if the host lacks any of its commits or tags.
func (s *saver) save(ctx context.Context, r *repository) error {
	var known []string
	if r.isClone {
		known = s.fetched
	}
	h, err := s.missing(ctx, r, known)
	if err != nil || len(h.parents) == 0 && len(s.newTags(r, known)) == 0 {
		return err
	}
	var more []string
	if !r.isClone {
		more = s.fetchedCommits(ctx, r, h)
	} else if !s.incomplete || !s.exists(ctx, r.dir+"/.git/lfs/objects") {
		more = s.onHost(ctx)
	}
	if known = slices.Concat(known, more); len(more) > 0 {
		if h, err = s.missing(ctx, r, known); err != nil {
			return err
		}
	}
	tags := s.newTags(r, known)
	maps.DeleteFunc(r.tips, func(name, id string) bool { return !h.has(id) && !slices.Contains(tags, name) })
	named := slices.Collect(maps.Values(r.tips))
	for _, commit := range h.ends() {
		if !slices.Contains(named, commit) {
			r.tips[fmt.Sprintf("commits/%.12s", commit)] = commit
		}
	}
	if len(r.tips) == 0 {
		return nil
	}
	return s.writeBundle(ctx, r, h)
}

// newTags returns the tags that the run has made in its clone.
func (s *saver) newTags(r *repository, known []string) (names []string) {
	for name, id := range r.tips {
		if r.isClone && strings.HasPrefix(name, "tags/") && !slices.Contains(known, id) {
			names = append(names, name)
		}
	}
	return names
}

func (s *saver) writeBundle(ctx context.Context, r *repository, h history) error {
	b := Bundle{File: MainBundle, Repository: r.dir, Refs: slices.Sorted(maps.Keys(r.tips))}
	if !r.isClone {
		b.File = fmt.Sprintf("nested-%d.bundle", len(s.Bundles)+1)
	}
	var updates []string
	for _, name := range b.Refs {
		updates = append(updates, "update "+prefix+name+" "+r.tips[name])
	}
	_ = s.sandbox.Remove(ctx, s.reserve()) // it is gone after the first bundle
	if _, err := s.git(ctx, Command{Dir: r.dir, Stdin: lines(updates)}, "update-ref", "--stdin"); err != nil {
		return err
	}
	revisions := append([]string{"--glob=" + Refspec, "--not"}, h.boundary()...)
	content := revisions
	if r.isClone { // the bundle must not need another branch, which the host can delete
		content = []string{"--glob=" + Refspec, "--ignore-missing", "--not", "refs/remotes/origin/HEAD"}
	}
	err := s.create(b.File, func(w io.Writer) error {
		_, err := s.git(ctx, Command{Dir: r.dir, Stdout: w}, append([]string{"bundle", "create", "-"}, content...)...)
		return err
	})
	if err != nil && strings.Contains(err.Error(), "empty bundle") { // only lightweight tags of the host's commits
		return nil
	} else if err != nil {
		return err
	}
	s.Bundles = append(s.Bundles, b)
	return s.saveLFS(ctx, r, revisions)
}

// saveLFS copies the objects in Git LFS that some commits add.
func (s *saver) saveLFS(ctx context.Context, r *repository, revisions []string) error {
	gitDir, err := s.git(ctx, Command{Dir: r.dir}, "rev-parse", "--git-common-dir")
	if !path.IsAbs(gitDir) {
		gitDir = path.Join(r.dir, gitDir)
	}
	if err != nil || !s.exists(ctx, gitDir+"/lfs/objects") {
		return err
	}
	log := []string{"log", "--format=", "--patch", "--cc", "--root", "--no-ext-diff", "--no-textconv", "--no-color", "--text", "-G^oid sha256:"}
	diffs, err := s.git(ctx, Command{Dir: r.dir}, slices.Concat(log, revisions, []string{"--"})...)
	for line := range strings.Lines(diffs) {
		match := lfsPointer.FindStringSubmatch(line)
		if match == nil {
			continue
		}
		id := match[1]
		name := path.Join("lfs/objects", id[:2], id[2:4], id)
		if _, absent := os.Stat(filepath.Join(s.Dir, name)); absent == nil || !s.exists(ctx, path.Join(gitDir, name)) {
			continue // it is saved already, or somebody else's
		}
		if err := s.create(name, func(w io.Writer) error { return s.sandbox.Download(ctx, path.Join(gitDir, name), w) }); err != nil {
			return err
		}
		s.LFSObjects++
	}
	return err
}

// copyFiles saves files of a checkout without writing to the sandbox. It leaves out deletions.
func (s *saver) copyFiles(ctx context.Context, dir string, names []string) (failures error) {
	for _, name := range names {
		source := path.Join("/", dir, name)
		local, err := filepath.Localize("files" + source)
		if err == nil && !s.exists(ctx, source) {
			continue
		} else if err == nil {
			err = s.create(local, func(w io.Writer) error { return s.sandbox.Download(ctx, source, w) })
		}
		if err == nil {
			s.Files++
		} else if failures == nil {
			failures = fmt.Errorf("copy %s: %w", source, err)
		}
	}
	return failures
}

// create writes a file that only its owner can read, or else removes it.
func (s *saver) create(name string, write func(io.Writer) error) (err error) {
	if s.Dir == "" {
		if s.Dir, err = s.makeDir(); err != nil {
			return err
		}
	}
	name = filepath.Join(s.Dir, filepath.FromSlash(name))
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	w := &limitedWriter{w: f, left: s.room}
	if err = errors.Join(write(w), f.Sync(), f.Close()); w.left < 0 {
		err = fmt.Errorf("%s would take the saved work beyond %d GiB", filepath.Base(name), MaxSize>>30)
	}
	if err != nil {
		return errors.Join(err, os.Remove(name))
	}
	s.room = w.left
	return nil
}
