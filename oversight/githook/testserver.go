package githook

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// AddProject records a directory in which the agent works. It ignores errors, because a session without
// a project has no test server.
func (s Session) AddProject(dir string) {
	if dir != "" {
		digest := sha256.Sum256([]byte(dir))
		_ = os.Symlink(dir, s.path("projects", fmt.Sprintf("%x", digest[:12])))
	}
}

func (s Session) projects() (dirs []string) {
	entries, _ := os.ReadDir(s.path("projects")) // a session without git's hook has none
	for _, entry := range entries {
		if dir, err := os.Readlink(s.path("projects", entry.Name())); err == nil {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// IsTestServer reports whether a push from dir to a URL goes to a server that a test has started. The URL
// must be on loopback, and dir must be temporary and outside the session's projects. A tunnel to a real host
// is on loopback too, so no remote of a project may have the URL's port or path, and dir may have no
// earlier history.
func (s Session) IsTestServer(ctx context.Context, dir, remoteURL string) bool {
	port, path, ok := parseLoopback(remoteURL)
	if !ok || !isTemporary(dir) {
		return false
	}
	projects := s.projects()
	for _, project := range projects {
		if isBelow(project, dir) {
			return false
		}
		if _, err := os.Stat(filepath.Join(project, ".git")); err != nil {
			continue
		}
		// A hook has GIT_DIR in its environment if its push has.
		remotes, ok := repository{ctx, project}.git("--git-dir=.git", "remote", "--verbose")
		if !ok || slices.ContainsFunc(strings.Fields(remotes), func(word string) bool {
			ownPort, ownPath, ok := parseLoopback(word)
			return ok && (ownPort == port || ownPath == path)
		}) {
			return false
		}
	}
	return len(projects) > 0 && s.hasOnlyNewHistory(repository{ctx, dir})
}

// hasOnlyNewHistory reports whether each root commit of a repository was made during the session. A clone of
// a real host has an older one. A test can give its commits a fixed date, so those in the reflog count too.
func (s Session) hasOnlyNewHistory(r repository) bool {
	installed, err := os.Lstat(s.path("hooks"))
	shallow, _ := r.git("rev-parse", "--is-shallow-repository")
	roots, ok := r.git("rev-list", "--all", "--reflog", "--max-parents=0", "--timestamp")
	if err != nil || shallow != "false" || !ok {
		return false
	}
	own, _ := r.git("log", "--walk-reflogs", "--all", "--grep-reflog=^commit", "--format=%H")
	for line := range strings.Lines(roots) {
		var seconds int64
		var id string
		if _, err := fmt.Sscan(line, &seconds, &id); err != nil || seconds < installed.ModTime().Unix() && !strings.Contains(own, id) {
			return false
		}
	}
	return true
}

func isTemporary(dir string) bool { return isBelow(os.TempDir(), dir) || isBelow("/tmp", dir) }

// parseLoopback returns the port and the repository's path of a URL on loopback. It requires a port, because
// a test's server has none of the standard ones.
func parseLoopback(remoteURL string) (port, path string, ok bool) {
	u, err := url.Parse(remoteURL)
	if err != nil || u.Port() == "" {
		return "", "", false
	}
	address, _ := netip.ParseAddr(u.Hostname()) // a name is not a loopback address
	return u.Port(), strings.TrimSuffix(strings.Trim(u.Path, "/"), ".git"), address.IsLoopback() || strings.EqualFold(u.Hostname(), "localhost")
}

// isBelow reports whether dir is parent or is in it. dir need not exist any more.
func isBelow(parent, dir string) bool {
	resolved, err := filepath.EvalSymlinks(parent)
	if real, err := filepath.EvalSymlinks(dir); err == nil {
		dir = real
	}
	return err == nil && strings.HasPrefix(dir+"/", resolved+"/")
}
