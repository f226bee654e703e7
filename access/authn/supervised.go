package authn

import (
	"slices"

	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/registry"
)

// Actions in the delegation of a supervised agent.
const (
	// ToolActions allows the tools of coding agents, such as tool.Bash.
	ToolActions = "tool.*"
	// SupervisedAction allows nothing more. It marks the delegation, because a program that has
	// no hook can also name its operations tool.NAME.
	SupervisedAction = callerteam.SupervisedAction
)

// NoSandboxHook says why a supervised agent's sandbox gets no model calls.
const NoSandboxHook = "a supervised agent cannot have the secret creto.inference, unless a hook checks its tool calls; " +
	"start Claude Code with `creto run --sandbox TEMPLATE -- claude`, or use an agent without supervision"

// Supervised reports whether every tool call made with a token needs a decision in the ledger.
// Supervision extends to everything that a supervised agent delegates to.
func Supervised(v registry.View, t *registry.Token, asOf uint64) (bool, error) {
	for id := t.Link; !id.IsZero(); {
		row, err := registry.ResolveLink(v, id, asOf)
		if err != nil {
			return false, err
		}
		if slices.ContainsFunc(row.Link.Scopes, func(s registry.Scope) bool { return slices.Contains(s.Actions, SupervisedAction) }) {
			return true, nil
		}
		id = row.Link.Parent
	}
	return false, nil
}
