package launch

import (
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/textfile"
)

// selectsGateway matches the settings with which [Fleet] sends a client to the gateway.
var selectsGateway = regexp.MustCompile(`(?m)"apiKeyHelper"\s*:.*creto\S* auth token|^model_provider\s*=\s*"creto(-run)?"`)

// PrepareOwnLogin returns the command that runs args with the program's own provider and credentials.
// client is as in [Prepare].
func PrepareOwnLogin(client string, args, environ []string) (*Command, error) {
	client, d, err := describe(client, args[0])
	if err != nil {
		return nil, err
	}
	if d.managedFiles != nil {
		if path := selectingGateway(d.managedFiles()...); path != "" {
			return nil, fmt.Errorf("%s sends model calls through the gateway instead of your own login; "+
				"ask your administrator to install the output of `creto hook settings %s --own-login`, "+
				"or pass --own-login=false if your team has a budget", path, client)
		}
	}
	c := &Command{Args: slices.Clone(args), Env: map[string]string{}, ownLogin: true}
	for _, variable := range environ {
		if name, value, _ := strings.Cut(variable, "="); name != "" {
			c.Env[name] = value
		}
	}
	c.bypassProxy("127.0.0.1") // for the MCP servers
	if d.continueSession != nil {
		d.continueSession(c)
	}
	return c, nil
}

// selectingGateway returns the first of some managed files that selects the gateway, or "".
func selectingGateway(paths ...string) string {
	for _, path := range paths {
		text, _ := textfile.Read(path, maxClaudeSettings) // the client cannot use an unreadable file either
		if selectsGateway().Match(text) {
			return path
		}
	}
	return ""
}
