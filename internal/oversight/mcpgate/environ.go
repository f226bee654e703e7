package mcpgate

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/nhi/registry"
)

// ServerEnviron returns an environment without Creto's settings, and without Creto tokens under any
// other name, such as OPENAI_API_KEY. It is never nil, which os/exec would read as "inherit all".
func ServerEnviron(environ []string) []string {
	return slices.DeleteFunc(append([]string{}, environ...), func(variable string) bool {
		return strings.HasPrefix(strings.ToUpper(variable), "CRETO_") ||
			strings.Contains(variable, registry.TokenPrefix) || strings.Contains(variable, "creto-read-")
	})
}
