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
	head     string            // the commit that is checked out, or ""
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
		var suffix string
		if i > 0 {
			suffix = fmt.Sprint("-worktree-", i)
		}
		nested, failure := s.snapshot(ctx, r, dir, suffix)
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

// snapshot adds the changes in a checkout to the tips, without touching it. It returns the untracked
// repositories there.
func (s *saver) snapshot(ctx context.Context, r *repository, dir, suffix string) (nested []*repository, _ error) {
	status, err := s.git(ctx, Command{Dir: dir}, "status", "--porcelain=v2", "--branch", "-z", "--untracked-files=all", "--no-renames", "--ignore-submodules=all")
	// How many fields come before the path, for each type of entry.
	fields := map[byte]int{'?': 1, '1': 8, 'u': 10}
	var head string
	var paths, staged []string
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
			if isOnlyInIndex := entry[0] == '1' && !strings.Contains(parts[1], ".") && parts[1][0] != 'D'; isOnlyInIndex {
				staged = append(staged, fmt.Sprintf("%s %s\t%s", parts[4], parts[7], parts[n])) // its mode and ID there
			}
		}
	}
	if dir == r.dir {
		r.head = head
	}
	if err == nil {
		var hidden []string
		hidden, err = s.hiddenFiles(ctx, dir)
		paths = append(paths, hidden...)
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
	commit := func(name string, entries []string, flags ...string) error {
		id, err := s.commitFiles(ctx, Command{Dir: dir, Env: r.env}, head, entries, flags)
		if id != "" {
			r.tips[name+suffix] = id
		}
		return err
	}
	s.report(commit("staged", staged, "-z", "--index-info"))
	paths = s.fitting(dir, sizes)
	if commit("uncommitted", paths, "--remove", "-z", "--stdin") != nil { // as on a full disk
		s.planCopies(dir, paths, sizes)
	}
	return nested, err
}

// hiddenFiles returns the files whose changes git status skips, because of assume-unchanged or skip-worktree.
func (s *saver) hiddenFiles(ctx context.Context, dir string) (paths []string, _ error) {
	list, err := s.git(ctx, Command{Dir: dir}, "ls-files", "-v", "-z")
	// A sparse checkout sets skip-worktree on its missing files, and git clears it for those that exist.
	sparse, _ := s.git(ctx, Command{Dir: dir}, "config", "--type=bool", "--default=false", "core.sparseCheckout")
	for _, entry := range splitAtNUL(list) {
		tag, name, _ := strings.Cut(entry, " ")
		if tag == "h" || strings.EqualFold(tag, "s") && sparse != "true" {
			paths = append(paths, name)
		}
	}
	return paths, err
}

// commitFiles returns a commit on top of head, with the entries that git update-index reads with some
// flags. The same files give the same commit, and files without a change give "".
func (s *saver) commitFiles(ctx context.Context, in Command, head string, entries, flags []string) (commit string, _ error) {
	if len(entries) == 0 {
		return "", nil
	}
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
	update := Command{Dir: in.Dir, Env: env, Stdin: joinWithNUL(entries)}
	if _, err := s.git(ctx, update, append([]string{"update-index", "--add", "--replace"}, flags...)...); err != nil {
		return "", err
	}
	tree, err := s.git(ctx, in, "write-tree")
	if err != nil {
		return "", err
	}
	if head != "" {
		if before, _ := s.git(ctx, in, "rev-parse", head+"^{tree}"); before == tree {
			return "", nil
		}
	}
	return s.git(ctx, in, append(args, tree)...)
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
