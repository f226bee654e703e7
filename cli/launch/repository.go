package launch

import (
	"context"
	"strings"
)

const repositoryHeader = "Creto-Repository"

// Remote returns the URL of a directory's remote origin, or else of its default remote, or "".
func Remote(ctx context.Context, dir string) string {
	if origin := output(ctx, nil, "git", "-C", dir, "remote", "get-url", "origin"); origin != "" {
		return origin
	}
	return output(ctx, nil, "git", "-C", dir, "ls-remote", "--get-url") // sends no request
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
