package savedwork

import (
	"archive/zip"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

const maxRepositories = 200

var errNoBundle = errors.New("git could not bundle the commits")

// lfsPointer matches the line of a diff that adds a file in Git LFS.
var lfsPointer = regexp.MustCompile(`^\++oid sha256:([0-9a-f]{64})\n?$`)

// A pack is a bundle that is to be written.
type pack struct {
	Bundle
	*repository
	excluded []string // the commits whose history it leaves out
	boundary []string // those of that history on which it builds
}

// planRepositories plans a bundle for each repository that needs one. It returns false if git cannot
// say what the working directory has.
func (s *saver) planRepositories(ctx context.Context) (ok bool) {
	ok = true
	queue := []*repository{{dir: s.Dir, isMain: true}}
	for i := 0; i < len(queue) && ctx.Err() == nil; i++ {
		if i == maxRepositories {
			s.report(fmt.Errorf("the run has more than %d nested repositories, and the rest is not checked", maxRepositories))
			break
		}
		r := queue[i]
		r.tips = make(map[string]string)
		inner, err := s.findTips(ctx, r, i)
		if r.gitDir != "" {
			err = errors.Join(err, s.planBundle(ctx, r))
		}
		s.report(err)
		ok = ok && (err == nil || !r.isMain)
		queue = append(queue, inner...)
	}
	return ok
}

// planBundle adds a repository's bundle, if the host lacks any of its commits or tags.
func (s *saver) planBundle(ctx context.Context, r *repository) error {
	var known []string
	if r.isMain {
		known = slices.Concat(s.fetched, s.Pushed)
	}
	h, err := s.missing(ctx, r, known)
	if err == nil && !r.isMain {
		if known = s.fetchedCommits(ctx, r, h); len(known) > 0 {
			h, err = s.missing(ctx, r, known)
		}
	}
	if err != nil {
		return err
	}
	maps.DeleteFunc(r.tips, func(name, id string) bool {
		isNewTag := r.isMain && strings.HasPrefix(name, "tags/") && !slices.Contains(known, id)
		return !objectID.MatchString(id) || !h.has(id) && !isNewTag
	})
	named := slices.Collect(maps.Values(r.tips))
	for _, commit := range h.ends() {
		if !slices.Contains(named, commit) {
			r.tips[fmt.Sprintf("commits/%.12s", commit)] = commit
		}
	}
	if len(r.tips) == 0 {
		return nil
	}
	p := &pack{Bundle: Bundle{File: MainBundle, Repository: r.dir, Refs: slices.Sorted(maps.Keys(r.tips))}, repository: r}
	p.Checkout = r.checkout(p.Refs)
	switch {
	case !r.isMain:
		p.File, p.excluded = fmt.Sprintf("nested-%d.bundle", len(s.packs)+1), h.boundary()
	case s.Cloned: // the bundle must not need another branch, which the host can delete
		p.excluded = s.defaultHead
	default: // whoever has uploaded them has them
		p.excluded = s.fetched
	}
	if err := s.findBoundary(ctx, p); err != nil {
		return err
	}
	s.packs = append(s.packs, p)
	return s.planLFS(ctx, r, revisions(r.tips, h.boundary()))
}

// checkout returns the ref with the files of the working directory. If the host has those, it returns
// the first ref, which is a branch if there is any.
func (r *repository) checkout(refs []string) string {
	if slices.Contains(refs, "uncommitted") {
		return "uncommitted"
	}
	isHead := func(name string) bool { return r.tips[name] == r.head }
	return refs[max(slices.IndexFunc(refs, isHead), 0)]
}

// revisions lists what some tips have, apart from the history of some commits.
func revisions(tips map[string]string, excluded []string) []string {
	list := slices.Sorted(maps.Values(tips))
	for _, id := range excluded {
		if objectID.MatchString(id) {
			list = append(list, "^"+id)
		}
	}
	return list
}

// findBoundary also drops the excluded commits that the agent has pruned, which git would refuse.
func (s *saver) findBoundary(ctx context.Context, p *pack) error {
	if len(p.excluded) > 0 {
		present, err := s.git(ctx, p.with(lines(p.excluded)), "rev-list", "--no-walk", "--ignore-missing", "--stdin", "--")
		if err != nil {
			return err
		}
		p.excluded = strings.Fields(present)
	}
	commits, err := s.git(ctx, p.with(lines(revisions(p.tips, p.excluded))), "rev-list", "--boundary", "--stdin", "--")
	for commit := range strings.FieldsSeq(commits) {
		if id, ok := strings.CutPrefix(commit, "-"); ok {
			p.boundary = append(p.boundary, id)
		}
	}
	return err
}

// writeBundle writes the header itself, because git bundle needs refs. The agent would see those, and
// could push them.
func (s *saver) writeBundle(ctx context.Context, z *zip.Writer, p *pack) error {
	var header strings.Builder
	if len(p.tips[p.Refs[0]]) == 64 {
		header.WriteString("# v3 git bundle\n@object-format=sha256\n")
	} else {
		header.WriteString("# v2 git bundle\n")
	}
	for _, id := range p.boundary {
		fmt.Fprintf(&header, "-%s \n", id)
	}
	for _, name := range p.Refs {
		fmt.Fprintf(&header, "%s %s%s\n", p.tips[name], prefix, name)
	}
	entry, err := s.create(z, p.File, 0o644, zip.Store)
	if err == nil {
		_, err = fmt.Fprintln(entry, header.String())
	}
	if err == nil {
		in := p.with(lines(revisions(p.tips, p.excluded)))
		in.Stdout = entry
		_, err = s.git(ctx, in, "pack-objects", "--quiet", "--stdout", "--revs", "--thin", "--delta-base-offset", "--threads=1")
	}
	return err
}

// planLFS adds the objects in Git LFS that some commits add.
func (s *saver) planLFS(ctx context.Context, r *repository, revisions []string) error {
	if !s.exists(ctx, r.gitDir+"/lfs/objects") {
		return nil
	}
	diffs, err := s.git(ctx, r.with(lines(revisions)), "log", "--stdin", "--format=", "--patch", "--cc", "--root",
		"--no-ext-diff", "--no-textconv", "--no-color", "--text", "-G^oid sha256:", "--")
	sizes := make(map[string]int64)
	for line := range strings.Lines(diffs) {
		match := lfsPointer.FindStringSubmatch(line)
		if match == nil {
			continue
		}
		name := path.Join(LFSDir, "objects", match[1][:2], match[1][2:4], match[1])
		isPlanned := slices.ContainsFunc(s.downloads, func(d download) bool { return d.name == name })
		if size := s.size(ctx, path.Join(r.gitDir, name)); size >= 0 && !isPlanned { // a missing one is somebody else's
			sizes[name] = size
		}
	}
	for _, name := range s.fitting(r.gitDir, sizes) {
		s.downloads = append(s.downloads, download{name, path.Join(r.gitDir, name)})
		s.LFSObjects++
	}
	return err
}
