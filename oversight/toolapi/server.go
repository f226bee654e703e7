package toolapi

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
)

// unnamedTool stands for every tool that no scope or rule names.
const unnamedTool = "_unnamed_"

// canUseServer reports whether any operation of an MCP server is not forbidden. The node does not know
// the server's tools, but scopes and rules can tell apart only the operations that they name.
func canUseServer(ctx context.Context, v ledger.View, chain *registry.Chain, server string, forbidden func(operation string) bool) bool {
	prefix := "mcp." + server + "."
	if !forbidden(prefix + unnamedTool) {
		return true
	}
	var named []string
	rules := string(oversight.CurrentPolicy(v).Bundle.Hard)
	if chain != nil {
		for _, link := range chain.Links {
			for _, scope := range link.Scopes {
				named = append(named, scope.Actions...)
			}
			guard, _ := registry.ResolveGuard(ledger.RegistryView(v), link.Guards, v.NextIndex()) // most links have none
			rules += guard
		}
	}
	named = append(named, regexp.MustCompile(regexp.QuoteMeta(prefix)+`[^"\s]+`).FindAllString(rules, -1)...)
	return slices.ContainsFunc(named, func(action string) bool {
		return ctx.Err() == nil && strings.HasPrefix(action, prefix) && !forbidden(strings.Replace(action, "*", unnamedTool, 1))
	})
}
