package authz

import (
	"slices"

	"github.com/cedar-policy/cedar-go/types"
)

// KeyRoles is the context key of the signer's roles, a set of strings. Only policy.publish has it.
const KeyRoles = "roles"

// ForbidsByName reports whether one of the forbids behind a Deny decision lists the action in its scope.
func (e *Engine) ForbidsByName(d *Decision, action string) bool {
	uid := types.NewEntityUID(TypeAction, types.String(action))
	return d.Outcome == Deny && slices.ContainsFunc(e.hard.policies, func(p policy) bool {
		return p.forbid && slices.Contains(p.action.within, uid) && slices.Contains(d.Policies, string(p.id))
	})
}

// NamesAction reports whether one of the permits behind an Allow decision lists the action in its
// scope. A permit for every action, or for the action's group, does not.
func (e *Engine) NamesAction(d *Decision, action string) bool {
	uid := types.NewEntityUID(TypeAction, types.String(action))
	return d.Outcome == Allow && slices.ContainsFunc(e.hard.policies, func(p policy) bool {
		return !p.forbid && slices.Contains(p.action.within, uid) && slices.Contains(d.Policies, string(p.id))
	})
}
