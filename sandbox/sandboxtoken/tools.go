package sandboxtoken

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/registry"
)

const allTools = "mcp.*"

func isTool(action string) bool { return strings.HasPrefix(action, "mcp.") }

// toolScope returns the MCP tools that a token can call if its delegation allows them, in ascending
// order. The gateway must count each call, which a token can do for the tools that it names, or for
// all if it can record usage.
func toolScope(t *registry.Token) []string {
	if t.Covers(allTools) || t.Covers(meterkind.Usage) {
		return []string{allTools}
	}
	return slices.DeleteFunc(slices.Clone(t.Actions), func(action string) bool { return !isTool(action) })
}

// AllowsTool reports whether an operation is an MCP tool that a sandbox's token for actions can call.
func AllowsTool(v ledger.View, t *registry.Token, operation string) bool {
	return v.Active() >= level.RunServers && isTool(operation) && t.Covers(operation)
}
