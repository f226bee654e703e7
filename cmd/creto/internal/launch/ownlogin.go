package launch

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lib/lazy/regexp"
	"github.com/creto-systems/creto/internal/lib/textfile"
	"github.com/creto-systems/creto/internal/oversight/hook"
)

// selectsGateway matches the settings with which [Fleet] sends a client to the gateway.
var selectsGateway = regexp.MustCompile(`(?m)"apiKeyHelper"\s*:.*creto\S* auth token|^model_provider\s*=\s*"creto"`)

// PrepareOwnLogin returns the command that runs args with the program's own provider and credentials.
// client is as in [Prepare].
func PrepareOwnLogin(client string, args, environ []string) (*Command, error) {
	client = cmp.Or(client, detect(args[0]))
	for _, path := range managedFiles(hook.Client(client)) {
		text, _ := textfile.Read(path, maxClaudeSettings) // the client cannot use an unreadable file either
		if selectsGateway.MatchString(string(text)) {
			return nil, fmt.Errorf("%s sends model calls through the gateway instead of your own login; "+
				"ask your administrator to install the output of `creto hook settings %s --own-login`, "+
				"or pass --own-login=false if your team has a budget", path, client)
		}
	}
	c := &Command{Args: slices.Clone(args), Env: map[string]string{}}
	for _, variable := range environ {
		if name, value, _ := strings.Cut(variable, "="); name != "" {
			c.Env[name] = value
		}
	}
	c.bypassProxy("127.0.0.1") // for the MCP servers
	return c, nil
}

// managedFiles returns the files in which an administrator can choose a client's provider.
func managedFiles(client hook.Client) []string {
	switch client {
	case hook.Claude:
		return claudeManagedFiles(claudeManagedDir())
	case hook.Codex:
		return []string{codexManagedFile}
	default:
		return nil
	}
}
