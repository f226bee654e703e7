package launch

import (
	"context"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/creto-systems/creto/internal/lib/lazy/regexp"
)

const repositoryHeader = "Creto-Repository"

// remoteURL captures a URL's host, or the host of scp's form, and then the path.
var remoteURL = regexp.MustCompile(`^(?:(?:https?|ssh|git|git\+ssh)://(?:[^/?#]*@)?([\w.-]+)(?::\d*)?/|` +
	`(?:[^/:]*@)?(\w[\w.-]+):/?)([\w.~%+-]+(?:/[\w.~%+-]+)*)/*(?:[?#][^@]*)?$`)

// remoteAliases covers the services whose SSH and HTTPS addresses differ.
var remoteAliases = strings.NewReplacer("ssh.github.com/", "github.com/", "altssh.gitlab.com/", "gitlab.com/",
	"ssh.dev.azure.com/v3/", "dev.azure.com/", "/_git/", "/")

// Remote returns the URL of a directory's remote origin, or else of its default remote, or "".
func Remote(ctx context.Context, dir string) string {
	if origin := output(ctx, nil, "git", "-C", dir, "remote", "get-url", "origin"); origin != "" {
		return origin
	}
	return output(ctx, nil, "git", "-C", dir, "ls-remote", "--get-url") // sends no request
}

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

// labelRepository adds a label to the clients' custom headers, unless the user has set one there.
func (c *Command) labelRepository(label string) {
	separators := map[string]string{"ANTHROPIC": "\n", "OPENAI": "\n", "GEMINI_CLI": ","}
	for client, separator := range separators {
		name := client + "_CUSTOM_HEADERS"
		if label != "" && !strings.Contains(strings.ToLower(c.Env[name]), "creto-repository:") {
			c.Env[name] = strings.TrimSuffix(repositoryHeader+": "+label+separator+c.Env[name], separator)
		}
	}
}
