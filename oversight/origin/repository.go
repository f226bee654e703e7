package origin

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/textfile"
)

// remoteURL captures a URL's host, or the host of scp's form, and then the path.
var remoteURL = regexp.MustCompile(`^(?:(?:https?|ssh|git|git\+ssh)://(?:[^/?#]*@)?([\w.-]+)(?::\d*)?/|` +
	`(?:[^/:]*@)?(\w[\w.-]+):/?)([\w.~%+-]+(?:/[\w.~%+-]+)*)/*(?:[?#][^@]*)?$`)

// remoteAliases covers the services whose SSH and HTTPS addresses differ.
var remoteAliases = strings.NewReplacer("ssh.github.com/", "github.com/", "altssh.gitlab.com/", "gitlab.com/",
	"ssh.dev.azure.com/v3/", "dev.azure.com/", "/_git/", "/")

// RepositoryLabel returns a git remote as HOST/PATH, or "" if it is local or has an unknown form.
func RepositoryLabel(remote string) string {
	var ascii strings.Builder
	for _, b := range []byte(remote) {
		if b < utf8.RuneSelf {
			ascii.WriteByte(b)
		} else {
			fmt.Fprintf(&ascii, "%%%02x", b)
		}
	}
	m := remoteURL.FindStringSubmatch(strings.ToLower(ascii.String()))
	if m == nil {
		return ""
	}
	return remoteAliases.Replace(m[1] + m[2] + "/" + strings.TrimSuffix(m[3], ".git"))
}

// A Checkout is a git working tree. Its files are read directly, because starting git would slow
// every tool call.
type Checkout struct {
	Root   string // empty if there is none
	gitDir string
}

// FindCheckout returns the working tree that contains an absolute directory.
func FindCheckout(dir string) Checkout {
	for ; ; dir = filepath.Dir(dir) {
		gitDir := filepath.Join(dir, ".git")
		if link, ok := strings.CutPrefix(readGitFile(gitDir), "gitdir: "); ok { // a worktree or a submodule
			gitDir = relativeTo(dir, link)
		}
		if _, err := os.Stat(filepath.Join(gitDir, "HEAD")); err == nil {
			return Checkout{Root: dir, gitDir: gitDir}
		}
		if dir == filepath.Dir(dir) {
			return Checkout{}
		}
	}
}

// Branch returns "" if HEAD is detached, or if the repository keeps its refs in a reftable.
func (c Checkout) Branch() string {
	if c.Root == "" {
		return ""
	}
	name, ok := strings.CutPrefix(readGitFile(filepath.Join(c.gitDir, "HEAD")), "ref: refs/heads/")
	if !ok || name == ".invalid" {
		return ""
	}
	return name
}

var remoteSection = regexp.MustCompile(`(?mi)^\s*\[remote "([^"]+)"\][^\[]*?^\s*url\s*=\s*"?([^\s"]+)`)

// Repository returns the label of the remote origin, or else of the first remote.
func (c Checkout) Repository() string {
	if c.Root == "" {
		return ""
	}
	shared := relativeTo(c.gitDir, readGitFile(filepath.Join(c.gitDir, "commondir")))
	var first string
	for _, m := range remoteSection().FindAllStringSubmatch(readGitFile(filepath.Join(shared, "config")), -1) {
		if m[1] == "origin" {
			return RepositoryLabel(m[2])
		}
		first = cmp.Or(first, m[2])
	}
	return RepositoryLabel(first)
}

// PushRepository returns the label of the repository to which git would push. remote is the name or URL
// on the command line, or "". It asks git, because several settings can redirect a push.
func (c Checkout) PushRepository(ctx context.Context, remote string) string {
	if c.Root == "" {
		return ""
	}
	git := func(args ...string) string {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		out, _ := exec.CommandContext(ctx, "git", append([]string{"-C", c.Root}, args...)...).Output() // an error means that it is not set
		return strings.TrimSpace(string(out))
	}
	branch := "branch." + c.Branch()
	for _, key := range []string{branch + ".pushRemote", "remote.pushDefault", branch + ".remote"} {
		if remote == "" {
			remote = git("config", "--get", key)
		}
	}
	urls := cmp.Or(git("remote", "get-url", "--push", "--all", "--", cmp.Or(remote, "origin")), remote)
	return RepositoryLabel(urls) // several URLs have none
}

// readGitFile returns "" unless the path is a regular file that can be read.
func readGitFile(path string) string {
	const maxSize = 4 << 20
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	data, _ := textfile.Read(path, maxSize) // the origin then lacks that part
	return strings.TrimSpace(string(data))
}

func relativeTo(dir, path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, path)
}
