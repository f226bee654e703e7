package cmdenv

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/authn/tokentext"
)

// AgentEnviron returns the environment for a program that Creto starts for an agent. It has none of
// the caller's Creto settings, and no Creto token under another name, such as OPENAI_API_KEY. A
// creto command that the program runs discovers no development cluster. Append the variables that
// the agent should get.
func AgentEnviron(environ []string) []string {
	return WithoutDiscovery(slices.DeleteFunc(slices.Clone(environ), func(variable string) bool {
		return strings.HasPrefix(strings.ToUpper(variable), "CRETO_") || tokentext.Contains(variable)
	}))
}

// WithoutDiscovery returns the environment for a child process that keeps the caller's settings,
// but discovers no development cluster. In os/exec, the last value of a variable wins.
func WithoutDiscovery(environ []string) []string {
	return append(slices.Clip(environ), "CRETO_DISCOVERY=off")
}
