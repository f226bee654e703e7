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

// IsTestServer reports whether a push from dir to a URL goes to a server that a test has started. The URL
// must be on loopback, and dir must be temporary and outside the session's projects. A tunnel to a real host
// is on loopback too, so no remote of a project may have the URL's port or path.
func (s Session) IsTestServer(ctx context.Context, dir, remoteURL string) bool {
	port, path, ok := parseLoopback(remoteURL)
	if !ok || !isBelow(os.TempDir(), dir) && !isBelow("/tmp", dir) {
		return false
	}
	projects, _ := os.ReadDir(s.path("projects"))
	for _, entry := range projects {
		project, err := os.Readlink(s.path("projects", entry.Name()))
		if err != nil || isBelow(project, dir) {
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
	return len(projects) > 0
}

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
