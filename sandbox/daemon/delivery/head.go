package delivery

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
)

// findHead returns the commit with the run's work, or "". That is its own branch if it has commits,
// unless the agent has continued it under another name.
func (f *finisher) findHead(ctx context.Context) (string, error) {
	base := "^" + origin + cmp.Or(f.continues, f.base, "HEAD")
	own, err := f.git(ctx, "rev-list", "-1", "--ignore-missing", heads+f.branch(), base, "--")
	if err != nil {
		return "", err
	}
	f.mu.Lock()
	candidates := []string{"HEAD", cmp.Or(f.latest, "HEAD")}
	f.mu.Unlock()
	var mixed bool
	for _, candidate := range slices.Compact(candidates) {
		commit, err := f.git(ctx, "rev-list", "-1", "--ignore-missing", candidate, base, "--")
		if err != nil || commit == own && own != "" {
			return commit, err
		}
		if !commitID.MatchString(commit) {
			continue
		}
		if own != "" {
			if contains, err := f.isAncestor(ctx, own, commit); err != nil {
				return "", err
			} else if !contains {
				continue
			}
		}
		made, foreign, err := f.countCommits(ctx, commit, cmp.Or(own, base[1:]))
		switch {
		case err != nil:
			return "", err
		case made > 0 && foreign == 0, own == "" && !f.pullRequest && f.continues == "":
			return commit, nil
		}
		mixed = mixed || made > 0
	}
	if mixed && own == "" {
		f.lose("the run's commits are on top of another branch than %s, so they are not proposed", cmp.Or(f.continues, f.base))
	}
	return own, nil
}

// countCommits counts what a commit has beyond the run's base branches and its own: the commits that
// the run has made, and those from other people's branches.
func (f *finisher) countCommits(ctx context.Context, commit, own string) (made, foreign int, err error) {
	args := []string{"rev-list", "--count", "--ignore-missing", commit, "--not", origin + cmp.Or(f.base, "HEAD"), origin + cmp.Or(f.start, "HEAD"), own}
	count := func() (int, error) {
		text, err := f.git(ctx, append(args, "--")...)
		n, _ := strconv.Atoi(text) // git has failed
		return n, err
	}
	all, err := count()
	if err != nil {
		return 0, 0, err
	}
	f.mu.Lock()
	for _, ref := range f.created {
		args = append(args, "--exclude=origin/"+strings.TrimPrefix(ref, heads))
	}
	f.mu.Unlock()
	args = append(args, "--remotes")
	if made, err = count(); err != nil || made < all || f.continues != "" {
		return made, all - made, err
	}
	foreign, err = f.countRebased(ctx, commit)
	return made - foreign, foreign, err
}

// countRebased counts the ancestors of a commit that a rebase has copied from commits older than the run.
func (f *finisher) countRebased(ctx context.Context, commit string) (n int, _ error) {
	copies, err := f.git(ctx, "log", "--walk-reflogs", "--format=%H %at", `--grep-reflog=(pick):\|(continue):`, "HEAD", "--")
	for line := range strings.Lines(copies) {
		id, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		if written, _ := strconv.ParseInt(text, 10, 64); written >= f.cloned.Unix() || !commitID.MatchString(id) {
			continue
		}
		contains, err := f.isAncestor(ctx, id, commit)
		if err != nil {
			return 0, err
		} else if contains {
			n++
		}
	}
	return n, err
}
