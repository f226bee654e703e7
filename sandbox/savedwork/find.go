package savedwork

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A repository is the one in the working directory, or a submodule or another repository inside it.
type repository struct {
	dir      string
	gitDir   string
	env      map[string]string // makes git write new objects to a temporary directory
	tips     map[string]string // objects, by their name in the bundle
	linked   string            // the commit to which the outer repository refers, or ""
	isMain   bool
	isGitDir bool // it has no checkout
}

// with returns a command in the repository.
func (r *repository) with(stdin io.Reader) Command {
	return Command{Dir: r.dir, Env: r.env, Stdin: stdin}
}

// findTips adds the refs, stashes and uncommitted changes of the nth repository to its tips. It returns
// the repositories inside it.
func (s *saver) findTips(ctx context.Context, r *repository, nth int) (inner []*repository, err error) {
	if r.gitDir, err = s.git(ctx, r.with(nil), "rev-parse", "--git-common-dir"); err != nil {
		return nil, err
	} else if !path.IsAbs(r.gitDir) {
		r.gitDir = path.Join(r.dir, r.gitDir)
	}
	// Otherwise each save would leave its copies of the changed files on the sandbox's disk.
	if objects := fmt.Sprint(s.temporary, "/", nth); s.Sandbox.MakeDir(ctx, objects) == nil {
		r.env = map[string]string{"GIT_OBJECT_DIRECTORY": objects, "GIT_ALTERNATE_OBJECT_DIRECTORIES": strconv.Quote(r.gitDir + "/objects")}
	}
	refs, err := s.git(ctx, r.with(nil), "for-each-ref", "--format=%(objectname) %(refname)")
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(refs) {
		id, ref, _ := strings.Cut(strings.TrimSpace(line), " ")
		if !strings.HasPrefix(ref, "refs/remotes/") {
			r.tips[strings.Replace(strings.TrimPrefix(ref, "refs/"), "heads/", "branches/", 1)] = id
		}
	}
	if r.isGitDir {
		return nil, nil
	}
	worktrees, err := s.worktrees(ctx, r.dir)
	for i, dir := range worktrees {
		name := "uncommitted"
		if i > 0 {
			name += fmt.Sprint("-worktree-", i)
		}
		commit, nested, failure := s.snapshot(ctx, r, dir)
		if commit != "" {
			r.tips[name] = commit
		}
		linked, unlisted := s.submodules(ctx, dir)
		err = errors.Join(err, failure, unlisted)
		inner = slices.Concat(inner, linked, slices.DeleteFunc(nested, func(r *repository) bool { return slices.Contains(worktrees, r.dir) }))
	}
	return inner, err
}

// worktrees returns dir, and the directories that the agent has added with git worktree.
func (s *saver) worktrees(ctx context.Context, dir string) (dirs []string, _ error) {
	dirs = []string{dir}
	list, err := s.git(ctx, Command{Dir: dir}, "worktree", "list", "--porcelain")
	_, list, _ = strings.Cut(list, "\n") // a submodule's first entry is its git directory
	for line := range strings.Lines(list) {
		other, ok := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "worktree ")
		if ok && other != dir && s.exists(ctx, other) {
			dirs = append(dirs, other)
		}
	}
	return dirs, err
}

// snapshot commits the changes in a checkout without touching it. It returns "" if there are none, and
// also the untracked repositories there.
func (s *saver) snapshot(ctx context.Context, r *repository, dir string) (commit string, nested []*repository, _ error) {
	status, err := s.git(ctx, Command{Dir: dir}, "status", "--porcelain=v2", "--branch", "-z", "--untracked-files=all", "--no-renames", "--ignore-submodules=all")
	// How many fields come before the path, for each type of entry.
	fields := map[byte]int{'?': 1, '1': 8, 'u': 10}
	var head string
	var paths []string
	for _, entry := range splitAtNUL(status) {
		n := fields[entry[0]]
		switch parts := strings.SplitN(entry, " ", n+1); {
		case strings.HasPrefix(entry, "# branch.oid "):
			head = objectID.FindString(strings.TrimPrefix(entry, "# branch.oid "))
		case n == 0 || len(parts) <= n:
		case strings.HasSuffix(entry, "/"):
			nested = append(nested, &repository{dir: path.Join(dir, parts[n])})
		case entry[0] == '?' && dir == s.Dir && s.uploads[parts[n]]:
		default:
			paths = append(paths, parts[n])
		}
	}
	if err == nil && dir == s.Dir && s.uploads != nil {
		var changed string
		changed, err = s.git(ctx, Command{Dir: dir, Env: s.uploadsIndex()}, "ls-files", "--modified", "-z")
		paths = append(paths, splitAtNUL(changed)...)
	}
	sizes := make(map[string]int64)
	for _, name := range paths {
		sizes[name] = s.size(ctx, path.Join(dir, name))
	}
	if paths = s.fitting(dir, sizes); len(paths) == 0 {
		return "", nested, err
	}
	commit, failure := s.commitFiles(ctx, Command{Dir: dir, Env: r.env}, head, paths)
	if failure != nil { // as on a full disk
		s.planCopies(dir, paths, sizes)
	}
	return commit, nested, err
}

