//go:build linux

package packages

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// A shell runs commands in a directory.
type shell struct {
	t   *testing.T
	dir string
	env []string
}

// in returns a shell that ignores the user's git settings and the make that started the test.
func in(t *testing.T, dir string, env ...string) shell {
	return shell{t, dir, append([]string{
		"MAKEFLAGS=", "SOURCE_DATE_EPOCH=", "VERSION=", "COMMIT=", "SIGNING_KEY=", "CI=", "CRETO_DATA=",
		"RELEASE_TOOLCHAIN=local",
		"GIT_CONFIG_GLOBAL=/dev/null", "GIT_AUTHOR_NAME=test", "GIT_AUTHOR_EMAIL=test@example.com",
		"GIT_COMMITTER_NAME=test", "GIT_COMMITTER_EMAIL=test@example.com",
	}, env...)}
}

// try runs a Bash script with arguments. The error includes what it wrote to standard error.
func (s shell) try(script string, args ...string) (string, error) {
	cmd := exec.CommandContext(s.t.Context(), "bash", append([]string{"-euo", "pipefail", "-c", script, "bash"}, args...)...)
	cmd.Dir, cmd.Env = s.dir, slices.Concat(os.Environ(), s.env)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%w\n%s%s", err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}

func (s shell) run(script string, args ...string) string {
	s.t.Helper()
	out, err := s.try(script, args...)
	if err != nil {
		s.t.Fatalf("%s %q: %v", script, args, err)
	}
	return out
}

func repoRoot(t *testing.T) string {
	t.Helper()
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	return root
}

// origin commits the working tree to a new repository and returns its file URL. Cloning the
// checkout itself would miss uncommitted changes, and it may have no readable history.
func origin(t *testing.T) string {
	t.Helper()
	lane.Program(t, "git")
	dir := t.TempDir()
	in(t, dir).run(`git init -q . && git -c core.compression=0 --work-tree="$1" add -A && git commit -qm test`, repoRoot(t))
	return "file://" + dir
}

// clone makes a shallow clone with no tag or remote, whose files only their owner can read.
func clone(t *testing.T, url string) string {
	t.Helper()
	dir := t.TempDir()
	in(t, dir).run(`umask 077; git clone -q --depth 1 "$1" . && git remote remove origin`, url)
	return dir
}

// only returns the one file in dir that matches pattern.
func only(t *testing.T, dir, pattern string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(files) != 1 {
		t.Fatalf("%s in %s: got %q, %v, want one file", pattern, dir, files, err)
	}
	return files[0]
}

func digest(t *testing.T, file string) string {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%x", sha256.Sum256(data))
}

func decode(t *testing.T, text string, v any) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), v); err != nil {
		t.Fatalf("%v in %s", err, text)
	}
}

// build is the output of `creto version`.
type build struct{ Version, Revision, Time string }

// unpack extracts the Linux archive in dist and asks its binary for its version.
func unpack(t *testing.T, dist string) (dir string, b build) {
	t.Helper()
	dir = t.TempDir()
	decode(t, in(t, dir).run(`tar -xzf "$1" && ./creto version -o json`, only(t, dist, "creto_*_linux_*.tar.gz")), &b)
	return dir, b
}