// commitFiles returns a commit on top of head, with some paths as they are in a checkout. The same
// files give the same commit.
func (s *saver) commitFiles(ctx context.Context, in Command, head string, paths []string) (commit string, _ error) {
	env := map[string]string{"GIT_INDEX_FILE": path.Join(s.temporary, rand.Text())}
	for _, role := range []string{"GIT_AUTHOR_", "GIT_COMMITTER_"} {
		env[role+"NAME"], env[role+"EMAIL"], env[role+"DATE"] = "Creto agent", "agent@creto.invalid", fmt.Sprintf("@%d +0000", s.started.Unix())
	}
	maps.Copy(env, in.Env)
	in.Env = env
	args := []string{"commit-tree", "--no-gpg-sign", "-m", "Uncommitted changes"}
	if head != "" {
		args = append(args, "-p", head)
		if _, err := s.git(ctx, in, "read-tree", "--no-sparse-checkout", head); err != nil {
			return "", err
		}
	}
	update := Command{Dir: in.Dir, Env: env, Stdin: joinWithNUL(paths)}
	if _, err := s.git(ctx, update, "update-index", "--add", "--remove", "--replace", "-z", "--stdin"); err != nil {
		return "", err
	}
	tree, err := s.git(ctx, in, "write-tree")
	if err == nil {
		commit, err = s.git(ctx, in, append(args, tree)...)
	}
	return commit, err
}

// submodules returns those of a checkout that have a repository.
func (s *saver) submodules(ctx context.Context, dir string) (found []*repository, _ error) {
	files, err := s.git(ctx, Command{Dir: dir}, "ls-files", "--stage", "-z")
	for _, entry := range splitAtNUL(files) {
		description, name, _ := strings.Cut(entry, "\t")
		parts := strings.Fields(description)
		switch kept := path.Join(dir, ".git/modules", name); {
		case len(parts) != 3 || parts[0] != "160000":
		case s.exists(ctx, path.Join(dir, name, ".git")):
			found = append(found, &repository{dir: path.Join(dir, name), linked: parts[1]})
		case s.exists(ctx, kept+"/HEAD"): // after git submodule deinit
			found = append(found, &repository{dir: kept, linked: parts[1], isGitDir: true})
		}
	}
	return found, err
}

// A history is the commits that a repository has and the host lacks.
type history struct {
	parents map[string][]string
	times   map[string]int64
}

// boundary returns the commits from which the history starts.
func (h history) boundary() []string {
	var outside []string
	for _, parents := range h.parents {
		outside = append(outside, slices.DeleteFunc(slices.Clone(parents), h.has)...)
	}
	slices.Sort(outside)
	return slices.Compact(outside)
}

func (h history) has(commit string) bool { return h.parents[commit] != nil }

// ends returns the commits that no other commit of the history contains.
func (h history) ends() []string {
	ends := maps.Clone(h.parents)
	for _, parents := range h.parents {
		for _, parent := range parents {
			delete(ends, parent)
		}
	}
	return slices.Sorted(maps.Keys(ends))
}

// missing lists the commits of a repository's tips and reflogs that none of the known commits contains.
func (s *saver) missing(ctx context.Context, r *repository, known []string) (history, error) {
	revisions := append(slices.Collect(maps.Values(r.tips)), r.linked)
	for _, id := range known {
		revisions = append(revisions, "^"+id)
	}
	revisions = slices.DeleteFunc(revisions, func(text string) bool { return !objectID.MatchString(strings.TrimPrefix(text, "^")) })
	remotes := "--remotes"
	if r.isMain { // the agent can add others, such as a directory
		remotes = "--remotes=origin"
	}
	list, err := s.git(ctx, r.with(lines(revisions)),
		"rev-list", "--timestamp", "--parents", "--ignore-missing", "--stdin", "--all", "--reflog", "--not", remotes, "--")
	h := history{map[string][]string{}, map[string]int64{}}
	for line := range strings.Lines(list) {
		if fields := strings.Fields(line); len(fields) > 1 {
			h.parents[fields[1]] = fields[2:]
			h.times[fields[1]], _ = strconv.ParseInt(fields[0], 10, 64) // 0 is an old commit
		}
	}
	return h, err
}

// fetchedCommits returns the commits of a nested clone that are older than the run. It has fetched
// them, although they are on none of its remote's branches.
func (s *saver) fetchedCommits(ctx context.Context, r *repository, h history) (old []string) {
	for commit, at := range h.times {
		if at < s.started.Add(-time.Minute).Unix() { // the sandbox has another clock
			old = append(old, commit)
		}
	}
	if len(old) == 0 {
		return nil
	}
	if remotes, _ := s.git(ctx, Command{Dir: r.dir}, "remote"); remotes == "" {
		return nil
	}
	return old
}
